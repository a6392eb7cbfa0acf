import Authentication
import Bytes
import Cryptography
import Platform
import Simulator
import TestSupport
import Testing

struct CryptoTests {
    // RFC 4648, section 10.
    @Test(arguments: [("", ""), ("f", "Zg=="), ("fo", "Zm8="), ("foobar", "Zm9vYmFy")])
    func `base64 has the RFC's examples`(_ plain: String, _ encoded: String) {
        expectEqual(Base64.standard.encode(bytes(plain)), encoded)
        expectEqual(Base64.standard.decode(bytes(encoded)), bytes(plain))
    }

    @Test(arguments: ["Zg", "Zh==", "Zg==Zg==", "====", "    Zg==", "Zg==\n\n\n\n", "Z-_=", "Z==="])
    func `base64 has one spelling`(_ encoded: String) {
        expectNil(Base64.standard.decode(bytes(encoded)))
    }

    // CVE-2021-38153; the constant time itself is OpenSSL's.
    @Test func `the comparison of secrets sees every byte and the length`() {
        let secret = [UInt8](1...64)
        expectTrue(ConstantTime.equal(secret, secret))
        expectTrue(!ConstantTime.equal(secret, secret.dropLast()))
        expectTrue(!ConstantTime.equal([], secret))
        for index in secret.indices {
            var other = secret
            other[index] ^= 0x80
            expectTrue(!ConstantTime.equal(secret, other))
        }
    }

    @Test func `random bytes follow from a simulation's seed, and never repeat`() {
        func draws(seed: UInt64) -> [[UInt8]] {
            let platform = SimulatedPlatform(Simulation(seed: seed), host: "node")
            defer { platform.end() }
            let random = SecureRandom(platform)
            return (0..<50).map { _ in random.bytes(40) }
        }
        expectEqual(draws(seed: 1), draws(seed: 1))
        expectEqual(Set(draws(seed: 1) + draws(seed: 2)).count, 100)
        expectTrue(draws(seed: 1).allSatisfy { $0.count == 40 })
    }

    @Test func `digests are those of the standard`() {
        expectEqual(
            HashFunction.sha256.hash(ByteSlice(Array("abc".utf8))).hexadecimal,
            "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
        )
        expectEqual(
            HashFunction.sha256.hash(ByteSlice()).hexadecimal,
            "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
        )
        expectEqual(
            HashFunction.sha256.hash(ByteSlice([UInt8](repeating: 97, count: 200))).hexadecimal,
            "c2a908d98f5df987ade41b5fce213067efbcc21ef2240212a41e54b5e7c28ae5"
        )
    }

    @Test func `base64 goes there and back`() {
        for count in 0..<20 {
            let bytes = (0..<count).map { UInt8($0 * 37 % 256) }
            expectEqual(Base64.standard.decode(Array(Base64.standard.encode(bytes).utf8)), bytes)
        }
        expectEqual(Base64.standard.encode(Array("hello".utf8)), "aGVsbG8=")
        expectNil(Base64.standard.decode(Array("aGVsbG8".utf8)))
        expectNil(Base64.standard.decode(Array("aG*s".utf8)))
    }
}

import Bytes
import COpenSSL
import Cryptography
import Security

/// Reads Java's JKS format.
///
///     magic | version | count | entry… | SHA-1 of the password, a fixed text and all before
///     entry: 1 | alias | time | key | count | certificate…, or 2 | alias | time | certificate
struct JKSReader {
    private static let digestBytes = 20

    private(set) var entries = KeyStore.Entries()
    private var reader: ByteReader
    private var version: Int32 = 0
    private var protectedKeys: [ByteSlice] = []

    init(_ bytes: ByteSlice, _ store: KeyStore) throws(StoreError) {
        reader = ByteReader(bytes)
        do { try readEntries() } catch { throw error as? StoreError ?? .malformed }
        let body = bytes.prefix(reader.position).array
        guard let digest = try? reader.readSlice(Self.digestBytes) else { throw .malformed }
        if let password = store.password {
            let expected = Self.sha1(password, Array("Mighty Aphrodite".utf8) + body)
            guard ConstantTime.equal(expected, digest.array) else { throw .wrongPassword }
        }
        entries.hasKey = !protectedKeys.isEmpty
        for key in protectedKeys {
            for password in store.keyPasswords where entries.key == nil {
                entries.key = Self.decrypt(try ASN1(key).at(1).octets(), password)
            }
        }
    }

    private mutating func readEntries() throws {
        try reader.skip(4)
        version = try reader.readInt32()
        guard version == 1 || version == 2 else { throw StoreError.malformed }
        let count = try reader.readUInt32()
        guard count <= KeyStore.maxEntries else { throw StoreError.tooManyEntries }
        for _ in 0..<count {
            let tag = try reader.readInt32()
            guard tag == 1 || tag == 2 else { throw StoreError.malformed }
            try skipText()
            try reader.skip(8)
            if tag == 1 { protectedKeys.append(try readBytes()) }
            let chainLength = try tag == 1 ? reader.readUInt32() : 1
            for index in 0..<chainLength { try readCertificate(isTrusted: index == 0) }
        }
    }

    private mutating func readCertificate(isTrusted: Bool) throws {
        guard entries.certificates.count < KeyStore.maxEntries else {
            throw StoreError.tooManyEntries
        }
        if version == 2 { try skipText() }
        let certificate = try readBytes().array
        entries.certificates.append(certificate)
        if isTrusted { entries.trusted.append(certificate) }
    }

    private mutating func skipText() throws { try reader.skip(Int(reader.readUInt16())) }

    private mutating func readBytes() throws -> ByteSlice {
        try reader.readSlice(Int(reader.readInt32()))
    }

    /// Layout: salt | the key, XORed with a chain of digests that starts at the salt | its digest.
    private static func decrypt(_ bytes: [UInt8], _ password: String) -> [UInt8]? {
        var pad = Array(bytes.prefix(digestBytes))
        var key = Array(bytes.dropFirst(digestBytes).dropLast(digestBytes))
        for index in key.indices {
            if index % digestBytes == 0 { pad = sha1(password, pad) }
            key[index] ^= pad[index % digestBytes]
        }
        return ConstantTime.equal(sha1(password, key), bytes.suffix(digestBytes)) ? key : nil
    }

    private static func sha1(_ password: String, _ bytes: [UInt8]) -> [UInt8] {
        let input = password.utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 0xff)] } + bytes
        var digest = [UInt8](repeating: 0, count: digestBytes)
        let result = EVP_Digest(input, input.count, &digest, nil, EVP_sha1(), nil)
        precondition(result == 1, "OpenSSL cannot compute the SHA-1 of \(input.count) bytes")
        return digest
    }
}

import Bytes
import CJOSE
import Cryptography
import Platform

/// One public key of a provider (RFC 7517).
final class VerificationKey: @unchecked Sendable {
    // Unchecked: the key is immutable, and only the validator's worker verifies with it.

    /// RFC 7518 demands 2,048 bits; the upper bounds limit the work that a signature costs.
    private static let modulusBytes = 256...1_024
    private static let maxExponentBytes = 8

    /// cjose has no EdDSA.
    private enum Key {
        case jose(OpaquePointer)
        case edwards(EdwardsKey)
    }

    let id: String?
    private let type: KeyType
    /// The only algorithm that the key may be used with, if the provider names one.
    private let algorithm: SignatureAlgorithm?
    private let signatureBytes: Int
    private let key: Key

    /// `nil` for a key that is not for signatures, of another type, too weak or malformed.
    init?(_ json: JSONValue) {
        guard json["use"]?.equals("sig") ?? true,
            json["key_ops"].map({ $0.arrayValue?.contains { $0.equals("verify") } == true }) ?? true
        else { return nil }
        algorithm = json["alg"]?.stringValue.flatMap(SignatureAlgorithm.init)
        guard algorithm != nil || json["alg"] == nil else { return nil }
        id = json["kid"]?.stringValue
        let made =
            switch json["kty"]?.stringValue {
            case "RSA": Self.rsaKey(json)
            case "EC": Self.curveKey(json)
            case "OKP": Self.edwardsKey(json)
            default: Made?.none
            }
        guard let made else { return nil }
        (key, type, signatureBytes) = made
    }

    deinit { if case .jose(let key) = key { cjose_jwk_release(key) } }

    func isFor(_ asked: SignatureAlgorithm) -> Bool {
        asked.keyType == type && algorithm ?? asked == asked
    }

    func hasSigned(_ token: SignedToken) -> Bool {
        // Check these here: cjose trusts the token's algorithm, and accepts an EC signature of any
        // length.
        guard isFor(token.algorithm), token.signature.count == signatureBytes else { return false }
        switch key {
        case .edwards(let key):
            return key.hasSigned(Array(token.signed), signature: token.signature)
        case .jose(let key): return Self.verify(token, with: key)
        }
    }

    private static func verify(_ token: SignedToken, with key: OpaquePointer) -> Bool {
        let imported = token.bytes.withUnsafeBytes {
            cjose_jws_import($0.bindMemory(to: CChar.self).baseAddress, $0.count, nil)
        }
        guard let imported else { return false }
        defer { cjose_jws_release(imported) }
        return cjose_jws_verify(imported, key, nil)
    }

    private typealias Made = (key: Key, type: KeyType, signatureBytes: Int)

    /// Some providers pad the numbers, or use the other alphabet, against RFC 7518.
    private static func bytes(_ json: JSONValue?) -> [UInt8]? {
        guard let text = json?.stringValue.map({ Array($0.utf8) }) else { return nil }
        let padding = text.suffix(2).count { $0 == UInt8(ascii: "=") }
        return Base64.url.decode(text.dropLast(padding)) ?? Base64.standard.decode(text)
    }

    private static func edwardsKey(_ json: JSONValue) -> Made? {
        guard let curve = json["crv"]?.stringValue, let x = bytes(json["x"]),
            let key = EdwardsKey(curve: curve, bytes: x)
        else { return nil }
        return (.edwards(key), .edwards, key.signatureBytes)
    }

    /// Only the public numbers reach cjose, whatever else the provider has published.
    private static func rsaKey(_ json: JSONValue) -> Made? {
        // Some providers write Java's sign byte before the modulus.
        guard var modulus = bytes(json["n"]).map({ Array($0.drop { $0 == 0 }) }),
            var exponent = bytes(json["e"]).map({ Array($0.drop { $0 == 0 }) }),
            modulusBytes.contains(modulus.count),
            modulus.count > modulusBytes.lowerBound || modulus[0] >= 0x80,
            exponent.count <= maxExponentBytes, exponent != [1], (exponent.last ?? 0) & 1 == 1
        else { return nil }
        let key = modulus.withUnsafeMutableBufferPointer { modulus in
            exponent.withUnsafeMutableBufferPointer { exponent in
                var spec = cjose_jwk_rsa_keyspec()
                (spec.n, spec.nlen) = (modulus.baseAddress, modulus.count)
                (spec.e, spec.elen) = (exponent.baseAddress, exponent.count)
                return cjose_jwk_create_RSA_spec(&spec, nil)
            }
        }
        return key.map { (.jose($0), .rsa, modulus.count) }
    }

    private static func curveKey(_ json: JSONValue) -> Made? {
        guard let curve = json["crv"]?.stringValue.flatMap(Curve.init),
            var x = bytes(json["x"]), var y = bytes(json["y"]),
            [x, y].allSatisfy({ (1...curve.coordinateBytes).contains($0.count) })
        else { return nil }
        let key = x.withUnsafeMutableBufferPointer { x in
            y.withUnsafeMutableBufferPointer { y in
                var spec = cjose_jwk_ec_keyspec()
                spec.crv =
                    switch curve {
                    case .p256: CJOSE_JWK_EC_P_256
                    case .p384: CJOSE_JWK_EC_P_384
                    case .p521: CJOSE_JWK_EC_P_521
                    }
                (spec.x, spec.xlen) = (x.baseAddress, x.count)
                (spec.y, spec.ylen) = (y.baseAddress, y.count)
                // cjose refuses a point that is not on the curve.
                return cjose_jwk_create_EC_spec(&spec, nil)
            }
        }
        return key.map { (.jose($0), .curve(curve), 2 * curve.coordinateBytes) }
    }
}

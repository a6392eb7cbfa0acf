import CJOSE
import CJansson
import Glibc
import Platform
import TestSupport
import Testing

@testable import OIDC

/// A provider's private key.
final class SigningKey: @unchecked Sendable {
    // Unchecked: immutable, and OpenSSL signs from any thread.
    static let rsa = SigningKey(cjose_jwk_create_RSA_random(2_048, nil, 0, nil))
    static let weakRSA = SigningKey(cjose_jwk_create_RSA_random(1_024, nil, 0, nil))
    static let p256 = SigningKey(cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_256, nil))
    static let otherP256 = SigningKey(cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_256, nil))
    static let p384 = SigningKey(cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_384, nil))
    static let p521 = SigningKey(cjose_jwk_create_EC_random(CJOSE_JWK_EC_P_521, nil))

    private let key: OpaquePointer?

    private init(_ key: OpaquePointer?) { self.key = key }

    convenience init(secret: String) {
        self.init(cjose_jwk_create_oct_spec(Array(secret.utf8), secret.utf8.count, nil))
    }

    deinit { cjose_jwk_release(key) }

    /// Its public JWK, with more members.
    func published(_ members: String = #""kid":"k""#) -> String {
        guard let text = cjose_jwk_to_json(key, false, nil) else { return "" }
        defer { free(text) }
        return "{\(members)," + String(cString: text).dropFirst()
    }

    func sign(
        _ claims: String,
        as algorithm: String,
        header members: String = #""kid":"k""#
    ) throws -> [UInt8] {
        let header = try unwrap(json_loads(#"{"alg":"\#(algorithm)",\#(members)}"#, 0, nil))
        defer { json_decref(header) }
        let signed = try unwrap(
            cjose_jws_sign(key, header, Array(claims.utf8), claims.utf8.count, nil)
        )
        defer { cjose_jws_release(signed) }
        var text: UnsafePointer<CChar>?
        cjose_jws_export(signed, &text, nil)
        return Array(String(cString: try unwrap(text)).utf8)
    }
}

func keySet(_ keys: String...) -> [UInt8] {
    Array(#"{"keys":[\#(keys.joined(separator: ","))]}"#.utf8)
}

/// Claims that ``rules`` accepts, with some changed; `nil` leaves one out.
func claims(_ changes: [String: String?] = [:]) -> String {
    let valid: [String: String?] = [
        "iss": #""https://issuer""#, "aud": #""kafka""#, "sub": #""alice""#, "exp": "9000000000",
    ]
    let members = valid.merging(changes) { $1 }.compactMap { name, value in
        value.map { #""\#(name)":\#($0)"# }
    }
    return "{\(members.sorted().joined(separator: ","))}"
}

let rules = ClaimRules(
    issuer: "https://issuer",
    audiences: ["kafka", "caf\u{e9}"],
    subjectClaim: "sub",
    skewMilliseconds: 30_000
)

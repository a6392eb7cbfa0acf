import Authentication
import Bytes
import JSONParsing
import Platform
import TestSupport
import Testing

@testable import OIDC

struct TokenTests {
    /// Why a token is refused at second 1,000; `nil` if it is not.
    private func error(of token: [UInt8], by keys: [UInt8]) throws -> TokenError? {
        let set = try KeySet(keys)
        do throws(TokenError) {
            _ = try rules.check(try set.claims(of: SignedToken(token)), now: 1_000_000)
            return nil
        } catch {
            return error
        }
    }

    private func joined(_ parts: String...) -> [UInt8] {
        Array(
            parts.map { Array(Base64.url.encode(Array($0.utf8)).utf8) }.joined(separator: ".".utf8)
        )
    }

    @Test(arguments: SignatureAlgorithm.allCases.filter { $0 != .edDSA })
    func `an algorithm works with its type of key, and with no other`(
        _ algorithm: SignatureAlgorithm
    )
        throws
    {
        let keys: [(KeyType, SigningKey)] = [
            (.rsa, .rsa), (.curve(.p256), .p256), (.curve(.p384), .p384), (.curve(.p521), .p521),
        ]
        let signer = try unwrap(keys.first { $0.0 == algorithm.keyType }).1
        let token = try signer.sign(claims(), as: algorithm.rawValue)
        for (_, key) in keys {
            let found = try error(of: token, by: keySet(key.published()))
            expectEqual(found, (key === signer ? nil : .wrongKeyType))
        }
    }

    // cjose cannot sign these.
    @Test(arguments: [
        (
            "Ed25519", "gamIEkwVY9DnEJiGz-9lB1l4YgtdCsqmeJfJNNOocz0",
            "dKDghQjqkaPQJAKTOqMaJD0UqhHoHTin6z0q8v5p6h5qmYzZjEOoZ8ChuzgGf7Y7bZbXOFjSZNTJLaGfFvS5Dg"
        ),
        (
            "Ed448", "J_XzgBuWJX_-YeIvf_-BxkfY9R_XmxjKUl85FowYR1xJxYxyH3N1Dip2tmfiYYWDd0pjIqAdQ6KA",
            "ptrdZzAOsm3-OhyDlYMIJQj2ITPhmMuTe15YRmF1gO0Uxbx3cdQxYrjxzb7Z_4uMT2VZp28huPgAQQUREZ23b95S7TCuzNqyk49snNDrnMHEB4Bm8Jtbl6o5OE0dk9AS029PR6xJ6i877aEVv16OETgA"
        ),
    ])
    func `EdDSA works with its key and its claims only`(
        curve: String,
        x: String,
        signature: String
    ) throws {
        func token(_ claims: String) -> [UInt8] {
            joined(#"{"alg":"EdDSA"}"#, claims, "") + signature.utf8
        }
        let keys = keySet(#"{"kty":"OKP","crv":"\#(curve)","x":"\#(x)"}"#)
        let signed = token(#"{"sub":"a"}"#)
        try expectEqual(KeySet(keys).claims(of: SignedToken(signed))["sub"]?.stringValue, "a")
        try expectEqual(error(of: token(#"{"sub":"b"}"#), by: keys), .unknownKey)
        try expectEqual(error(of: signed, by: keySet(SigningKey.p256.published())), .unknownKey)
    }

    @Test(arguments: ["_", "/"])
    func `a modulus may be padded`(_ digit: String) throws {
        let modulus = String(repeating: digit, count: 341) + "w=="
        try expectEqual(
            KeySet(keySet(#"{"kty":"RSA","n":"\#(modulus)","e":"AQAB"}"#)).keys.count,
            1
        )
    }

    @Test func `neither none nor the public key as a secret signs a token`() throws {
        let published = SigningKey.rsa.published()
        for name in ["none", "None", "rs256"] {
            let token = joined(#"{"alg":"\#(name)","kid":"k"}"#, claims(), "")
            try expectEqual(error(of: token, by: keySet(published)), .algorithm)
        }
        let secret = SigningKey(secret: published)
        let token = try secret.sign(claims(), as: "HS256")
        try expectEqual(error(of: token, by: keySet(published, secret.published())), .algorithm)
    }

    @Test func `a key in the token's own header does not count`() throws {
        let header = #""kid":"k","jwk":\#(SigningKey.otherP256.published())"#
        let token = try SigningKey.otherP256.sign(claims(), as: "ES256", header: header)
        try expectEqual(error(of: token, by: keySet(SigningKey.p256.published())), .signature)
    }

    @Test(arguments: ["RS256", "PS256", "ES256"])
    func `no changed or shortened token is accepted`(_ algorithm: String) throws {
        let key = algorithm == "ES256" ? SigningKey.p256 : .rsa
        let token = try key.sign(claims(), as: algorithm)
        let keys = keySet(key.published())
        for index in token.indices {
            var changed = token
            changed[index] =
                token[index] == UInt8(ascii: "A") ? UInt8(ascii: "B") : UInt8(ascii: "A")
            expectTrue(try error(of: changed, by: keys) != nil, "byte \(index)")
            expectTrue(try error(of: Array(token[..<index]), by: keys) != nil, "\(index) bytes")
        }
        for tail in ["=", "A", "AAAA", ".", ".A.A"] {
            expectTrue(try error(of: token + tail.utf8, by: keys) != nil, "\(tail)")
        }
    }

    @Test(arguments: [
        (#"{"alg":"none","alg":"ES256"}"#, TokenError.malformed("its header")),
        (#"{"alg":"ES256\u0000"}"#, .malformed("its header")), ("[]", .malformed("its header")),
        ("", .malformed("its header")), ("{}", .algorithm),
        (#"{"alg":"ES256","kid":1}"#, .malformed("its key id")),
        (#"{"alg":"ES256","crit":["b64"],"b64":false}"#, .criticalExtension),
        (#"{"alg":"ES256","kid":"../k"}"#, .unknownKey),
        (#"{"alg":"ES256","kid":"k"}"#, .signature),
        (#"{"a":"# + String(repeating: "[", count: 5_000), .malformed("its header")),
        (String(repeating: " ", count: 8_192), .tooLarge),
    ])
    func `a bad header is refused`(_ header: String, _ expected: TokenError) throws {
        // Zero as both numbers of a curve's signature has passed some verifiers (CVE-2022-21449).
        let token = joined(header, claims(), String(repeating: "\0", count: 64))
        try expectEqual(error(of: token, by: keySet(SigningKey.p256.published())), expected)
    }

    private static let changedClaims: [([String: String?], TokenError?)] = [
        (["iss": nil], .issuer), (["iss": #""https://issuer/""#], .issuer),
        (["iss": #"["https://issuer"]"#], .issuer), (["aud": nil], .audience),
        (["aud": "[]"], .audience), (["aud": #""kafka2""#], .audience),
        (["aud": #"["other",1,"kafka"]"#], nil), (["aud": #""caf\u00e9""#], nil),
        (["aud": #""cafe\u0301""#], .audience), (["exp": nil], .malformed("its exp")),
        (["exp": #""2000""#], .malformed("its exp")), (["exp": "970"], .expired),
        (["exp": "970.5"], nil), (["exp": "-1e300"], .expired), (["exp": "1e300"], nil),
        (["nbf": "1030"], nil), (["nbf": "1031"], .notYetValid), (["nbf": "1e300"], .notYetValid),
        (["nbf": "null"], .malformed("its nbf")), (["sub": nil], .subject),
        (["sub": "7"], .subject),
        (["sub": #""""#], .subject), (["sub": #"" ""#], .subject),
        (["sub": "\"\(String(repeating: "a", count: 1_025))\""], .subject),
        (["sub": #""admin\u0000x""#], .malformed("its claims")),
        (["sub": #""alice","sub":"admin""#], .malformed("its claims")),
        (["id": "123456789012345678901234567890"], nil),
        (["id": "\"\(String(repeating: "a", count: 50_000))\""], .tooLarge),
    ]

    @Test(arguments: changedClaims.indices)
    func `the claims of a well-signed token decide`(_ index: Int) throws {
        let (changes, expected) = Self.changedClaims[index]
        let token = try SigningKey.p256.sign(claims(changes), as: "ES256")
        try expectEqual(error(of: token, by: keySet(SigningKey.p256.published())), expected)
    }

    @Test func `a session ends with the token, or with the skew if only that admits it`() throws {
        let parsed = try unwrap(JSONReader.joseObject(Array(claims(["exp": "1000"]).utf8)))
        try expectEqual(
            rules.check(parsed, now: 999_999),
            TokenClaims(subject: "alice", expiresAt: 1_000_000)
        )
        try expectEqual(
            rules.check(parsed, now: 1_000_000),
            TokenClaims(subject: "alice", expiresAt: 1_030_000)
        )
    }

    @Test func `a token without a key id is tried with the keys of its type`() throws {
        let token = try SigningKey.p256.sign(claims(), as: "ES256", header: #""typ":"JWT""#)
        let others = [SigningKey.rsa, .otherP256].map { $0.published() }.joined(separator: ",")
        try expectNil(error(of: token, by: keySet(others, SigningKey.p256.published())))
        try expectEqual(error(of: token, by: keySet(others)), .unknownKey)
    }

    @Test func `a key serves only the algorithm that it names`() throws {
        let keys = keySet(SigningKey.rsa.published(#""kid":"k","alg":"RS256""#))
        try expectNil(error(of: SigningKey.rsa.sign(claims(), as: "RS256"), by: keys))
        try expectEqual(
            error(of: SigningKey.rsa.sign(claims(), as: "PS256"), by: keys),
            .wrongKeyType
        )
    }

    @Test func `keys that are weak, malformed or for other uses are left out`() throws {
        let modulus = String(repeating: "_", count: 344)
        let unusable = [
            SigningKey.weakRSA.published(), SigningKey.rsa.published(#""use":"enc""#),
            SigningKey.rsa.published(#""key_ops":["encrypt"]"#),
            SigningKey.rsa.published(#""alg":"RSA-OAEP""#), #"{"kty":"oct","k":"AAAA"}"#,
            #"{"kty":"RSA","n":"\#(modulus)","e":"AQ"}"#,
            #"{"kty":"RSA","n":"\#(modulus)","e":""}"#,
            #"{"kty":"RSA","n":"","e":"AQAB"}"#, #"{"kty":"EC","crv":"P-256","x":"AQ","y":"AQ"}"#,
            #"{"kty":"EC","crv":"P-256"}"#, #"{"kty":"OKP","crv":"Ed25519","x":"AQ"}"#, "null",
            "[]",
        ]
        for key in unusable {
            let set = try KeySet(keySet(key, SigningKey.p256.published(#""kid":"good""#)))
            expectEqual(set.keys.map(\.id), ["good"], "\(key)")
        }
    }

    @Test(arguments: [
        "", "<html>", #"{"jwks_uri":"x"}"#, #"{"keys":{}}"#,
        #"{"keys":[\#(String(repeating: "1,", count: 256))1]}"#,
    ])
    func `what is no key set is an error`(_ text: String) {
        #expect(throws: KeySetError.self) { try KeySet(Array(text.utf8)) }
    }
}

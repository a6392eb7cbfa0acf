import JSONParsing
import Platform

/// The reason why a provider's keys cannot be loaded.
package struct KeySetError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

/// The usable keys of a provider's JWK Set.
struct KeySet: Sendable {
    static let maxBytes = 256 << 10
    static let maxKeys = 256
    /// Bounds the work for a token without a key id, or with one that several keys share.
    static let maxKeysTried = 4

    let keys: [VerificationKey]

    /// Keys that cannot be used are left out, as RFC 7517 asks.
    init(_ bytes: [UInt8]) throws(KeySetError) {
        guard bytes.count <= Self.maxBytes,
            let entries = JSONReader.joseObject(bytes)?["keys"]?.arrayValue
        else {
            throw KeySetError(
                "it is not a JWK Set; use the jwks_uri of the provider's "
                    + "/.well-known/openid-configuration"
            )
        }
        guard entries.count <= Self.maxKeys else {
            throw KeySetError("it has \(entries.count) keys; the limit is \(Self.maxKeys)")
        }
        keys = entries.compactMap(VerificationKey.init)
    }

    /// Checks the signature, and only then reads the claims.
    func claims(of token: SignedToken) throws(TokenError) -> JSONValue {
        let named = keys.filter { token.keyID == nil || $0.id == token.keyID }
        guard !named.isEmpty else { throw .unknownKey }
        let candidates = named.filter { $0.isFor(token.algorithm) }.prefix(Self.maxKeysTried)
        guard candidates.contains(where: { $0.hasSigned(token) }) else {
            // Without an id, a new key of the provider looks like a wrong signature.
            throw token.keyID == nil ? .unknownKey : candidates.isEmpty ? .wrongKeyType : .signature
        }
        guard let claims = JSONReader.joseObject(token.payload) else {
            throw .malformed("its claims")
        }
        return claims
    }
}

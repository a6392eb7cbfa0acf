/// What a client sends to log in with OAUTHBEARER.
package struct BearerToken: Sendable, Equatable {
    package let value: KeyPassword
    /// SASL extensions (KIP-342), such as Confluent Cloud's `logicalCluster`.
    package let extensions: [String: String]

    package init(_ value: String, extensions: [String: String] = [:]) {
        self.value = KeyPassword(value)
        self.extensions = extensions
    }
}

/// Gives a client a token for each login; it is called on any event loop.
package protocol TokenSource: Sendable {
    func token() async throws(TokenError) -> BearerToken
    /// A broker has refused the last token.
    func discardToken()
}

/// A fixed token.
extension BearerToken: TokenSource {
    package func token() -> BearerToken { self }
    package func discardToken() {}
}

/// The reason why no token is available; it never contains a secret.
package struct TokenError: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

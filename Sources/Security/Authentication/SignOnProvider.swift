/// The OpenID Connect provider at which people log in to the console, by the code flow.
///
/// Its methods are called on a loop, and return within some seconds.
package protocol SignOnProvider: Sendable {
    var issuer: String { get }
    /// The console's address, to which the provider sends the browser back.
    var redirectURL: String { get }

    /// The provider's page that begins a login.
    func loginURL(for secrets: SignOnSecrets) async throws(SignOnError) -> String

    /// Exchanges a code for an ID token, and checks that token.
    func redeem(_ code: String, with secrets: SignOnSecrets) async -> TokenVerdict
}

/// The values that tie the steps of one login together; nobody else can guess them.
package struct SignOnSecrets: Sendable {
    package let state: String
    package let nonce: String
    /// The code verifier of PKCE (RFC 7636).
    package let verifier: String

    package init(state: String, nonce: String, verifier: String) {
        self.state = state
        self.nonce = nonce
        self.verifier = verifier
    }
}

/// Why the provider cannot be used now; it never contains a secret.
package struct SignOnError: Error, CustomStringConvertible {
    package let description: String

    package init(_ description: String) { self.description = description }
}

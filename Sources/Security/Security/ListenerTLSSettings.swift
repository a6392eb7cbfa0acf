import Platform

/// The TLS settings of a listener.
package struct ListenerTLSSettings: Equatable, Sendable {
    /// Whether clients present certificates; the raw values are those of `ssl.client.auth`.
    package enum ClientAuthentication: String, CaseIterable, Sendable {
        case none, requested, required
    }

    /// The raw values are those of `ssl.enabled.protocols`.
    package enum Version: String, CaseIterable, Sendable {
        case tls12 = "TLSv1.2"
        case tls13 = "TLSv1.3"
    }

    package var stores: KeyStoreOptions
    package var clientAuthentication = ClientAuthentication.none
    /// The enabled cipher suites, at least one, which also determine the TLS versions.
    package var cipherSuites = CipherSuite.allCases
    /// In the syntax of `ssl.principal.mapping.rules`.
    package var principalMappingRules = "DEFAULT"
    package var handshakeTimeoutMilliseconds: Milliseconds = 10_000

    package init(_ stores: KeyStoreOptions) { self.stores = stores }
}

/// A password, or a text that holds passwords or keys.
///
/// Printing or reflecting it shows nothing of it.
package struct KeyPassword: Equatable, Sendable, CustomStringConvertible, CustomReflectable {
    package let text: String

    package init(_ text: String) { self.text = text }

    package var description: String { "[hidden]" }
    package var customMirror: Mirror { Mirror(self, children: []) }
}

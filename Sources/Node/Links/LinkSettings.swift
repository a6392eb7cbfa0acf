import KafkaClient
import Platform
import ServerDefaults

/// The settings of links, and the credentials that they may use.
package struct LinkSettings: Sendable {
    package var options = LinkOptions()
    /// `nil` allows only links that need no credentials.
    package var credentials: (any LinkCredentials)?
    /// Why the node connects to no source, if it does not.
    package var refusal: String?

    package init() {}
}

/// The credentials files that the node's configuration allows; the program supplies them.
package protocol LinkCredentials: Sendable {
    /// Reads the file anew; `name` is no path, and an error's text holds no secret.
    func login(named name: String) async throws(LinkError) -> SourceLogin
}

/// How to log in at a source, and where that may be done.
package struct SourceLogin: Sendable {
    package let allowedAddresses: [SocketAddress]
    package let tls: (any TLSConnector)?
    package let sasl: SaslLogin?

    package init(allowedAddresses: [SocketAddress], tls: (any TLSConnector)?, sasl: SaslLogin?) {
        self.allowedAddresses = allowedAddresses
        self.tls = tls
        self.sasl = sasl
    }
}

/// Why a link cannot do something, as a sentence.
package struct LinkError: Error, Equatable, CustomStringConvertible {
    private static let maxBytes = 1_024

    package let description: String

    /// The text may be a source's, and so of any length.
    package init(_ text: String) {
        description = String(decoding: text.utf8.prefix(Self.maxBytes), as: UTF8.self)
    }
}

/// Who a node or a client is to Kerberos; the library has a default for each part that is `nil`.
package struct KerberosIdentity: Equatable, Sendable {
    package static let defaultService = "kafka"

    /// The first part of the brokers' principals, as in `kafka/host@REALM`.
    package var service: String
    /// For a node, `*` stands for every principal of the keytab.
    package var principal: String?
    package var keytab: String?
    /// Where a client without a keytab has its tickets.
    package var ticketCache: String?

    package init(service: String?, principal: String?, keytab: String?, ticketCache: String? = nil)
    {
        self.service = service ?? Self.defaultService
        self.principal = principal
        self.keytab = keytab
        self.ticketCache = ticketCache
    }
}

/// Why a Kerberos login fails; it never contains a key.
package struct KerberosError: Error, Equatable, CustomStringConvertible {
    package enum Kind: Sendable {
        case lasting
        /// The peer's next attempt may succeed.
        case passing
        /// This machine's files or memory have failed, so nothing is known about the peer.
        case local
    }

    package let description: String
    package let kind: Kind

    package init(_ description: String, kind: Kind = .lasting) {
        self.description = description
        self.kind = kind
    }
}

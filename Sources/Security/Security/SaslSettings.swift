import Platform

/// How the clients of a SASL listener authenticate.
package struct SaslSettings: Equatable, Sendable {
    package var mechanisms: [SaslMechanism] = [.scramSHA256, .scramSHA512]
    /// The longest a session lasts before its client must authenticate again; 0 for no limit.
    package var maxSessionMilliseconds: Milliseconds = 0
    /// The longest frame before authentication but a ticket's; only a bearer token may fill it.
    package var maxReceiveBytes = 32 << 10
    /// The longest frame with a Kerberos ticket, which in Active Directory may have 65,535 bytes.
    package var maxTicketBytes = 96 << 10
    /// How long the response to a failed authentication is held back.
    package var failureDelayMilliseconds: Milliseconds = 100
    /// How long a client has to authenticate, not counting its wait for the node's checks.
    package var timeoutMilliseconds: Milliseconds = 10_000
    /// If set, PLAIN accepts only these users, and no stored user.
    package var plainUsers: PlainUsers?

    package init() {}
}

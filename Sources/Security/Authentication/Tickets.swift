import Security

/// Checks the Kerberos tickets of a listener's clients; the program supplies MIT's library.
package protocol TicketAcceptor: Sendable {
    /// The default realm that Java's options name, if it differs from the library's.
    var javaRealm: String? { get }

    /// With `usesJavaRealm`, the mapping rules take ``javaRealm`` for the default realm.
    func makeExchange(usesJavaRealm: Bool) -> any SaslExchange

    /// Checks the token of an HTTP request (RFC 4559); the step is never a challenge.
    func negotiate(_ token: [UInt8], usesJavaRealm: Bool) async -> SaslStep
}

/// Logs a client in with Kerberos tickets; it is called on any event loop.
package protocol TicketSource: Sendable {
    /// Runs the exchange with the broker at `host`; `send` returns the response to each message.
    func logIn<Failure>(
        at host: String,
        failure: (KerberosError) -> Failure,
        send: ([UInt8]) async throws(Failure) -> [UInt8]
    ) async throws(Failure)

    /// The token for one HTTP request to the broker's `host`.
    func token(for host: String) async throws(KerberosError) -> [UInt8]

    /// A login has failed, perhaps because the broker's key is newer than the ticket.
    func discardTickets()
}

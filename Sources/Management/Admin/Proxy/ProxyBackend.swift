import Platform
import Security

/// The records and jobs of a running node, as the HTTP port reaches them.
package protocol ProxyBackend: Sendable {
    /// Serves a request with the rights and quotas of `client`; called on an event loop.
    func respond(
        to request: AdminRequest,
        from client: ClientIdentity,
        in exchange: any HTTPExchange
    ) async -> AdminResponse
}

/// One request, from its arrival until its response is sent or its client has left.
package protocol HTTPExchange: Sendable {
    /// Whether no response can reach the client any more.
    var hasEnded: Bool { get }

    /// Runs `body` once, on any thread, if the client leaves before its response is sent whole.
    ///
    /// It runs at once if that has happened. A later call replaces the body.
    func onEnd(_ body: @escaping @Sendable () -> Void)

    /// Counts `bytes` towards the port's share of the memory; false if they do not fit.
    func reserve(_ bytes: Int) -> Bool

    /// Returns reserved bytes early; the rest is returned when the backend has responded.
    func release(_ bytes: Int)
}

/// The limits of the HTTP port that its server and its backend share.
package enum ProxyLimits {
    /// Holds a full chunk of Fluent Bit, whose JSON repeats its key and its tag in each record.
    package static let bodyBytes = 16 << 20
    /// For the records of a response, and for one that a schema decodes.
    package static let responseBytes = 8 << 20
    /// The longest that a request may ask to wait for records or jobs.
    package static let waitMilliseconds: Milliseconds = 30_000
    /// The server's own 503 follows later than any response of the backend.
    package static let deadlineSeconds: Int64 = 90
    package static let waitingRequests = 4_096
}

import Platform
import Security

/// A snapshot of an open connection.
///
/// It is created on the connection's loop, so it only references strings and leaves formatting to
/// the caller.
package struct ConnectionReport: Sendable {
    /// Unique within one run of the node.
    package let number: Int
    package let client: ClientConnection
    package let identity: ClientIdentity
    /// `nil` without a login.
    package let mechanism: String?
    /// `nil` before the first request; login requests do not count.
    package let lastRequest: RequestSummary?
    package let requestsInProgress: Int
    /// When the connection was opened.
    package let openedMilliseconds: WallTime
    package let ageMilliseconds: Milliseconds
    /// The time since the last request arrived.
    package let idleMilliseconds: Milliseconds
    package let total: ConnectionTraffic.Counts
    package let rates: ConnectionTraffic.Rates
}

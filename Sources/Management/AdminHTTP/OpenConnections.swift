/// Tracks the server's connections, and picks those to evict so that a new one is always accepted.
///
/// Above the limit, connections that wait for their client are closed, starting with the one whose
/// last request is oldest. Bytes that complete no request do not count, so trickling them does not
/// help. A connection that waits for the node is never closed; those have a limit and a deadline of
/// their own.
struct OpenConnections {
    private enum Waiting: Equatable {
        /// `since` is the value of `events` when the connection was accepted or got its last
        /// response.
        case forClient(since: Int)
        case forNode
        /// The logins limit their own number.
        case forLogin
    }

    private let limit: Int
    private let waitingRequests: Int
    /// Keyed by descriptor; without the connections that are being closed.
    private var connections: [Int32: Waiting] = [:]
    private var events = 0

    init(limit: Int, waitingRequests: Int? = nil) {
        (self.limit, self.waitingRequests) = (limit, waitingRequests ?? limit)
    }

    /// Adds a connection, and returns the connections to evict for it.
    mutating func accept(_ descriptor: Int32) -> [Int32] {
        events += 1
        connections[descriptor] = .forClient(since: events)
        var waitingForClient: [(since: Int, descriptor: Int32)] = []
        for case (let descriptor, .forClient(let since)) in connections {
            waitingForClient.append((since, descriptor))
        }
        let evicted = waitingForClient.sorted { $0.since < $1.since }.dropLast(limit)
        for connection in evicted { connections[connection.descriptor] = nil }
        return evicted.map(\.descriptor)
    }

    /// False if too many connections already wait for the node.
    mutating func waitForNode(_ descriptor: Int32) -> Bool {
        guard connections[descriptor] != nil,
            connections.values.count(where: { $0 == .forNode }) < waitingRequests
        else { return false }
        connections[descriptor] = .forNode
        return true
    }

    /// False if the connection is being closed.
    mutating func waitForLogin(_ descriptor: Int32) -> Bool {
        guard connections[descriptor] != nil else { return false }
        connections[descriptor] = .forLogin
        return true
    }

    mutating func respond(_ descriptor: Int32) {
        guard connections[descriptor] != nil else { return }
        events += 1
        connections[descriptor] = .forClient(since: events)
    }

    mutating func remove(_ descriptor: Int32) { connections[descriptor] = nil }
}

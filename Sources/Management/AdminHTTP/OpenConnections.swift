/// The server's connections, and which of them to close so that a new one always gets in.
///
/// A connection that waits for its client is closed when the limit is passed, the one whose last
/// request is oldest first. Bytes that complete no request do not count, so trickling them does not
/// help. One that waits for the node is never closed; those have a limit and a deadline of their own.
struct OpenConnections {
    private enum Waiting: Equatable {
        /// `since` is the value of `events` when it was accepted or last answered.
        case forClient(since: Int)
        case forNode
    }

    private let limit: Int
    private let waitingRequests: Int
    /// By descriptor; without those that are being closed.
    private var connections: [Int32: Waiting] = [:]
    private var events = 0

    init(limit: Int, waitingRequests: Int? = nil) {
        (self.limit, self.waitingRequests) = (limit, waitingRequests ?? limit)
    }

    /// Returns the connections to close in its favour.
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

    /// False when too many wait for the node already.
    mutating func waitForNode(_ descriptor: Int32) -> Bool {
        guard connections[descriptor] != nil,
            connections.values.count(where: { $0 == .forNode }) < waitingRequests
        else { return false }
        connections[descriptor] = .forNode
        return true
    }

    mutating func respond(_ descriptor: Int32) {
        guard connections[descriptor] != nil else { return }
        events += 1
        connections[descriptor] = .forClient(since: events)
    }

    mutating func remove(_ descriptor: Int32) { connections[descriptor] = nil }
}

import Admin

/// Tracks the server's connections, and picks those to evict so that a new one is always accepted.
///
/// Above the limit, connections that wait for their client are closed, starting with the one whose
/// last request is oldest. Bytes that complete no request do not count, so trickling them does not
/// help. A connection that waits for the node is never closed; those have a limit and a deadline of
/// their own.
struct OpenConnections {
    private let limit: Int
    private let waitingRequests: Int
    // Each descriptor is in one of these, unless its connection is being closed.
    private var forClient = OldestFirst()
    private var forNode: Set<Int32> = []
    /// The logins limit their own number.
    private var forLogin: Set<Int32> = []

    init(limit: Int, waitingRequests: Int? = nil) {
        (self.limit, self.waitingRequests) = (limit, waitingRequests ?? limit)
    }

    /// Adds a connection, and returns the connections to evict for it.
    mutating func accept(_ descriptor: Int32) -> [Int32] {
        forClient.append(Int(descriptor))
        var evicted: [Int32] = []
        while forClient.count > limit, let oldest = forClient.oldest {
            forClient.remove(oldest)
            evicted.append(Int32(oldest))
        }
        return evicted
    }

    /// False if too many connections already wait for the node.
    mutating func waitForNode(_ descriptor: Int32) -> Bool {
        forNode.count < waitingRequests && remove(descriptor) && forNode.insert(descriptor).inserted
    }

    /// False if the connection is being closed.
    mutating func waitForLogin(_ descriptor: Int32) -> Bool {
        remove(descriptor) && forLogin.insert(descriptor).inserted
    }

    mutating func respond(_ descriptor: Int32) {
        if remove(descriptor) { forClient.append(Int(descriptor)) }
    }

    /// False if the connection was evicted.
    @discardableResult mutating func remove(_ descriptor: Int32) -> Bool {
        forNode.remove(descriptor) != nil || forClient.remove(Int(descriptor))
            || forLogin.remove(descriptor) != nil
    }
}

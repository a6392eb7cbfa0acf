import Simulator

/// Ends a node while several of its WAL batches are written and not synced.
///
/// That lasts for microseconds, so a fault at a random time seldom hits it.
enum TornCommits {
    /// Arms the node's disk; it is disarmed when it strikes, or by clearing its `failure`.
    static func arm(_ node: SimulatedNode, losesPower: Bool, narrate: @escaping (String) -> Void) {
        var unsynced = 0
        node.disk.failure = { [unowned node] operation, path in
            guard path.hasSuffix(".wal") else { return nil }
            if operation == .write { unsynced += 1 }
            guard operation == .sync else { return nil }
            defer { unsynced = 0 }
            guard unsynced > 1 else { return nil }
            node.disk.failure = nil
            narrate("node \(node.id) ends with \(unsynced) commits in flight")
            if losesPower { node.cutPower() } else { node.kill() }
            return nil
        }
    }
}

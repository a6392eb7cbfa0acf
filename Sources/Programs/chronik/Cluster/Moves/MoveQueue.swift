import KafkaProtocol
import ReplicaPlanning

/// Tracks which moves of a plan wait, which run, and which start next.
struct MoveQueue {
    /// The targets of the moves that are under way, including those of an earlier run.
    private(set) var running: [TopicPartition: [NodeID]]
    private var waiting: [PartitionMove]
    private let limit: Int
    let total: Int

    init(_ moves: [PartitionMove], running: [TopicPartition: [NodeID]], limit: Int) {
        self.running = running
        self.limit = limit
        // Reversed, so that the next move is the cheap one to remove.
        waiting = moves.reversed()
        total = moves.count + running.count
    }

    var completed: Int { total - waiting.count - running.count }
    var isDone: Bool { completed == total }

    /// The moves to start now; those that copy nothing are exempt from the limit.
    mutating func start() -> [PartitionMove] {
        var started: [PartitionMove] = []
        var copying = running.count
        while let move = waiting.last, running[move.partition] == nil,
            copying < limit || move.added.isEmpty
        {
            if !move.added.isEmpty { copying += 1 }
            running[move.partition] = move.to
            started.append(waiting.removeLast())
        }
        return started
    }

    /// Removes the moves that the cluster no longer lists, and returns their targets.
    mutating func end(allBut listed: some Sequence<TopicPartition>) -> [TopicPartition: [NodeID]] {
        let listed = Set(listed)
        let ended = running.filter { !listed.contains($0.key) }
        running = running.filter { listed.contains($0.key) }
        return ended
    }
}

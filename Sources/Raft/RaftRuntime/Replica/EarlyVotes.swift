import Raft

/// Buffers vote requests for groups that this node has not started yet.
///
/// A new group's first candidate is often slightly ahead of the other initial voters, which learn
/// of the group from the same log. Without the buffer its request would be lost, and it would retry
/// only later. Like any message, a buffered request may be delayed or lost.
struct EarlyVotes {
    private struct Early {
        let group: UInt64
        let message: Message
        let arrived: Int64
    }

    /// Exceeds the number of initial voters that start at a time, each of which sends one request.
    private static let limit = 256

    private let timeout: Int64
    /// Oldest first.
    private var kept: [Early] = []

    /// - Parameter timeout: The nanoseconds after which a candidate will have repeated its request.
    init(timeout: Int64) { self.timeout = timeout }

    mutating func keep(_ message: Message, of group: UInt64, now: Int64) {
        switch message.body {
        case .vote, .preVote: break
        default: return
        }
        kept.removeAll {
            now - $0.arrived > timeout || ($0.group == group && $0.message.from == message.from)
        }
        if kept.count == Self.limit { kept.removeFirst() }
        kept.append(Early(group: group, message: message, arrived: now))
    }

    /// Removes and returns the buffered requests for a group that is starting.
    mutating func take(_ group: UInt64, now: Int64) -> [Message] {
        guard !kept.isEmpty else { return [] }
        let found = kept.filter { $0.group == group && now - $0.arrived <= timeout }
        kept.removeAll { $0.group == group }
        return found.map(\.message)
    }
}

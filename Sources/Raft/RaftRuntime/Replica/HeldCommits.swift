import Raft

/// Appends without entries, which carry only a commit index and wait briefly for entries to carry it.
///
/// Under load more entries always follow, which saves half of all messages. Raft tolerates late and
/// lost messages, so the core need not know of the delay.
struct HeldCommits {
    /// At most one per peer.
    private var messages: [Message] = []

    var isEmpty: Bool { messages.isEmpty }

    mutating func hold(_ message: Message) {
        drop(for: message.to)
        messages.append(message)
    }

    /// Drops the held message for `peer`, which a later append supersedes.
    mutating func drop(for peer: ReplicaID) {
        guard let index = messages.indices.first(where: { messages[$0].to == peer }) else { return }
        messages.remove(at: index)
    }

    mutating func takeAll() -> [Message] {
        defer { messages = [] }
        return messages
    }
}

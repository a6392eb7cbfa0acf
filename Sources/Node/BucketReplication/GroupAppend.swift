import Raft
import RaftRuntime

/// An append message of one group.
struct GroupAppend: Sendable {
    /// Joined appends stay within the usual size of a message, since they may be sent directly.
    private static let maxJoinedBytes = 1 << 20

    let group: UInt64
    let from: ReplicaID
    let to: ReplicaID
    let term: Term
    private(set) var append: Message.Append
    private(set) var bytes: Int

    /// `nil` for another kind of message.
    init?(_ item: GroupMessage) {
        guard case .append(let append) = item.message.body else { return nil }
        (group, from, to, term) = (
            item.group, item.message.from, item.message.to, item.message.term
        )
        self.append = append
        bytes = append.entries.byteCount
    }

    var message: Message { Message(from: from, to: to, term: term, body: .append(append)) }

    /// Whether it has entries, and only uncommitted data of the sender's term, and so is not part of an election,
    /// a change of members or a follower's catching up.
    var hasOnlyNewData: Bool {
        !append.entries.isEmpty && append.previousIndex >= append.commit
            && append.entries.allSatisfy { $0.term == term && $0.kind == .normal }
    }

    /// Adds the entries of the group's next append if they continue these; returns whether it did.
    mutating func join(_ next: GroupAppend) -> Bool {
        guard next.term == term, next.append.previousIndex == append.entries.last?.index,
            bytes + next.bytes <= Self.maxJoinedBytes
        else { return false }
        append.entries += next.append.entries
        append.commit = next.append.commit
        bytes += next.bytes
        return true
    }
}

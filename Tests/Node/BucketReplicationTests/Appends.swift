import Raft
import RaftRuntime
import TestSupport

@testable import BucketReplication

let (leader, follower, otherFollower) = (ReplicaID(1), ReplicaID(2), ReplicaID(3))

/// An append of the entries `indexes`, whose payloads have `bytes` bytes that name them.
func makeAppend(
    _ indexes: Range<UInt64>,
    group: UInt64 = 1,
    to peer: ReplicaID = follower,
    bytes: Int = 984,
    commit: UInt64 = 0
) throws -> GroupAppend {
    let entries = indexes.map { index in
        let payload = (0..<bytes).map { UInt8(truncatingIfNeeded: group * 31 + index + UInt64($0)) }
        return RaftEntry(
            index: LogIndex(index),
            term: Term(4),
            payload: RaftPayload(copying: payload)
        )
    }
    let append = Message.Append(
        previousIndex: LogIndex(indexes.lowerBound - 1),
        previousTerm: Term(4),
        entries: entries,
        commit: LogIndex(commit)
    )
    let message = Message(from: leader, to: peer, term: Term(4), body: .append(append))
    return try unwrap(GroupAppend(GroupMessage(group: group, message: message)))
}

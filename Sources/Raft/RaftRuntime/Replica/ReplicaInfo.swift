public import Raft

extension PartitionReplica {
    /// A replica's Raft state at one moment.
    public struct Info: Sendable, Equatable {
        public let role: RaftRole
        public let term: Term
        public let commit: LogIndex
        public let applied: LogIndex
        public let firstIndex: LogIndex
        public let lastIndex: LogIndex
        public let leader: ReplicaID?
        public let membership: Membership
        public let isQuiescent: Bool

        public var isLeader: Bool { role == .leader }

        init(of node: borrowing RaftNode) {
            role = node.role
            term = node.term
            commit = node.commit
            applied = node.applied
            firstIndex = node.firstIndex
            lastIndex = node.lastIndex
            leader = node.leader
            membership = node.membership
            isQuiescent = node.isQuiescent
        }
    }
}

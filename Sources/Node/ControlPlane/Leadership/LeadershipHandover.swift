import Admin
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// The state of one leadership transfer, which the partition's leader advances step by step.
///
/// A target that keeps up is asked again if it did not take over: the request may have been lost,
/// or its node slow.
struct LeadershipHandover {
    /// Raft aborts a transfer after an election timeout, whatever the cause, so it is retried.
    private static let mostAttempts = 4
    /// The pause between attempts, in which proposals are accepted.
    private static let pause = Nanoseconds.milliseconds(100)

    private let partition: Partition
    private let target: ReplicaID
    private let deadline: MonotonicTime
    /// The term in which the transfer began.
    private let term: Term
    private var attempts = 0
    /// When the last attempt was first seen to be aborted.
    private var gaveUp: MonotonicTime?

    init(of partition: Partition, to target: ReplicaID, by deadline: MonotonicTime) {
        self.partition = partition
        self.target = target
        self.deadline = deadline
        term = partition.replica.info.term
    }

    private var replica: PartitionReplica { partition.replica }

    /// The result, if it is known before any attempt.
    var refusal: LeadershipTransfer? {
        if target == replica.manager.replicaID { return .alreadyLeader }
        let status = replica.status
        guard status.membership.voters.contains(target) else {
            return .notAReplica(
                replicas: status.membership.voters.map(\.node.rawValue)
            )
        }
        if let other = status.transferee, other != target { return .busy }
        let peer = status.peers.first { $0.id == target }
        if peer?.isSentSnapshot ?? false { return .targetUnavailable(reason: doubts(status)) }
        return nil
    }

    /// Begins an attempt if one is due; returns the final result once it is known.
    mutating func step(at now: MonotonicTime) -> LeadershipTransfer? {
        let info = replica.info
        if info.leader == target { return .transferred }
        if let leader = info.leader, info.term > term, !info.isLeader {
            return .failed(reason: "node \(leader.node) was elected instead")
        }
        if partition.hasFailed { return .failed(reason: "the partition's log failed") }
        if now >= deadline { return .timedOut }
        guard info.isLeader else { return nil }
        let status = replica.status
        guard status.transferee == nil else { return nil }
        let gaveUp = gaveUp ?? now
        self.gaveUp = gaveUp
        switch next(after: now - gaveUp, status) {
        case .wait: return nil
        case .giveUp: return .targetUnavailable(reason: doubts(status))
        case .begin: return begin()
        }
    }

    private mutating func begin() -> LeadershipTransfer? {
        do {
            try replica.transferLeadership(to: target)
        } catch {
            return LeadershipTransfer(refusedWith: error)
        }
        attempts += 1
        gaveUp = nil
        return nil
    }

    private enum NextStep {
        case begin
        case wait
        case giveUp
    }

    /// Decides the next step, `nanoseconds` after an attempt was aborted.
    ///
    /// Raft resets the followers' activity after every election timeout, and knows it again a
    /// heartbeat later.
    private func next(after nanoseconds: Nanoseconds, _ status: RaftStatus) -> NextStep {
        if attempts == 0 { return .begin }
        guard attempts < Self.mostAttempts, replica.manager.peers.isLinked(target) else {
            return .giveUp
        }
        if status.followersThatKeepUp.contains(where: { $0.id == target }) {
            return nanoseconds < Self.pause ? .wait : .begin
        }
        let raft = replica.manager.config
        let timeout = Nanoseconds.milliseconds(Int64(raft.electionTicks * raft.tickMilliseconds))
        return nanoseconds < timeout ? .wait : .giveUp
    }

    private func doubts(_ status: RaftStatus) -> String {
        let node = "node \(target.node)"
        let found = status.peers.first { $0.id == target }
        if found?.isSentSnapshot ?? false {
            return "\(node) is too far behind: it is sent a snapshot"
        }
        guard let peer = found, replica.manager.peers.isLinked(target) else {
            return "\(node) is unreachable"
        }
        let lacks = peer.match.distance(to: status.lastIndex)
        if lacks > 0 { return "\(node) is too far behind: it lacks \(lacks) entries" }
        return "\(node) has everything, but does not take over"
    }
}

extension LeadershipTransfer {
    fileprivate init(refusedWith error: RaftError) {
        self =
            switch error {
            case .notLeader, .stopped, .unknownGroup: .leaderless
            case .overloaded, .changePending: .busy
            default: .failed(reason: "the leader refused: \(error)")
            }
    }
}

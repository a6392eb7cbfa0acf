import Platform
import Raft
import RaftRuntime

/// The in-sync voters of the groups that one loop leads, as ``LeaderDuties`` computes them.
package final class InSyncTable: @unchecked Sendable {
    // Unchecked: confined to the loop of its shard.
    private let loop: EventLoop
    private var groups: [UInt64: (term: Term, voters: [ReplicaID])] = [:]

    init(loop: EventLoop) { self.loop = loop }

    package func set(_ group: UInt64, _ voters: [ReplicaID], in term: Term) {
        loop.preconditionInEventLoop()
        groups[group] = (term, voters)
    }

    package func remove(_ group: UInt64) {
        loop.preconditionInEventLoop()
        groups[group] = nil
    }

    /// The group's in-sync voters; `nil` until they have been computed in this term.
    package func voters(of group: UInt64, in term: Term) -> [ReplicaID]? {
        guard let known = groups[group], known.term == term else { return nil }
        return known.voters
    }
}

extension PartitionReplica {
    /// How many voters must have a batch for `min.insync.replicas` of `wanted`.
    ///
    /// It is 0 if the committing majority is enough, and never more than the number of voters.
    func votersBeyondMajority(_ wanted: Int) -> Int {
        let voters = info.membership.voters.count
        let count = min(wanted, voters)
        return count > voters / 2 + 1 ? count : 0
    }

    /// The last index that is durable on `count` voters; in a joint configuration, on that many of
    /// both the old and the new voters.
    func index(heldBy count: Int) -> LogIndex {
        let status = status
        let held = { (voters: [ReplicaID]) in
            let matches = status.peers.filter { voters.contains($0.id) }.map(\.match).sorted(by: >)
            let position = min(count, voters.count) - 1
            return matches.indices.contains(position) ? matches[position] : .zero
        }
        let membership = status.membership
        guard membership.isJoint else { return held(membership.voters) }
        return min(held(membership.voters), held(membership.outgoingVoters))
    }

    /// The number of voters that are connected and in sync, including this one.
    func votersInSync(_ table: InSyncTable) -> Int {
        let info = info
        let known = table.voters(of: group, in: info.term)
        let peers = manager.peers
        let own = manager.replicaID
        return info.membership.voters.count { voter in
            voter == own || (peers.isLinked(voter) && known?.contains(voter) ?? true)
        }
    }
}

import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import Raft
import RaftRuntime
import Synchronization

/// Enforces the ``ThrottlePlan`` of this node, with a token bucket per rate.
final class ReassignmentThrottle: LearnerThrottle {
    /// Bytes that may be sent; negative after a message that was larger.
    ///
    /// The debt is kept in bytes, so a new rate applies to it at once.
    private struct Bucket {
        private static let burstTicks = 4.0
        private static let minMessageBytes = 1024.0

        var balance = 0.0
        var refilledAt: MonotonicTime?

        /// One tick's worth of bytes, or 0 while nothing may be sent.
        mutating func allowance(rate: Int64, tickSeconds: Double, now: MonotonicTime) -> Int {
            let perTick = Double(rate) * tickSeconds
            let elapsed = max(0, now - (refilledAt ?? now))
            balance = min(
                balance + Double(rate) * Double(elapsed) / 1e9,
                Self.burstTicks * perTick
            )
            refilledAt = max(now, refilledAt ?? now)
            guard balance > 0 else { return 0 }
            return Int(min(max(perTick, Self.minMessageBytes), Double(Int32.max)))
        }
    }

    private struct State {
        var plan = ThrottlePlan()
        var leader = Bucket()
        var followers: [NodeID: Bucket] = [:]
    }

    let snapshotSlots: SnapshotLimits
    private let nodeID: NodeID
    private let tickSeconds: Double
    private let published: PublishedImage
    private let state = Mutex(State())
    /// The Raft groups that have incoming replicas.
    private let moving = Mutex(Set<UInt64>())

    init(nodeID: NodeID, config: RaftConfig, published: PublishedImage) {
        self.nodeID = nodeID
        self.published = published
        snapshotSlots = SnapshotLimits(config)
        tickSeconds = Double(config.tickMilliseconds) / 1000
    }

    /// Plans anew from the current metadata, in which the given groups have changed.
    func update(changed groups: [UInt64]) {
        moving.withLock { moving in
            let image = published.current
            for group in groups {
                if image.partition(ofGroup: group)?.assignment.incoming.isEmpty == false {
                    moving.insert(group)
                } else {
                    moving.remove(group)
                }
            }
            let plan = ThrottlePlan(moving: moving, on: nodeID, in: image)
            state.withLock { state in
                state.plan = plan
                if plan.leaderRate == nil { state.leader = Bucket() }
                state.followers = state.followers.filter { plan.followerRates[$0.key] != nil }
            }
        }
    }

    func applies(to group: UInt64) -> Bool { state.withLock { $0.plan.partitions[group] != nil } }

    func allowance(for learner: ReplicaID, of group: UInt64, now: Int64) -> Int? {
        let now = MonotonicTime(now)
        return state.withLock { state -> Int? in
            guard let limits = state.plan.partitions[group] else { return nil }
            var allowance: Int?
            if limits.isLeaderThrottled, let rate = state.plan.leaderRate {
                allowance = state.leader.allowance(rate: rate, tickSeconds: tickSeconds, now: now)
            }
            let node = learner.node
            if limits.followers.contains(node), let rate = state.plan.followerRates[node] {
                let own = state.followers[node, default: Bucket()]
                    .allowance(rate: rate, tickSeconds: tickSeconds, now: now)
                allowance = min(own, allowance ?? own)
            }
            return allowance
        }
    }

    func charge(_ bytes: Int, for learner: ReplicaID, of group: UInt64) {
        state.withLock { state in
            guard let limits = state.plan.partitions[group] else { return }
            if limits.isLeaderThrottled { state.leader.balance -= Double(bytes) }
            if limits.followers.contains(learner.node) {
                state.followers[learner.node]?.balance -= Double(bytes)
            }
        }
    }
}

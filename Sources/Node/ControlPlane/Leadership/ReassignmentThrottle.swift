import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import Raft
import RaftRuntime
import Synchronization

/// Enforces the ``ThrottlePlan``s of this node, with a token bucket per rate.
///
/// The operators' moves and the balancer's share neither rates nor snapshot slots, so that a paused
/// move stops no healing.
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
                balance + Double(rate) * Double(elapsed.rawValue) / 1e9,
                Self.burstTicks * perTick
            )
            refilledAt = max(now, refilledAt ?? now)
            guard balance > 0 else { return 0 }
            return Int(min(max(perTick, Self.minMessageBytes), Double(Int32.max)))
        }
    }

    /// A plan, with the buckets and the slots of its moves.
    private struct Pool {
        let snapshotSlots: SnapshotLimits
        private(set) var plan = ThrottlePlan()
        var leader = Bucket()
        var followers: [NodeID: Bucket] = [:]

        init(_ config: RaftConfig) { snapshotSlots = SnapshotLimits(config) }

        mutating func follow(_ plan: ThrottlePlan) {
            self.plan = plan
            if plan.leaderRate == nil { leader = Bucket() }
            followers = followers.filter { plan.followerRates[$0.key] != nil }
        }
    }

    private struct Pools {
        var ofOperators: Pool
        var ofBalancer: Pool

        subscript(group: UInt64) -> Pool {
            get { isOfBalancer(group) ? ofBalancer : ofOperators }
            _modify { if isOfBalancer(group) { yield &ofBalancer } else { yield &ofOperators } }
        }

        private func isOfBalancer(_ group: UInt64) -> Bool {
            ofBalancer.plan.partitions[group] != nil
        }
    }

    private let nodeID: NodeID
    private let tickSeconds: Double
    private let published: PublishedImage
    private let pools: Mutex<Pools>
    /// The Raft groups that have incoming replicas.
    private let moving = Mutex(Set<UInt64>())

    init(nodeID: NodeID, config: RaftConfig, published: PublishedImage) {
        self.nodeID = nodeID
        self.published = published
        pools = Mutex(Pools(ofOperators: Pool(config), ofBalancer: Pool(config)))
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
            let ofOperators = ThrottlePlan(moving: moving, on: nodeID, in: image)
            let ofBalancer = ThrottlePlan(withinBudget: moving, on: nodeID, in: image)
            pools.withLock { pools in
                pools.ofOperators.follow(ofOperators)
                pools.ofBalancer.follow(ofBalancer)
            }
        }
    }

    func snapshotSlots(of group: UInt64) -> SnapshotLimits {
        pools.withLock { $0[group].snapshotSlots }
    }

    func applies(to group: UInt64) -> Bool {
        pools.withLock { $0[group].plan.partitions[group] != nil }
    }

    func allowance(for learner: ReplicaID, of group: UInt64, now: Int64) -> Int? {
        pools.withLock { pools in
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .throttleStopsHealing,
                pools.ofOperators.plan.leaderRate == 0,
                !pools.ofOperators.plan.partitions.isEmpty
            {
                return 0
            }
            #endif
            return allowance(
                for: learner.node,
                of: group,
                in: &pools[group],
                now: MonotonicTime(now)
            )
        }
    }

    private func allowance(
        for node: NodeID,
        of group: UInt64,
        in pool: inout Pool,
        now: MonotonicTime
    ) -> Int? {
        guard let limits = pool.plan.partitions[group] else { return nil }
        var allowance: Int?
        if limits.isLeaderThrottled, let rate = pool.plan.leaderRate {
            allowance = pool.leader.allowance(rate: rate, tickSeconds: tickSeconds, now: now)
        }
        if limits.followers.contains(node), let rate = pool.plan.followerRates[node] {
            let own = pool.followers[node, default: Bucket()]
                .allowance(rate: rate, tickSeconds: tickSeconds, now: now)
            allowance = min(own, allowance ?? own)
        }
        return allowance
    }

    func charge(_ bytes: Int, for learner: ReplicaID, of group: UInt64) {
        pools.withLock { pools in
            guard let limits = pools[group].plan.partitions[group] else { return }
            if limits.isLeaderThrottled { pools[group].leader.balance -= Double(bytes) }
            if limits.followers.contains(learner.node) {
                pools[group].followers[learner.node]?.balance -= Double(bytes)
            }
        }
    }
}

import KafkaMessages

/// The computation of the `uniform` assignor, in which a member's load is its number of partitions.
///
/// Members keep what they have, and partitions without an owner go to their least loaded
/// subscriber. Then the most loaded members give partitions away until no subscriber of a partition
/// has two fewer than its owner. With equal subscriptions, loads end up at most one apart, and no
/// balanced assignment moves fewer partitions.
struct UniformAssignment {
    /// Bounds the work for long chains of overlapping subscriptions, which even out slowly.
    ///
    /// Equal or disjoint subscriptions need one round. The next assignment continues from here.
    private static let maxBalancingRounds = 32

    private struct Partition {
        /// An index into the group's topics.
        let topic: Int
        let index: Int
    }

    /// The topics that have the same subscribers, whose partitions are interchangeable.
    private struct Pool {
        let subscribers: [Int]
        var unowned: [Partition] = []
    }

    private var pools: [Pool] = []
    /// Each member's partitions per pool; lists are never empty, and moves take from their end.
    private var owned: [[Int: [Partition]]]
    private var loads: [Int]

    /// The assignments, in the order of the group's members.
    static func compute(for group: SubscriptionIndex) -> [PartitionSet] {
        var assignment = UniformAssignment(keepingCurrentOf: group)
        assignment.placeUnowned()
        for _ in 0..<maxBalancingRounds {
            guard assignment.balance() else { break }
        }
        let assigned = assignment.owned.reduce(0) { $1.values.reduce($0) { $0 + $1.count } }
        let total = group.topics.reduce(0) { $0 + $1.partitionCount }
        precondition(assigned == total, "\(assigned) of \(total) partitions are assigned")
        return assignment.owned.map { pools in
            var partitions: PartitionSet = [:]
            for partition in pools.values.joined() {
                let topic = group.topics[partition.topic].id
                partitions[topic, default: []].append(Int32(partition.index))
            }
            return partitions.mapValues { $0.sorted() }
        }
    }

    private init(keepingCurrentOf group: SubscriptionIndex) {
        owned = Array(repeating: [:], count: group.members.count)
        loads = Array(repeating: 0, count: group.members.count)
        var poolOfSubscribers: [[Int]: Int] = [:]
        for (number, topic) in group.topics.enumerated() {
            let pool = poolOfSubscribers[topic.subscribers] ?? pools.count
            if pool == pools.count {
                poolOfSubscribers[topic.subscribers] = pool
                pools.append(Pool(subscribers: topic.subscribers))
            }
            var isOwned = [Bool](repeating: false, count: topic.partitionCount)
            for member in topic.subscribers {
                for index in (group.members[member].current[topic.id] ?? []).lazy.map({ Int($0) })
                where isOwned.indices.contains(index) && !isOwned[index] {
                    isOwned[index] = true
                    give(Partition(topic: number, index: index), of: pool, to: member)
                }
            }
            for index in isOwned.indices where !isOwned[index] {
                pools[pool].unowned.append(Partition(topic: number, index: index))
            }
        }
        // In this order a member gives away some partitions of each topic, not one topic whole.
        owned = owned.map { pools in
            pools.mapValues { $0.sorted { ($0.index, $0.topic) < ($1.index, $1.topic) } }
        }
    }

    /// Pools with few subscribers go first, because they leave the least choice.
    private mutating func placeUnowned() {
        let order = pools.indices.sorted {
            (pools[$0].subscribers.count, $0) < (pools[$1].subscribers.count, $1)
        }
        for pool in order {
            var subscribers = MemberHeap(pools[pool].subscribers) { loads[$0] }
            for partition in pools[pool].unowned {
                guard let member = subscribers.first(key: { loads[$0] }) else { break }
                give(partition, of: pool, to: member)
            }
        }
    }

    /// One round of moves, from the most loaded member down; returns whether anything moved.
    ///
    /// A move can enable another that the heaps miss. Only a round without moves proves balance.
    private mutating func balance() -> Bool {
        var donors = MemberHeap(loads.indices) { -loads[$0] }
        var receivers = pools.map { pool in MemberHeap(pool.subscribers) { loads[$0] } }
        var hasMoved = false
        while let donor = donors.first(key: { -loads[$0] }) {
            var best: (load: Int, member: Int, pool: Int)?
            for pool in owned[donor].keys {
                guard let member = receivers[pool].first(key: { loads[$0] }) else { continue }
                let candidate = (loads[member], member, pool)
                if best.map({ candidate < $0 }) ?? true { best = candidate }
            }
            guard let best, best.load + 1 < loads[donor],
                let partition = owned[donor][best.pool]?.popLast()
            else {
                donors.removeFirst()
                continue
            }
            if owned[donor][best.pool]?.isEmpty == true { owned[donor][best.pool] = nil }
            loads[donor] -= 1
            give(partition, of: best.pool, to: best.member)
            hasMoved = true
        }
        return hasMoved
    }

    private mutating func give(_ partition: Partition, of pool: Int, to member: Int) {
        owned[member][pool, default: []].append(partition)
        loads[member] += 1
    }
}

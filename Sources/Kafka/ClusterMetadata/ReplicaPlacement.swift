import KafkaProtocol

/// Chooses the brokers of new partitions.
///
/// Replicas are balanced within the topic first, so that a newly added broker does not get all of a
/// new topic, and then over the cluster. They span as many racks as possible. The seed breaks ties
/// differently for every partition, so that many brokers share a failed broker's leaderships.
package struct ReplicaPlacement {
    private struct Candidate {
        let id: Int32
        let rack: String?
        let isUsable: Bool
        /// The broker's load in the whole cluster.
        var load: MetadataImage.BrokerLoad
        /// The broker's load in the topic.
        var share = MetadataImage.BrokerLoad()
    }

    private var candidates: [Candidate]
    private let seed: UInt64
    private let replicationFactor: Int

    /// Prepares to place partitions in addition to the topic's existing ones.
    ///
    /// `nodeID` is the only broker of a cluster in which none has registered yet.
    package init(
        of replicationFactor: Int,
        beside topic: PartitionList,
        in image: MetadataImage,
        nodeID: Int32,
        seed: UInt64
    ) throws(MetadataError) {
        self.seed = seed
        self.replicationFactor = replicationFactor
        candidates = image.brokers.filter { !$0.isDraining }.map { broker in
            Candidate(
                id: broker.id,
                rack: broker.rack,
                isUsable: broker.isUsable,
                load: image.loads[broker.id] ?? .init()
            )
        }
        if image.brokers.isEmpty {
            candidates = [Candidate(id: nodeID, rack: nil, isUsable: true, load: .init())]
        }
        guard replicationFactor >= 1, replicationFactor <= candidates.count else {
            throw .init(
                .invalidReplicationFactor,
                "replication factor \(replicationFactor), but"
                    + " \(candidates.count == 1 ? "there is one broker" : "there are \(candidates.count) brokers")"
                    + (image.brokers.contains(where: \.isDraining) ? " not draining" : "")
            )
        }
        // A group needs a majority to start; the brokers that are down join it later.
        let usable = candidates.count { $0.isUsable }
        guard usable > replicationFactor / 2 else {
            throw .init(
                .brokerNotAvailable,
                "\(usable) of \(candidates.count) brokers are up;"
                    + " replication factor \(replicationFactor) takes \(replicationFactor / 2 + 1)"
            )
        }
        for partition in topic {
            for (position, replica) in partition.replicas.enumerated() {
                guard let index = candidates.firstIndex(where: { $0.id == replica }) else {
                    continue
                }
                candidates[index].share.replicas += 1
                if position == 0 { candidates[index].share.preferred += 1 }
            }
        }
    }

    /// The replicas of one more partition, the preferred leader first.
    package mutating func next(index: Int32) -> [Int32] {
        var chosen: [Int] = []
        for _ in 0..<replicationFactor {
            guard let best = best(beside: chosen, index: index) else {
                preconditionFailure("\(replicationFactor) replicas on \(candidates.count) brokers")
            }
            chosen.append(best)
        }
        for (position, index) in chosen.enumerated() {
            candidates[index].share.replicas += 1
            candidates[index].load.replicas += 1
            if position > 0 { continue }
            candidates[index].share.preferred += 1
            candidates[index].load.preferred += 1
        }
        return chosen.map { candidates[$0].id }
    }

    private func best(beside chosen: [Int], index: Int32) -> Int? {
        var best: (position: Int, cost: Cost)?
        for position in candidates.indices where !chosen.contains(position) {
            let cost = cost(of: candidates[position], beside: chosen, index: index)
            if best.map({ cost < $0.cost }) ?? true { best = (position, cost) }
        }
        return best?.position
    }

    /// Compared lexicographically, field by field.
    private struct Cost: Comparable {
        let isOffline: Int
        let sameRack: Int
        let topic: Int
        let topicReplicas: Int
        let cluster: Int
        let clusterReplicas: Int
        let lot: UInt64

        static func < (left: Cost, right: Cost) -> Bool {
            if left.isOffline != right.isOffline { return left.isOffline < right.isOffline }
            if left.sameRack != right.sameRack { return left.sameRack < right.sameRack }
            if left.topic != right.topic { return left.topic < right.topic }
            if left.topicReplicas != right.topicReplicas {
                return left.topicReplicas < right.topicReplicas
            }
            if left.cluster != right.cluster { return left.cluster < right.cluster }
            if left.clusterReplicas != right.clusterReplicas {
                return left.clusterReplicas < right.clusterReplicas
            }
            return left.lot < right.lot
        }
    }

    private func cost(of candidate: Candidate, beside chosen: [Int], index: Int32) -> Cost {
        let leads = chosen.isEmpty
        return Cost(
            isOffline: candidate.isUsable ? 0 : 1,
            sameRack: candidate.rack.map { rack in chosen.count { candidates[$0].rack == rack } }
                ?? 0,
            topic: leads ? candidate.share.preferred : candidate.share.replicas,
            topicReplicas: leads ? candidate.share.replicas : 0,
            cluster: leads ? candidate.load.preferred : candidate.load.replicas,
            clusterReplicas: leads ? candidate.load.replicas : 0,
            lot: mixed(seed, UInt64(UInt32(bitPattern: index)), UInt64(candidate.id.magnitude))
        )
    }

    /// Hashes the three values with the finalizer of SplitMix64.
    private func mixed(_ seed: UInt64, _ index: UInt64, _ broker: UInt64) -> UInt64 {
        var bits = seed &+ index &* 0x9e37_79b9_7f4a_7c15 &+ broker &* 0xd1b5_4a32_d192_ed03
        bits = (bits ^ bits >> 30) &* 0xbf58_476d_1ce4_e5b9
        bits = (bits ^ bits >> 27) &* 0x94d0_49bb_1331_11eb
        return bits ^ bits >> 31
    }
}

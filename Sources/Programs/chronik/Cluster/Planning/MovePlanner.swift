import KafkaProtocol

/// Plans reassignments; the same layout always gives the same plan.
///
/// It has the priorities that `ReplicaPlacement` has for new partitions: racks first, then counts
/// per node and per topic. That type cannot be used here, since it only adds partitions to a
/// metadata image.
struct MovePlanner {
    /// Why a partition cannot leave the nodes that are decommissioned.
    enum Refusal: Error, Equatable {
        case tooFewNodes(TopicPartition, replicas: Int, remaining: Int)
        case noNodeAvailable(TopicPartition, unavailable: [Int32])
    }

    private let original: ReplicaLayout
    private var partitions: [ReplicaLayout.Partition]
    /// The nodes that may get replicas, in order.
    private let targets: [Int32]
    private let racks: [Int32: String]
    /// A number for each partition's topic.
    private let topics: [Int]

    private init(_ layout: ReplicaLayout, leaving: [Int32]) {
        original = layout
        partitions = layout.partitions
        targets = layout.nodes.filter { $0.state == .up && !leaving.contains($0.id) }.map(\.id)
            .sorted()
        racks = layout.nodes.reduce(into: [:]) { $0[$1.id] = $1.rack }
        var numbers: [String: Int] = [:]
        topics = layout.partitions.map {
            let number = numbers[$0.id.topic] ?? numbers.count
            numbers[$0.id.topic] = number
            return number
        }
    }

    /// Spreads replicas over the racks, then evens out replicas and preferred leaders.
    ///
    /// Nodes that are down or draining neither gain nor lose anything.
    static func rebalance(_ layout: ReplicaLayout) -> [PartitionMove] {
        var planner = MovePlanner(layout, leaving: [])
        planner.spreadOverRacks()
        planner.evenOutReplicas { _, _ in true }
        planner.evenOutLeaders { _ in true }
        return planner.moves
    }

    /// Moves every replica off the nodes, and no other replica.
    static func decommission(
        _ leaving: [Int32],
        in layout: ReplicaLayout
    ) throws(Refusal) -> [PartitionMove] {
        var planner = MovePlanner(layout, leaving: leaving)
        try planner.evacuate(leaving)
        planner.evenOutReplicas { !layout.partitions[$0].replicas.contains($1) }
        planner.evenOutLeaders { layout.partitions[$0].replicas.contains(where: leaving.contains) }
        return planner.moves
    }

    private var moves: [PartitionMove] {
        zip(original.partitions, partitions).filter { $0 != $1 }.map {
            PartitionMove(partition: $0.id, from: $0.replicas, to: $1.replicas)
        }
    }

    private func tally(_ holders: ([Int32]) -> some Sequence<Int32>) -> NodeLoads {
        var loads = NodeLoads(nodes: targets, topics: topics)
        for (index, partition) in partitions.enumerated() {
            for node in holders(partition.replicas) { loads.add(index, to: node) }
        }
        return loads
    }

    /// The number of the partition's other replicas in the rack of `node`.
    private func rackMates(of node: Int32, in partition: Int, without replaced: Int32) -> Int {
        guard let rack = racks[node] else { return 0 }
        return partitions[partition].replicas.count { $0 != replaced && racks[$0] == rack }
    }

    private func successor(of node: Int32, in partition: Int, _ loads: NodeLoads) -> Int32? {
        let cost = { (target: Int32) in
            (
                rackMates(of: target, in: partition, without: node),
                loads.share(of: partition, on: target), loads.count(on: target)
            )
        }
        return targets.filter { !partitions[partition].replicas.contains($0) }
            .min { cost($0) < cost($1) }
    }

    private mutating func replace(_ old: Int32, with new: Int32, in partition: Int) {
        partitions[partition].replicas = partitions[partition].replicas.map { $0 == old ? new : $0 }
    }

    private mutating func evacuate(_ leaving: [Int32]) throws(Refusal) {
        let remaining = original.nodes.map(\.id).filter { !leaving.contains($0) }
        if let widest = partitions.max(by: { $0.replicas.count < $1.replicas.count }),
            widest.replicas.count > remaining.count
        {
            throw .tooFewNodes(
                widest.id,
                replicas: widest.replicas.count,
                remaining: remaining.count
            )
        }
        var loads = tally { $0 }
        for (index, partition) in original.partitions.enumerated() {
            for node in partition.replicas where leaving.contains(node) {
                guard let new = successor(of: node, in: index, loads) else {
                    let unavailable = remaining.filter { !targets.contains($0) }
                    throw .noNodeAvailable(partition.id, unavailable: unavailable)
                }
                replace(node, with: new, in: index)
                loads.add(index, to: new)
            }
        }
    }

    private mutating func spreadOverRacks() {
        guard !racks.isEmpty else { return }
        var loads = tally { $0 }
        for index in partitions.indices {
            while let (old, new) = rackImprovement(of: index, loads) {
                replace(old, with: new, in: index)
                loads.move(index, from: old, to: new)
            }
        }
    }

    /// A replica that can go to a rack with fewer of the partition's replicas, and its successor.
    private func rackImprovement(of partition: Int, _ loads: NodeLoads) -> (Int32, Int32)? {
        let mates = { rackMates(of: $0, in: partition, without: $0) }
        let candidate = partitions[partition].replicas.filter(targets.contains)
            .max { (mates($0), loads.count(on: $0)) < (mates($1), loads.count(on: $1)) }
        guard let old = candidate, mates(old) > 0,
            let new = successor(of: old, in: partition, loads),
            rackMates(of: new, in: partition, without: old) < mates(old)
        else { return nil }
        return (old, new)
    }

    private mutating func evenOutReplicas(isMovable: (_ partition: Int, _ node: Int32) -> Bool) {
        var loads = tally { $0 }
        // No chains: they copy a replica per link, and two links could move the same partition.
        while let step = loads.nextSteps(
            chained: false,
            canMove: { partition, old, new in
                let replicas = partitions[partition].replicas
                return replicas.contains(old) && !replicas.contains(new)
                    && isMovable(partition, old)
                    && rackMates(of: new, in: partition, without: old)
                        <= rackMates(of: old, in: partition, without: old)
            }
        )?.first {
            replace(step.from, with: step.to, in: step.partition)
        }
    }

    private mutating func evenOutLeaders(isMovable: (_ partition: Int) -> Bool) {
        var loads = tally { $0.prefix(1) }
        while let steps = loads.nextSteps(
            chained: true,
            canMove: { partition, old, new in
                let replicas = partitions[partition].replicas
                return replicas.first == old && replicas.contains(new) && isMovable(partition)
            }
        ) {
            for step in steps {
                let replicas = partitions[step.partition].replicas
                partitions[step.partition].replicas = [step.to] + replicas.filter { $0 != step.to }
            }
        }
    }
}

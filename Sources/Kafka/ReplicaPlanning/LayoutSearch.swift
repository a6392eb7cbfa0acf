import Platform

/// Finds the exchanges and chains of moves that greedy steps miss when a few partitions are heavy.
///
/// It is a bounded random search by threshold accepting (Dueck and Scheuer, 1990): a step may make the
/// layout worse by less than a threshold, which falls to zero in each run. The seed is fixed.
struct LayoutSearch {
    static let maxPartitions = 128
    private static let stepsPerPartition = 100
    private static let maxSteps = 60_000
    private static let maxRuns = 40

    let bands: LoadBands
    let partitions: [Int]
    /// Whether it may move replicas, or only change preferred leaders.
    let copies: Bool

    /// The layout with the least excess that it finds.
    func improve(_ start: PlannedLayout) -> PlannedLayout {
        guard !partitions.isEmpty, start.targets.count > 1 else { return start }
        var random = SeededGenerator(seed: 0)
        let steps = Self.stepsPerPartition * partitions.count / (copies ? 1 : 4)
        let floor = leastExcess(of: start) + 1e-9
        var best = (layout: start, excess: excess(on: start.targets, in: start))
        for run in 0..<min(Self.maxRuns, 4 * partitions.count, Self.maxSteps / steps)
            / (copies ? 1 : 4)
        where best.excess > floor {
            // Later runs stray further from the start, and care less about the bytes that they copy.
            let threshold = min(0.05 * Double(1 << min(run, 4)), 0.6)
            let price = 0.1 / Double(1 + run * run)
            var layout = start
            for step in 0..<steps {
                let left = 1 - Double(step) / Double(steps)
                tryStep(
                    in: &layout,
                    threshold: threshold * left * left,
                    price: price * left,
                    &random
                )
            }
            let reached = excess(on: layout.targets, in: layout)
            if reached < best.excess { best = (layout, reached) }
        }
        return best.layout
    }

    private func excess(on nodes: [Int], in layout: PlannedLayout) -> Double {
        nodes.reduce(0) { $0 + bands.excess(of: layout.placement.loads[$1]) }
    }

    /// The excess that no plan avoids: that of partitions which alone overload a node.
    private func leastExcess(of layout: PlannedLayout) -> Double {
        let fixed = layout.targets.reduce(0) {
            $0 + bands.bytes.excess(of: layout.placement.loads[$1])
        }
        return partitions.reduce(copies ? 0 : fixed) { sum, index in
            let partition = layout.partitions[index]
            let load = ReplicaPlacement.Load(bytes: partition.bytes, traffic: partition.traffic)
            let replicas = Double(copies ? partition.replicas.count : 0)
            return sum + bands.traffic.excess(of: load) + replicas * bands.bytes.excess(of: load)
        }
    }

    /// Passes a partition from one node to another, and half of the time another partition back.
    private func tryStep(
        in layout: inout PlannedLayout,
        threshold: Double,
        price: Double,
        _ random: inout SeededGenerator
    ) {
        let first = partitions[random.below(partitions.count)]
        let second = partitions[random.below(partitions.count)]
        let (ofFirst, ofSecond) = (layout.replicas[first], layout.replicas[second])
        let isExchange = first != second && random.chance(1, in: 2)
        let receivers = isExchange ? ofSecond : copies ? layout.targets : ofFirst
        let new = receivers[random.below(receivers.count)]
        let old = ofFirst[ofFirst.contains(new) ? 0 : random.below(ofFirst.count)]
        guard old != new, layout.isUp(old), layout.isUp(new) else { return }
        let before = excess(on: [old, new], in: layout)
        guard var copied = pass(first, from: old, to: new, in: &layout) else { return }
        if isExchange { copied += pass(second, from: new, to: old, in: &layout) ?? 0 }
        let change = excess(on: [old, new], in: layout) - before + price * copied
        guard change >= threshold * Double(random.below(1_000)) / 1_000 else { return }
        layout.set(first, to: ofFirst)
        if isExchange { layout.set(second, to: ofSecond) }
    }

    /// Passes the leadership if `new` has a replica, and else the replica.
    ///
    /// Returns the weight that this adds to the plan's copies; `nil` if it is not allowed.
    private func pass(
        _ partition: Int,
        from old: Int,
        to new: Int,
        in layout: inout PlannedLayout
    ) -> Double? {
        if layout.replicas[partition].contains(new) {
            guard layout.replicas[partition][0] == old, layout.mayLead(partition, on: new) else {
                return nil
            }
            layout.prefer(new, in: partition)
            return 0
        }
        guard copies, layout.mayMove(partition, from: old, to: new) else { return nil }
        layout.replace(old, with: new, in: partition)
        let original = layout.original[partition]
        let count: Double = (original.contains(old) ? 1 : 0) - (original.contains(new) ? 1 : 0)
        return count * bands.bytes.weight(of: layout.partitions[partition])
    }
}

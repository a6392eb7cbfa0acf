import NodeCore
import Platform

/// When each node of a run writes batches straight to its segments.
///
/// The thresholds are near the sizes of the clients' batches, 80 bytes to a few KiB, so a partition
/// changes between the two ways of writing all the time.
struct DirectWritePlan {
    /// Per node; a cluster with more nodes repeats them.
    private var limits: [DirectWriteLimits] = [.never]

    /// No node writes directly.
    init() {}

    /// Draws from a generator of its own, so that the rest of a seed's world does not depend on it.
    init(_ plan: ClusterPlan) {
        var seeded = ClusterGenerator(seed: plan.seed ^ 0xD1EC_7000_0000_0000)
        var generator = seeded.fork()
        let isRequired = plan.faults?.contains(.interruptedWrites) == true
        guard isRequired || !generator.chance(1, in: 6) else { return }
        limits = (0..<3).map { _ in Self.drawLimits(&generator) }
        if generator.chance(1, in: 2) {
            limits.removeLast(2)
        } else if !isRequired, generator.chance(1, in: 3) {
            limits[generator.below(3)] = .never
        }
    }

    func limits(of node: Int32) -> DirectWriteLimits { limits[Int(node) % limits.count] }

    private static func drawLimits(_ generator: inout ClusterGenerator) -> DirectWriteLimits {
        // The least is below the 78 bytes of a transaction's marker.
        let leastEntryBytes = [1, 100, 140][generator.below(3)]
        let floor = [1, 1, 200, 400][generator.below(4)]
        var limits = DirectWriteLimits.fixed(threshold: floor, leastEntryBytes: leastEntryBytes)
        if generator.chance(1, in: 4) {
            // The threshold rises while more than one partition of a loop writes directly.
            limits.threshold = floor...1_000
            limits.fewPartitions = 1
            limits.prefersWALWhileIdle = floor > 1
        }
        if generator.chance(2, in: 3) {
            // A slow disk begins rounds, and with the shortest backlog any disk does.
            limits.rounds.backlogNanoseconds = .milliseconds([0, 0, 3][generator.below(3)])
            limits.rounds.backlogBytes = 0
            limits.rounds.leastPartitionBytes = [1, 1, 200][generator.below(3)]
            limits.rounds.bytes = [1 << 10, 16 << 20][generator.below(2)]
            // Only rounds of large writes overlap.
            limits.rounds.largePartitionBytes = [1, 300, 1_000, 64 << 10][generator.below(4)]
        }
        return limits
    }
}

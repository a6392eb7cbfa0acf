import KafkaProtocol
import LogStorage
import Platform
import Simulator

/// How each node of a run writes its segments, and whether retention gives files back all the time.
struct SegmentWritePlan {
    /// With these a topic rolls, flushes and drops segments several times a second.
    static let churnConfigs: [(name: String, value: String)] = [
        ("segment.bytes", "16384"), ("segment.ms", "400"), ("retention.bytes", "4000"),
    ]

    private static let diskFaults: ClusterFaults = [
        .interruptedWrites, .tornFlushes, .segmentDamage, .checkpointDamage,
    ]

    /// Whether the plain topics have the ``churnConfigs``.
    private(set) var churns = false
    /// Per node; a cluster with more nodes repeats them.
    private var settings = [SegmentWriteSettings()]

    init() {}

    /// Draws from a generator of its own, so that the rest of a seed's world does not depend on it.
    init(_ plan: ClusterPlan) {
        var seeded = ClusterGenerator(seed: plan.seed ^ 0x5E67_0000_0000_0000)
        var generator = seeded.fork()
        let mayChurn = !plan.isLong && plan.faults?.isDisjoint(with: Self.diskFaults) != true
        churns = generator.chance(1, in: 3) && mayChurn
        let modes: [SegmentWriteMode?] =
            churns ? [nil, .reuse, .reuse] : [nil, .unbuffered, .buffered, .buffered, .reuse]
        settings = (0..<3).map { _ in
            var drawn = SegmentWriteSettings(mode: modes[generator.below(modes.count)])
            drawn.trialWrites = 1 + generator.below(4)
            drawn.stepBytes = 2_048
            drawn.mostSpareBytes = [32 << 10, 1 << 20][generator.below(2)]
            drawn.spareLifetime = .seconds([2, 4, 600][generator.below(3)])
            return drawn
        }
    }

    func settings(of node: Int32) -> SegmentWriteSettings { settings[Int(node) % settings.count] }
}

extension SimulatedNode {
    /// Where a partition begins according to its checkpoint; 0 without one.
    func storedLogStart(of partition: TopicPartition) -> Int64 {
        let path = "/data/topics/\(partition.topic)-\(partition.partition)"
        let directory = PartitionDirectory(path: path, files: disk.copy(of: path + "/"))
        return (try? Checkpoint.read(from: directory))?.logStartOffset.rawValue ?? 0
    }
}

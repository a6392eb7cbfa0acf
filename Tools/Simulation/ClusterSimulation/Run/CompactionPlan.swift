import KafkaHistory
import Platform

/// The settings of a compacted topic, drawn so that a run of seconds sees many cleanings.
struct CompactionPlan {
    typealias Config = (name: String, value: String)

    let policy: Config
    /// Whether the topic is created with `delete`, and gets its policy while it is written.
    let beginsLate: Bool
    /// How many keys all producers share.
    let sharedKeys: Int
    /// All settings except the policy.
    let configs: [Config]
    private let minLag: Int64
    private let deleteRetention: Int64

    init(_ faults: ClusterFaults, _ generator: inout ClusterGenerator) {
        policy = ("cleanup.policy", generator.chance(1, in: 3) ? "compact,delete" : "compact")
        // The initial feature level refuses the policy.
        beginsLate = faults.contains(.upgrades) || generator.chance(1, in: 8)
        sharedKeys = [3, 12, 40][generator.below(3)]
        minLag = [0, 0, 400][generator.below(3)]
        deleteRetention = [100, 1_000, 3_000][generator.below(3)]
        configs = [
            ("min.compaction.lag.ms", "\(minLag)"),
            ("max.compaction.lag.ms", "\([500, 2_000, 8_000][generator.below(3)])"),
            ("delete.retention.ms", "\(deleteRetention)"),
            ("min.cleanable.dirty.ratio", generator.chance(1, in: 2) ? "0.01" : "0.5"),
            ("segment.ms", "\([300, 1_000, 600_000][generator.below(3)])"),
        ]
    }

    /// The delays that the nodes guarantee while their clocks are right.
    ///
    /// The nodes may use a tenth of `delete.retention.ms`: for that long a replica serves without
    /// asking its leader.
    var delays: HistoryEvent.CompactionDelays {
        HistoryEvent.CompactionDelays(minLag: minLag, deleteRetention: deleteRetention * 9 / 10)
    }
}

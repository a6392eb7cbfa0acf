import KafkaProtocol
import Platform

/// The transactional workload of a run.
struct TransactionPlan: Sendable, Equatable {
    enum Version: CaseIterable {
        /// The client adds partitions itself, and an epoch lasts for many transactions.
        case v1
        /// KIP-890: writes add their partitions, and each transaction has an epoch of its own.
        case v2
    }

    /// One transactional id, and how its producers behave.
    struct Application: Sendable, Equatable {
        var version: Version
        /// Whether it reads an input partition and commits its offsets in its transactions.
        var consumes: Bool
        /// That partition; `nil` to draw one.
        var input: TopicPartition?
        var timeoutMilliseconds: Int32 = 1_000
        /// How long it waits for a response, in nanoseconds.
        var requestTimeout = Int64.seconds(1)
        /// The longest pause between two transactions, in nanoseconds.
        var pace = Int64.milliseconds(100)
    }

    static let plainTopic = "txn"
    static let compactedTopic = "txn-compacted"

    var applications: [Application]
    var hasCompactedTopic = true
    /// What consumers ask for per fetch.
    var maxFetchBytes: Int32 = 1

    /// `nil` for a run without transactions.
    static func draw(_ generator: inout ClusterGenerator, isLong: Bool) -> TransactionPlan? {
        guard generator.chance(1, in: 2) else { return nil }
        let paces: [Int64] = isLong ? [200, 600, 2_000] : [60, 200, 500]
        let applications = Version.allCases.map { version in
            Application(
                version: version,
                consumes: generator.chance(2, in: 3),
                timeoutMilliseconds: [300, 1_000, 1_000, 4_000][generator.below(4)],
                requestTimeout: .milliseconds([300, 1_000, 3_000][generator.below(3)]),
                pace: .milliseconds(paces[generator.below(paces.count)])
            )
        }
        return TransactionPlan(
            applications: applications,
            hasCompactedTopic: generator.chance(2, in: 3),
            maxFetchBytes: [1, 500, 1 << 20][generator.below(3)]
        )
    }

    func drawTopics(
        replicas: Int16,
        _ faults: ClusterFaults,
        _ generator: inout ClusterGenerator
    ) -> [WorkTopic] {
        var plain = WorkTopic(
            name: Self.plainTopic,
            partitions: hasCompactedTopic ? Int32(1 + generator.below(2)) : 2,
            replicas: replicas,
            keepsReplicas: true
        )
        plain.isTransactional = true
        guard hasCompactedTopic else { return [plain] }
        var compacted = WorkTopic(
            name: Self.compactedTopic,
            partitions: 1,
            replicas: replicas,
            keepsReplicas: true,
            compaction: CompactionPlan(faults, &generator)
        )
        compacted.isTransactional = true
        return [plain, compacted]
    }
}

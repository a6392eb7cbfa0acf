import KafkaProtocol
import KafkaWire
import NodeCore
import Platform
import Synchronization

/// The series of the share groups in the partitions that this node leads, as last sampled.
final class ShareMetrics: Sendable {
    struct Sample {
        let labels: [String]
        let summary: SharePartitionSummary
        let ready: Int64?

        init(
            _ group: String,
            _ partition: TopicPartition,
            _ summary: SharePartitionSummary,
            ready: Int64?
        ) {
            labels = [GroupLabel.text(of: group), partition.topic, "\(partition.partition)"]
            self.summary = summary
            self.ready = ready
        }
    }

    /// The limit drops the groups without workers first.
    struct Samples {
        var inUse: [Sample] = []
        var unused: [Sample] = []
    }

    private typealias Family = (
        name: String, kind: MetricsRegistry.Kind, help: String,
        value: @Sendable (Sample) -> Int64?
    )

    private static let families: [Family] = [
        ("backlog_records", .gauge, "Offsets that the group has not settled.", { $0.summary.lag }),
        ("ready_records", .gauge, "Records that members hold or could get now.", { $0.ready }),
        ("in_flight_records", .gauge, "Records that members have locked.", { $0.summary.inFlight }),
        (
            "waiting_records", .gauge,
            "Records that wait for their due time, a back-off or their key.", { $0.summary.waiting }
        ),
        (
            "archiving_records", .gauge, "Records whose dead letters are owed.",
            { $0.summary.archiving }
        ),
        (
            "oldest_record_timestamp_seconds", .gauge,
            "The time of the batch with the oldest unsettled record.",
            { $0.summary.oldestTimestamp.map { $0 / 1_000 } }
        ),
        (
            "redeliveries_total", .counter, "Releases and expired locks.",
            { $0.summary.redeliveries }
        ),
        ("dead_letters_total", .counter, "Dead letters written.", { $0.summary.deadLetters }),
        (
            "discarded_records_total", .counter,
            "Rejected and exhausted records of a group without a dead-letter topic.",
            { $0.summary.discarded }
        ),
        (
            "expired_records_total", .counter,
            "Offsets that retention removed before they were settled.", { $0.summary.expired }
        ),
    ]

    /// Independent of the number of families, so that adding one takes no group's series away.
    private static let seriesPerSample = 9

    /// Pairs of a group and a partition; further ones have no series.
    let maxSamples: Int
    /// By event loop.
    private let samples = Mutex<[Int: Samples]>([:])

    init(in registry: MetricsRegistry, maxSeries: Int) {
        maxSamples = maxSeries / Self.seriesPerSample
        for family in Self.families {
            registry.collected(
                "chronik_share_group_" + family.name,
                family.help,
                kind: family.kind,
                labels: ["group", "topic", "partition"]
            ) { [weak self] in
                (self?.all ?? []).compactMap { sample in
                    family.value(sample).map { .init(sample.labels, Double($0)) }
                }
            }
        }
    }

    func set(_ new: Samples, of loop: Int) { samples.withLock { $0[loop] = new } }

    private var all: [Sample] {
        let byLoop = samples.withLock { $0 }.sorted { $0.key < $1.key }
        let ranked = byLoop.flatMap(\.value.inUse) + byLoop.flatMap(\.value.unused)
        // A topic that was created again may be in the samples of two loops.
        return Array(ranked.distinct(by: \.labels).prefix(maxSamples))
    }
}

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

        init(_ group: String, _ partition: TopicPartition, _ summary: SharePartitionSummary) {
            labels = [GroupLabel.text(of: group), partition.topic, "\(partition.partition)"]
            self.summary = summary
        }
    }

    private typealias Family = (
        name: String, kind: MetricsRegistry.Kind, help: String,
        value: @Sendable (SharePartitionSummary) -> Int64?
    )

    private static let families: [Family] = [
        ("backlog_records", .gauge, "Offsets that the group has not settled.", { $0.lag }),
        ("in_flight_records", .gauge, "Records that members have locked.", { $0.inFlight }),
        ("waiting_records", .gauge, "Records that wait for a delay or back-off.", { $0.waiting }),
        ("archiving_records", .gauge, "Records whose dead letters are owed.", { $0.archiving }),
        (
            "oldest_record_timestamp_seconds", .gauge,
            "The time of the batch with the oldest unsettled record.",
            { $0.oldestTimestamp.map { $0 / 1_000 } }
        ),
        ("redeliveries_total", .counter, "Releases and expired locks.", { $0.redeliveries }),
        ("dead_letters_total", .counter, "Dead letters written.", { $0.deadLetters }),
        (
            "discarded_records_total", .counter,
            "Rejected and exhausted records of a group without a dead-letter topic.",
            { $0.discarded }
        ),
        (
            "expired_records_total", .counter,
            "Offsets that retention removed before they were settled.", { $0.expired }
        ),
    ]

    /// Pairs of a group and a partition; further ones have no series.
    let maxSamples: Int
    /// By event loop.
    private let samples = Mutex<[Int: [Sample]]>([:])

    init(in registry: MetricsRegistry, maxSeries: Int) {
        maxSamples = maxSeries / Self.families.count
        for family in Self.families {
            registry.collected(
                "chronik_share_group_" + family.name,
                family.help,
                kind: family.kind,
                labels: ["group", "topic", "partition"]
            ) { [weak self] in
                (self?.all ?? []).compactMap { sample in
                    family.value(sample.summary).map { .init(sample.labels, Double($0)) }
                }
            }
        }
    }

    func set(_ new: [Sample], of loop: Int) { samples.withLock { $0[loop] = new } }

    private var all: [Sample] {
        let byLoop = samples.withLock { $0 }.sorted { $0.key < $1.key }
        // A topic that was created again may be in the samples of two loops.
        return Array(byLoop.flatMap(\.value).distinct(by: \.labels).prefix(maxSamples))
    }
}

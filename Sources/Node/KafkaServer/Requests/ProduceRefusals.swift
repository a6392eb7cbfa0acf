import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Synchronization

/// Counts the batches that producers got an error for, by topic and code; routine codes are left out.
///
/// Clients choose the names, so only topics that exist get a series. The other batches, and those
/// beyond ``maxSeries``, are counted under the empty name.
final class ProduceRefusals: Sendable {
    private struct Key: Hashable {
        var topic: String
        let code: ErrorCode
    }

    private struct Table {
        var series: [Key: (count: Int64, lastUse: Int64)] = [:]
        var uses: Int64 = 0
    }

    private static let maxSeries = 1_000

    private let published: PublishedImage
    private let table = Mutex(Table())

    init(in registry: MetricsRegistry, published: PublishedImage) {
        self.published = published
        registry.collected(
            "chronik_topic_refused_batches_total",
            "Produced batches that got an error other than a redirect or another routine one.",
            kind: .counter,
            labels: ["topic", "error"]
        ) { [self] in scrape() }
    }

    func count(_ topics: [ProduceResponse.TopicProduceResponse]) {
        for topic in topics {
            let codes = topic.partitionResponses.compactMap { ErrorCode(rawValue: $0.errorCode) }
                .filter { ErrorClass($0, in: .produce) != .routine }
            guard !codes.isEmpty else { continue }
            let key: ConnectionCache.TopicKey =
                topic.topicId == .zero ? .name(topic.name) : .id(topic.topicId)
            let name = key.topic(in: published)?.name ?? ""
            for code in codes { count(Key(topic: name, code: code)) }
        }
    }

    private func count(_ key: Key) {
        table.withLock { table in
            var key = key
            if table.series.count >= Self.maxSeries, table.series[key] == nil { key.topic = "" }
            table.uses += 1
            table.series[key] = ((table.series[key]?.count ?? 0) + 1, table.uses)
        }
    }

    /// Drops deleted topics, and the least recent tenth of a full table, so that old refusals do
    /// not hide new ones.
    private func scrape() -> [MetricsRegistry.Sample] {
        let image = published.current
        let series = table.withLock { table in
            let all = table.series.filter {
                $0.key.topic.isEmpty || image.topic($0.key.topic) != nil
            }
            table.series = all
            if all.count >= Self.maxSeries {
                let oldestKept = all.values.map(\.lastUse).sorted()[Self.maxSeries / 10]
                table.series = all.filter { $0.value.lastUse >= oldestKept }
            }
            return all
        }
        return series.map { MetricsRegistry.Sample([$0.topic, $0.code.name], Double($1.count)) }
            .sorted { $0.labels.lexicographicallyPrecedes($1.labels) }
    }
}

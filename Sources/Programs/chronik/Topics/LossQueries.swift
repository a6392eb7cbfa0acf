import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Counts the records that a plan would delete; a failed lookup never fails the command.
struct LossQueries {
    /// Retention is often shortened during an outage, so a plan must not wait long for a leader.
    private static let retryTimeout = Nanoseconds.seconds(2)

    typealias Loss = (records: RecordLoss, differences: [Difference])

    let client: BatchClient

    func ofDeleting(_ topics: [TopicInfo]) async -> Loss {
        let partitions = topics.flatMap(\.partitions)
        let bounds = await bounds(of: partitions, time: nil)
        let deleted = DeletedState(
            bounds.mapValues { $0.start..<max($0.start, $0.end) },
            deletingTopics: true
        )
        return (
            partitions.reduce(into: RecordLoss()) { $0.add(bounds[$1]) },
            await deleted.differences(client)
        )
    }

    /// The loss from new values of topic keys, set in one topic or, for `nil`, as defaults.
    ///
    /// - Returns: `nil` if no topic would lose a record that it keeps now.
    func ofSetting(_ values: [String: String], in name: String?) async throws -> Loss? {
        let topics = try await client.cluster.metadata(of: name.map { [$0] }).topics
            .compactMap(TopicInfo.init).filter { !$0.isInternal }
        if topics.isEmpty, let name { throw CommandError("topic \(name) cannot be described") }
        func key(_ key: String, _ topic: TopicInfo) -> ConfigValues.Key {
            .init(resource: .topic, name: topic.name, key: key)
        }
        let current = try await ConfigValues(client: client.cluster)
            .read(topics.flatMap { topic in RetentionChange.keys.map { key($0, topic) } })
        let changes = topics.compactMap { topic in
            let old = RetentionChange.keys.reduce(into: [String: String]()) {
                $0[$1] = current[key($1, topic)]?.text
            }
            let new = values.filter { name != nil || current[key($0.key, topic)]?.ownText == nil }
            return RetentionChange(from: old, applying: new).map { (topic: topic, change: $0) }
        }
        guard !changes.isEmpty else { return nil }
        let sized = changes.filter { $0.change.maxBytes != nil }.map(\.topic)
        let sizes = sized.isEmpty ? [:] : await TopicQueries(client: client).sizes(of: sized)
        let now = client.context.loop.clock.wallMilliseconds
        var loss = RecordLoss()
        var offsets: [TopicPartition: Range<Int64>] = [:]
        for (time, changes) in Dictionary(grouping: changes, by: { $0.change.cutoff(now: now) }) {
            let bounds = await bounds(of: changes.flatMap(\.topic.partitions), time: time)
            for (topic, change) in changes {
                for id in topic.partitions {
                    offsets[id] = change.count(bounds[id], bytes: sizes[id], in: &loss)
                }
            }
        }
        return (loss, await DeletedState(offsets).differences(client))
    }

    /// The bounds of the partitions whose leaders respond.
    private func bounds(
        of partitions: [TopicPartition],
        time: Int64?
    ) async -> [TopicPartition: OffsetBounds] {
        let timeout = min(client.cluster.settings.retryTimeout, Self.retryTimeout)
        let found = await OffsetBounds.find(partitions, time: time) { position, partitions in
            do throws(ClientError) {
                return try await OffsetLookup(position, in: client.cluster)
                    .results(of: partitions, retryTimeout: timeout)
            } catch {
                return partitions.reduce(into: OffsetLookup.Results()) { $0[$1] = .failure(error) }
            }
        }
        return found.compactMapValues { try? $0.get() }
    }
}

extension RecordLoss {
    /// The text that a plan appends to its summary.
    var text: String { sentences.map { " " + $0 }.joined() }
}

import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// Names the topics that a plan takes records from, and the groups that have not processed those.
struct DeletedState {
    /// Retention is often shortened during an outage, so a plan must not wait long for a group.
    private static let timeout = Nanoseconds.seconds(2)

    /// The offsets that would be deleted; no range is empty.
    private let offsets: [TopicPartition: Range<Int64>]
    /// A table is deleted with its topic, and outlasts any other deletion of records.
    private let deletesTopics: Bool

    init(_ offsets: [TopicPartition: Range<Int64>], deletingTopics: Bool = false) {
        deletesTopics = deletingTopics
        self.offsets = offsets.filter { !$0.value.isEmpty }
    }

    /// A failed lookup is named in the result, and never fails the command.
    func differences(_ client: BatchClient) async -> [Difference] {
        guard !offsets.isEmpty else { return [] }
        let topics = Dictionary(grouping: offsets, by: \.key.topic).sorted { $0.key < $1.key }
        let records = topics.map { topic, partitions in
            let detail = "\(topic) loses up to \(Self.count(partitions.map(\.value)))"
            return Difference(.records, topic, .loses, .decision, detail)
        }
        let tables = deletesTopics ? [] : await tables(of: topics.map(\.key), client)
        return records + tables + (await groups(client))
    }

    /// A caller without DescribeConfigs learns nothing of tables here.
    private func tables(of topics: [String], _ client: BatchClient) async -> [Difference] {
        guard client.context.target.isChronik else { return [] }
        let mode = TableSettings.modeKey.name
        let keys = topics.map { ConfigValues.Key(resource: .topic, name: $0, key: mode) }
        let values = try? await ConfigValues(client: client.cluster).read(keys)
        return keys.filter { TableSettings.exports(key: mode, value: values?[$0]?.text) }.map {
            let detail =
                "the table of \($0.name) keeps its rows, and records that are deleted before it has"
                + " read them are a gap"
            return Difference(.table, $0.name, .differs, .decision, detail)
        }
    }

    private func groups(_ client: BatchClient) async -> [Difference] {
        // A separate client, whose failures do not fail the command.
        let quiet = BatchClient(client.context, client.cluster)
        quiet.retryTimeout = min(client.cluster.settings.retryTimeout, Self.timeout)
        let responses = await client.cluster.concurrently(
            client.cluster.routes.brokers.keys.sorted()
        ) {
            [cluster = client.cluster] broker async throws(ClientError) in
            try await cluster.sendOnce(ListGroupsRequest(), to: .broker(broker))
        }
        let groups = responses.flatMap { (try? $0.get().groups) ?? [] }
        let shared = Set(groups.filter { $0.protocolType == "share" }.map(\.groupId))
        let ids = groups.map(\.groupId).distinct.sorted()
        let committed = try? await GroupQueries(client: quiet)
            .committed(ids.filter { !shared.contains($0) })
        let starts = try? await ShareGroupQueries(client: quiet).progress(of: shared.sorted())
        var isComplete = responses.allSatisfy { (try? $0.get().errorCode) == 0 }
        var found: [Difference] = []
        for id in ids {
            let positions =
                shared.contains(id)
                ? try? starts?[id]?.get().compactMapValues(\.start) : try? committed?[id]?.get()
            if positions == nil { isComplete = false }
            let unprocessed = (positions ?? [:]).compactMap { partition, position in
                offsets[partition]?.clamped(to: position..<Int64.max)
            }.filter { !$0.isEmpty }
            guard !unprocessed.isEmpty else { continue }
            let detail = "group \(id) would skip up to \(Self.count(unprocessed))"
            let kind: StateKind = shared.contains(id) ? .deliveryState : .positions
            found.append(Difference(kind, id, .skips, .decision, detail))
        }
        guard !isComplete else { return found }
        let detail = "some groups cannot be read, and may not have processed these records"
        return found + [Difference(.positions, Difference.wholeKind, .skips, .decision, detail)]
    }

    private static func count(_ ranges: [Range<Int64>]) -> String {
        let sum = ranges.reduce(0) { $0 + Double($1.upperBound) - Double($1.lowerBound) }
        return counted(Int64(exactly: sum.rounded()) ?? .max, "record")
    }
}

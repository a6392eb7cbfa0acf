import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// A topic as the cluster's metadata has it.
struct TopicInfo {
    let name: String
    let id: KafkaUUID
    let isInternal: Bool
    let replicaSets: [MetadataResponse.MetadataResponsePartition]

    var partitions: [TopicPartition] {
        replicaSets.map { TopicPartition(topic: name, partition: $0.partitionIndex) }
    }

    /// The sum over all partitions; `nil` unless each is known.
    func size(in sizes: [TopicPartition: Int64]) -> Int64? { partitions.map { sizes[$0] }.total }

    /// Refuses an internal topic, which a broker would let a client delete or truncate, losing
    /// offsets or transactions.
    func requireUserTopic() throws(CommandError) {
        guard isInternal else { return }
        throw CommandError(
            "topic \(name) holds the brokers' own state, and is not changed by this command",
            remedy: "use `chronik group` for offsets, and `chronik txn` for transactions"
        )
    }

    /// The partitions with these numbers, or all for `nil`.
    func partitions(numbered indexes: [Int32]?) throws(CommandError) -> [TopicPartition] {
        guard let indexes else { return partitions }
        if let missing = indexes.first(where: { $0 >= replicaSets.count }) {
            throw CommandError(
                "topic \(name) has no partition \(missing)",
                remedy: "its partitions are 0 to \(replicaSets.count - 1)"
            )
        }
        return indexes.distinct.map { TopicPartition(topic: name, partition: $0) }
    }
}

extension TopicInfo {
    /// `nil` for a topic with an error.
    init?(_ topic: MetadataResponse.MetadataResponseTopic) {
        guard topic.errorCode == 0, let name = topic.name else { return nil }
        self.init(
            name: name,
            id: topic.topicId,
            isInternal: topic.isInternal,
            replicaSets: topic.partitions.sorted { $0.partitionIndex < $1.partitionIndex }
        )
    }
}

extension [Int64?] {
    /// The sum; `nil` if a term is unknown or the sum overflows.
    var total: Int64? {
        reduce(0) { sum, term in
            guard let sum, let term else { return nil }
            let (total, overflow) = sum.addingReportingOverflow(term)
            return overflow ? nil : total
        }
    }
}

/// Reads the metadata, the sizes and the offsets of topics.
struct TopicQueries {
    /// How long a view waits for a leader: during an outage it should show what is left.
    private static let viewRetryTimeout = Nanoseconds.seconds(2)

    let client: BatchClient

    /// These topics, or all for `nil`, sorted; those with an error are reported.
    func topics(_ names: [String]?) async throws(ClientError) -> [TopicInfo] {
        let response = try await client.cluster.metadata(of: names?.distinct)
        return response.topics.compactMap { topic in
            guard let info = TopicInfo(topic) else {
                let subject = "topic \(topic.name ?? "\(topic.topicId)")"
                client.failures.add(ClientError.errorCode(topic.errorCode, subject))
                return nil
            }
            return info
        }.sorted { $0.name < $1.name }
    }

    func topic(_ name: String) async throws -> TopicInfo {
        let found = try await topics([name]).first { $0.name == name }
        try client.failures.check()
        guard let found else { throw ClientError.malformedResponse("Metadata without \(name)") }
        return found
    }

    /// The bytes of each partition's largest replica, of these topics or of all.
    ///
    /// Sizes need more rights than topics do, so missing ones are noted and are no failure.
    func sizes(of topics: [TopicInfo]?) async -> [TopicPartition: Int64] {
        var request = DescribeLogDirsRequest()
        request.topics = topics?.map { topic in
            var entry = DescribeLogDirsRequest.DescribableLogDirTopic()
            (entry.topic, entry.partitions) = (topic.name, topic.partitions.map(\.partition))
            return entry
        }
        var sizes: [TopicPartition: Int64] = [:]
        let responses = await client.askEveryBroker(request) { $0.errorCode }
        for response in responses {
            for topic in (try? response.get())?.results.flatMap(\.topics) ?? [] {
                for replica in topic.partitions {
                    let id = TopicPartition(topic: topic.name, partition: replica.partitionIndex)
                    sizes[id] = max(sizes[id] ?? 0, replica.partitionSize)
                }
            }
        }
        if let error = responses.compactMap(\.error).first {
            client.context.output.note(
                error.code?.isDenial == true
                    ? "note: sizes are left out; they need Describe on the cluster"
                    : "note: sizes lack the replicas of a broker: \(error)"
            )
        }
        return sizes
    }

    /// Offsets to show; the partitions that have none are reported.
    func offsets(
        _ position: OffsetLookup.Position,
        of partitions: [TopicPartition]
    ) async throws(ClientError) -> [TopicPartition: Int64] {
        let timeout = min(client.cluster.settings.retryTimeout, Self.viewRetryTimeout)
        let results = try await OffsetLookup(position, in: client.cluster)
            .results(of: partitions, retryTimeout: timeout)
        return Dictionary(client.failures.values(of: partitions, in: results).map { ($0, $1) }) {
            $1
        }
    }

    /// The bounds that `target` needs for each partition; fails unless all are known.
    func bounds(
        of partitions: [TopicPartition],
        for target: OffsetTarget
    ) async throws(ClientError) -> [(partition: TopicPartition, bounds: OffsetBounds)] {
        let cluster = client.cluster
        let starts = try await OffsetLookup(.earliest, in: cluster).offsets(of: partitions)
        // The ends come before the times: an end that stands in for "no record that late" must
        // not include records that arrived after that lookup.
        let ends = try await OffsetLookup(.latest, in: cluster).offsets(of: partitions)
        var atTime: [TopicPartition: Int64] = [:]
        if case .time(let time) = target {
            atTime = try await OffsetLookup(.time(time), in: cluster).offsets(of: partitions)
        }
        return try partitions.sorted().map { partition throws(ClientError) in
            guard let start = starts[partition], let end = ends[partition], start >= 0, start <= end
            else { throw .malformedResponse("no valid offsets of partition \(partition)") }
            let found = atTime[partition].flatMap { $0 < 0 ? nil : $0 }
            return (partition, OffsetBounds(start: start, end: end, atTime: found))
        }
    }
}

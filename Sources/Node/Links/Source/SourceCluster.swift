import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// A topic as the source lists it.
struct SourceTopic: Sendable, Equatable {
    let name: String
    /// Zero before Kafka 2.8.
    let id: KafkaUUID
    let partitionCount: Int
    var highestEpoch: LeaderEpoch = 0
}

/// An effective value of a source's topic.
struct SourceConfig: Sendable, Equatable {
    let key: String
    let value: String
    /// Set on the topic itself.
    var isOverride = true
}

/// Where a partition of the source ends.
struct SourceEnd: Sendable, Equatable {
    let end: Offset
    let lastStable: Offset
}

/// A link's read-only requests to its source.
struct SourceCluster: Sendable {
    struct Group: Sendable, Equatable {
        let id: String
        var isShareGroup = false
        var hasMembers = false
    }

    let client: ClusterClient

    /// Without the source's internal topics; sorted by name.
    func topics() async throws(ClientError) -> (clusterID: String, topics: [SourceTopic]) {
        let response = try await client.metadata(of: nil)
        let topics = response.topics.compactMap { topic -> SourceTopic? in
            guard let name = topic.name, !topic.isInternal, !topic.partitions.isEmpty else {
                return nil
            }
            return SourceTopic(
                name: name,
                id: topic.topicId,
                partitionCount: topic.partitions.count,
                highestEpoch: LeaderEpoch(topic.partitions.map(\.leaderEpoch).max() ?? 0)
            )
        }
        return (response.clusterId ?? "", topics.sorted { $0.name < $1.name })
    }

    /// A result for each topic, in their order.
    func configs(
        of topics: [String]
    ) async throws(ClientError) -> [Result<[SourceConfig], ClientError>] {
        let request = DescribeConfigsRequest(.topic, topics)
        let results = try await client.send(request, versions: 1...Int16.max).results
        let byName = Dictionary(results.map { ($0.resourceName, $0) }) { first, _ in first }
        return topics.map { name in
            guard let result = byName[name] else {
                return .failure(.malformedResponse("DescribeConfigs without topic \(name)"))
            }
            guard result.errorCode == 0 else {
                return .failure(.errorCode(result.errorCode, "the configuration of topic \(name)"))
            }
            return .success(
                result.configs.compactMap { config in
                    let isOverride = config.configSource == ConfigurationSource.topic.rawValue
                    return config.value.map {
                        SourceConfig(key: config.name, value: $0, isOverride: isOverride)
                    }
                }
            )
        }
    }

    /// Returns the end of every partition, or throws.
    func ends(
        of partitions: [TopicPartition]
    ) async throws(ClientError) -> [TopicPartition: SourceEnd] {
        let results = try await results(of: partitions)
        var found: [TopicPartition: SourceEnd] = [:]
        for id in partitions { found[id] = try results[id]?.get() }
        return found
    }

    /// Without the partitions that have no leader, or whose leaders do not respond.
    func knownEnds(
        of partitions: [TopicPartition]
    ) async throws(ClientError) -> [TopicPartition: SourceEnd] {
        let results = try await results(of: partitions)
        var found: [TopicPartition: SourceEnd] = [:]
        for id in partitions {
            if case .failure(let error) = results[id], error.isRetriable { continue }
            found[id] = try results[id]?.get()
        }
        return found
    }

    /// The last stable offsets are read second, so they equal the ends only if nothing was open.
    private func results(
        of partitions: [TopicPartition]
    ) async throws(ClientError) -> [TopicPartition: Result<SourceEnd, ClientError>] {
        guard !partitions.isEmpty else { return [:] }
        let ends = try await OffsetLookup(.latest, in: client).results(of: partitions)
        let led = partitions.filter { (try? ends[$0]?.get()) != nil }
        let stable = try await OffsetLookup(.latest, readCommitted: true, in: client)
            .results(of: led)
        var found: [TopicPartition: Result<SourceEnd, ClientError>] = [:]
        for (id, result) in ends {
            found[id] = result.flatMap { end in
                (stable[id] ?? .success(-1)).map {
                    SourceEnd(end: Offset(end), lastStable: Offset($0))
                }
            }
        }
        return found
    }

    // MARK: Groups

    struct GroupListing: Sendable {
        let byBroker: [(broker: Int32, groups: Result<[Group], ClientError>)]

        /// Throws unless every broker has responded.
        func all() throws(ClientError) -> [Group] {
            var groups: [Group] = []
            for (_, result) in byBroker { groups += try result.get() }
            return groups
        }
    }

    /// The groups of every broker that the last call of ``topics()`` listed.
    func groups() async -> GroupListing {
        let brokers = client.routes.brokers.keys.sorted()
        let results = await client.concurrently(brokers) { broker async throws(ClientError) in
            let response = try await client.send(ListGroupsRequest(), to: .broker(broker)) {
                [$0.errorCode]
            }
            try ClientError.check(response.errorCode, "the source's groups")
            return response.groups.map {
                Group(
                    id: $0.groupId,
                    isShareGroup: $0.groupType.lowercased() == "share",
                    hasMembers: !["", "Empty", "Dead"].contains($0.groupState)
                )
            }
        }
        return GroupListing(byBroker: zip(brokers, results).map { ($0, $1) })
    }
}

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
    var highestEpoch: Int32 = 0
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
    let end: Int64
    let lastStable: Int64
}

/// A group's committed offset on the source.
struct GroupPosition: Sendable, Equatable {
    let partition: TopicPartition
    let offset: Int64
    var metadata = ""
}

/// What a link asks its source; none of it changes anything there.
struct SourceCluster: Sendable {
    struct Group: Sendable, Equatable {
        let id: String
        var isShareGroup = false
        var hasMembers = false
    }

    private static let topicResource: Int8 = 2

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
                highestEpoch: topic.partitions.map(\.leaderEpoch).max() ?? 0
            )
        }
        return (response.clusterId ?? "", topics.sorted { $0.name < $1.name })
    }

    /// A result for each topic, in their order.
    func configs(
        of topics: [String]
    ) async throws(ClientError) -> [Result<[SourceConfig], ClientError>] {
        var request = DescribeConfigsRequest()
        request.resources = topics.map {
            var resource = DescribeConfigsRequest.DescribeConfigsResource()
            (resource.resourceType, resource.resourceName) = (Self.topicResource, $0)
            resource.configurationKeys = nil
            return resource
        }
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

    /// Of every partition, or an error.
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
                (stable[id] ?? .success(-1)).map { SourceEnd(end: end, lastStable: $0) }
            }
        }
        return found
    }

    // MARK: Groups

    /// The groups of every broker that the last call of ``topics()`` listed.
    func groups() async throws(ClientError) -> [Group] {
        let requests = client.routes.brokers.keys.sorted().map {
            (ListGroupsRequest(), Destination.broker($0))
        }
        var groups: [Group] = []
        for result in await client.send(each: requests, errorCodes: { [$0.errorCode] }) {
            let response = try result.get()
            try ClientError.check(response.errorCode, "the source's groups")
            groups += response.groups.map {
                Group(
                    id: $0.groupId,
                    isShareGroup: $0.groupType.lowercased() == "share",
                    hasMembers: !["", "Empty", "Dead"].contains($0.groupState)
                )
            }
        }
        return groups
    }

    /// A result for each group, in their order.
    ///
    /// An offset that an open transaction may still change is an error for the `stable` topics.
    func positions(
        of groups: [Group],
        stable: Set<String>
    ) async throws(ClientError) -> [Result<[GroupPosition], ClientError>] {
        let unrouted = groups.map(\.id).filter { client.routes.node(of: .group($0)) == nil }
        if !unrouted.isEmpty { _ = try await client.coordinators(of: unrouted) }
        return await client.concurrently(groups) { group async throws(ClientError) in
            if group.isShareGroup { return try await startOffsets(of: group.id) }
            return try await offsets(of: group.id, stable: stable)
        }
    }

    private func offsets(
        of group: String,
        stable: Set<String>
    ) async throws(ClientError) -> [GroupPosition] {
        var request = OffsetFetchRequest()
        (request.groupId, request.topics) = (group, nil)
        if !stable.isEmpty {
            request.requireStable = try await client.version(of: OffsetFetchRequest.self) >= 7
        }
        let response = try await client.send(request, to: .group(group), versions: 2...7) {
            [$0.errorCode]
        }
        guard response.errorCode != ErrorCode.groupIdNotFound.rawValue else { return [] }
        let subject = "the positions of group \(group.quotedInput)"
        try ClientError.check(response.errorCode, subject)
        var positions: [GroupPosition] = []
        for topic in response.topics {
            for entry in topic.partitions {
                if stable.contains(topic.name) { try ClientError.check(entry.errorCode, subject) }
                guard entry.errorCode == 0, entry.committedOffset >= 0 else { continue }
                positions.append(
                    GroupPosition(
                        partition: TopicPartition(
                            topic: topic.name,
                            partition: entry.partitionIndex
                        ),
                        offset: entry.committedOffset,
                        metadata: entry.metadata ?? ""
                    )
                )
            }
        }
        return positions
    }

    private func startOffsets(of group: String) async throws(ClientError) -> [GroupPosition] {
        var asked = DescribeShareGroupOffsetsRequest.DescribeShareGroupOffsetsRequestGroup()
        (asked.groupId, asked.topics) = (group, nil)
        var request = DescribeShareGroupOffsetsRequest()
        request.groups = [asked]
        let response = try await client.send(request, to: .group(group)) {
            $0.groups.map(\.errorCode)
        }
        guard let found = response.groups.first,
            found.errorCode != ErrorCode.groupIdNotFound.rawValue
        else { return [] }
        try ClientError.check(found.errorCode, "the start offsets of group \(group.quotedInput)")
        return found.topics.flatMap { topic in
            topic.partitions.filter { $0.errorCode == 0 && $0.startOffset >= 0 }.map {
                GroupPosition(
                    partition: TopicPartition(topic: topic.topicName, partition: $0.partitionIndex),
                    offset: $0.startOffset
                )
            }
        }
    }
}

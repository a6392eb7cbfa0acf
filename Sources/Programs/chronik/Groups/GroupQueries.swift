import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol

/// Reads groups and their offsets, in a few requests per broker however many they are.
struct GroupQueries {
    typealias Offsets = [TopicPartition: Int64]
    typealias Descriptions = [String: Result<GroupInfo, ClientError>]

    struct Commit {
        let offset: Int64
        var metadata = ""
        /// In milliseconds since 1970; only Chronik gives it, from release 0.4.0 on.
        var time: Int64?
    }

    struct Positions {
        /// The committed offsets, or the start offsets of a share group.
        var offsets: Offsets = [:]
        /// Also has the partitions of a share group whose start is not known.
        var shares: ShareGroupQueries.Partitions = [:]
    }

    let client: BatchClient

    /// The ids of all groups, sorted; a broker that fails to list its groups is reported.
    func ids() async -> [String] {
        let responses = await client.askEveryBroker(ListGroupsRequest()) { $0.errorCode }
        let groups = responses.flatMap { client.failures.value(of: $0)?.groups ?? [] }
        return groups.map(\.groupId).distinct.sorted()
    }

    /// Describes groups with one request per kind, each for the groups that no earlier request has
    /// found.
    func describe(_ ids: [String]) async throws(ClientError) -> Descriptions {
        var all: Descriptions = [:]
        var rest: [String] { ids.filter { all[$0].map(Self.isOfAnotherKind) ?? true } }
        all = try await consumerGroups(ids)
        all.merge(try await classicGroups(rest)) { $1 }
        // A broker that lacks these kinds must not hide that the group does not exist.
        all.merge(try await shareGroups(rest)) { Self.isOfAnotherKind($1) ? $0 : $1 }
        all.merge(try await streamsGroups(rest)) { Self.isOfAnotherKind($1) ? $0 : $1 }
        return all
    }

    private static func isOfAnotherKind(_ result: Result<GroupInfo, ClientError>) -> Bool {
        guard let error = result.error else { return false }
        if case .unsupported = error { return true }
        return error.code == .groupIdNotFound || error.code == .unsupportedVersion
    }

    private func consumerGroups(_ ids: [String]) async throws(ClientError) -> Descriptions {
        try await client.ask(about: ids, .coordinator(.group, \.self)) {
            var request = ConsumerGroupDescribeRequest()
            request.groupIds = $0
            return request
        } entries: { response, _ in
            response.groups.map { .init($0.groupId, GroupInfo($0), $0, "group \($0.groupId)") }
        }
    }

    private func shareGroups(_ ids: [String]) async throws(ClientError) -> Descriptions {
        try await client.ask(about: ids, .coordinator(.group, \.self)) {
            var request = ShareGroupDescribeRequest()
            request.groupIds = $0
            return request
        } entries: { response, _ in
            response.groups.map { .init($0.groupId, GroupInfo($0), $0, "group \($0.groupId)") }
        }
    }

    private func streamsGroups(_ ids: [String]) async throws(ClientError) -> Descriptions {
        try await client.ask(about: ids, .coordinator(.group, \.self)) {
            var request = StreamsGroupDescribeRequest()
            request.groupIds = $0
            return request
        } entries: { response, _ in
            response.groups.map { .init($0.groupId, GroupInfo($0), $0, "group \($0.groupId)") }
        }
    }

    private func classicGroups(_ ids: [String]) async throws(ClientError) -> Descriptions {
        try await client.ask(about: ids, .coordinator(.group, \.self)) {
            var request = DescribeGroupsRequest()
            request.groups = $0
            return request
        } entries: { response, _ in
            response.groups.map {
                // Before version 6, an unknown group has no error, only the state Dead.
                let isUnknown = $0.errorCode == 0 && $0.groupState == "Dead"
                let code = isUnknown ? ErrorCode.groupIdNotFound.rawValue : $0.errorCode
                let group = GroupInfo($0, decode: GroupInfo.assignment)
                return .init($0.groupId, group, code: code, "group \($0.groupId)")
            }
        }
    }

    func positions(
        of groups: [GroupInfo]
    ) async throws(ClientError) -> [String: Result<Positions, ClientError>] {
        let starts = try await ShareGroupQueries(client: client)
            .progress(of: groups.filter { $0.kind == .share }.map(\.id))
            .mapValues { $0.map { Positions(offsets: $0.compactMapValues(\.start), shares: $0) } }
        return try await committed(groups.filter { $0.kind != .share }.map(\.id))
            .mapValues { $0.map { Positions(offsets: $0) } }
            .merging(starts) { $1 }
    }

    func commit(
        _ offsets: Offsets,
        metadata: String = "",
        in group: String,
        as member: ConsumerMembership? = nil
    ) async throws(ClientError) -> [TopicPartition: Result<Void, ClientError>] {
        try await client.ask(
            about: offsets.keys.sorted(),
            .coordinator(.group) { _ in group },
            versions: 2...9,
            limit: 10 * BatchClient.itemsPerRequest
        ) { batch in
            var request = OffsetCommitRequest(group: group, offsets.only(batch), metadata: metadata)
            if let member {
                (request.memberId, request.generationIdOrMemberEpoch) = (member.id, member.epoch)
            }
            return request
        } entries: { response, _ in
            response.topics.flatMap { topic in
                topic.partitions.map {
                    let id = TopicPartition(topic: topic.name, partition: $0.partitionIndex)
                    return .init(id, (), code: $0.errorCode, "group \(group), partition \(id)")
                }
            }
        }
    }

    func committed(
        _ ids: [String]
    ) async throws(ClientError) -> [String: Result<Offsets, ClientError>] {
        try await commits(ids).mapValues { $0.map { $0.mapValues(\.offset) } }
    }

    func commits(
        _ ids: [String]
    ) async throws(ClientError) -> [String: Result<[TopicPartition: Commit], ClientError>] {
        // Version 8 is the first for several groups, and 9 the last with the names of topics.
        try await client.ask(about: ids, .coordinator(.group, \.self), versions: 8...9) { batch in
            var request = OffsetFetchRequest()
            request.unknownTaggedFields = [
                TaggedField(tag: PrivateTag.commitTime, data: ByteSlice())
            ]
            request.groups = batch.map { id in
                var group = OffsetFetchRequest.OffsetFetchRequestGroup()
                (group.groupId, group.topics) = (id, nil)
                return group
            }
            return request
        } entries: { response, _ in
            response.groups.map { group in
                var (offsets, code): ([TopicPartition: Commit], Int16) = ([:], group.errorCode)
                for topic in group.topics {
                    for entry in topic.partitions {
                        if code == 0 { code = entry.errorCode }
                        guard entry.committedOffset >= 0 else { continue }
                        let id = TopicPartition(topic: topic.name, partition: entry.partitionIndex)
                        let field = entry.unknownTaggedFields.first {
                            $0.tag == PrivateTag.commitTime
                        }
                        var reader = ByteReader(field?.data ?? ByteSlice())
                        offsets[id] = Commit(
                            offset: entry.committedOffset,
                            metadata: entry.metadata ?? "",
                            time: try? reader.read(Int64.self)
                        )
                    }
                }
                return .init(group.groupId, offsets, code: code, "group \(group.groupId)")
            }
        }
    }

    /// These groups, or all for `nil`, with their lag; those that fail are reported and left out.
    func progress(
        of names: [String]?,
        withDeliveryFigures: Bool = false
    ) async throws(ClientError) -> [GroupProgress] {
        var ids = names?.distinct ?? []
        if names == nil { ids = await self.ids() }
        var described = try await describe(ids)
        // A group that was listed may have been deleted since.
        if names == nil { described = described.filter { $1.error?.code != .groupIdNotFound } }
        let groups = client.failures.values(of: ids, in: described).map(\.value)
        let results = try await committed(groups.filter { $0.kind != .share }.map(\.id))
        let shareQueries = ShareGroupQueries(client: client)
        let shareResults = try await shareQueries.progress(
            of: groups.filter { $0.kind == .share }.map(\.id)
        )
        var offsets: [String: Offsets] = [:]
        var shares: [String: ShareGroupQueries.Partitions] = [:]
        var partitions: [TopicPartition] = []
        for group in groups {
            if let found = client.failures.value(of: results[group.id]) {
                offsets[group.id] = found
                partitions += found.keys + group.members.flatMap(\.partitions)
            } else if var found = client.failures.value(of: shareResults[group.id]) {
                if withDeliveryFigures {
                    await shareQueries.addDeliveryFigures(to: &found, of: group.id)
                }
                shares[group.id] = found
                partitions += found.keys + group.members.flatMap(\.partitions)
            }
        }
        // The end offsets are read last, so that no commit is ahead of them.
        let ends = try await TopicQueries(client: client).offsets(.latest, of: partitions.distinct)
        // A partition without an end offset is already reported, and would only time out again.
        let read = offsets.values.flatMap(\.keys).filter { ends[$0] != nil }.distinct.sorted()
        let starts = try await TopicQueries(client: client).offsets(.earliest, of: read)
        return groups.compactMap { group in
            offsets[group.id].map {
                GroupProgress(group, committed: $0, starts: starts, ends: ends)
            }
                ?? shares[group.id].map { GroupProgress(group, shares: $0, ends: ends) }
        }
    }
}

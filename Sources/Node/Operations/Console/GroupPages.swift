import Admin
import ClusterMetadata
import Coordination
import Coordinators
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Security
import ShareDelivery

/// The console's list of groups, and one group's members and offsets.
struct GroupPages {
    private enum Sort: String, CaseIterable { case id, state, members, lag }

    let client: ConsoleContext

    /// As in OffsetFetch, the caller needs Describe on a group, and on each of its topics.
    func lags(
        of selection: GroupSelection,
        where isWanted: @escaping @Sendable (String) -> Bool = { _ in true }
    ) async -> (groups: [GroupLag], isComplete: Bool) {
        let (all, isComplete) = await client.statistics.groups(selection)
        return (await visibleLags(of: all, where: isWanted), isComplete)
    }

    /// The groups that read a topic; one that the caller may not describe makes them incomplete.
    func readers(of topic: String) async -> (groups: [GroupLag], isComplete: Bool) {
        let (all, isComplete) = await client.statistics.groups(.topic(topic))
        let groups = await visibleLags(of: all) { _ in true }
        return (groups, isComplete && groups.count == all.count)
    }

    private func visibleLags(
        of all: [GroupOffsets],
        where isWanted: @escaping @Sendable (String) -> Bool
    ) async -> [GroupLag] {
        let visible = await client.worker.run { [client] in
            let access = client.access(.offsetFetch)
            return all.compactMap { group -> GroupOffsets? in
                let id = group.summary.id
                guard isWanted(id), access.allows(.describe, on: .group(id)) else { return nil }
                let offsets = group.offsets.filter {
                    guard let name = client.image.topics.name(ofGroup: $0.raftGroupID)?.topic else {
                        return false
                    }
                    return access.isVisible(name)
                }
                return GroupOffsets(summary: group.summary, offsets: offsets)
            }
        }
        return await client.statistics.lag(of: visible)
    }

    /// Finds a group; an id that is not UTF-8 is found by the text that the list shows for it.
    func find(_ text: String) async throws(ConsoleError) -> GroupLag {
        let id = String(wireBytes: text.utf8)
        try client.require(.describe, on: .group(id), for: .describeGroups)
        var (groups, isComplete) = await lags(of: .group(id))
        if groups.isEmpty, isComplete, text.unicodeScalars.contains("\u{fffd}") {
            (groups, isComplete) = await lags(of: .all) { $0.replacingInvalidUTF8 == id }
        }
        if let group = groups.first { return group }
        throw isComplete
            ? ConsoleError(404, "there is no group '\(text.prefix(256))'")
            : ConsoleError(503, "the group's coordinator did not respond; retry")
    }

    func coordinator(of id: String) throws(ConsoleError) -> NodeID {
        guard let node = client.sources.groups.coordinator(of: id) else {
            throw ConsoleError(503, "the group has no coordinator; retry")
        }
        return node
    }

    func list(_ parameters: ConsoleParameters) async throws(ConsoleError) -> JSONValue {
        let page = try ConsolePage(parameters)
        let sort: Sort = try parameters.choice("sort", default: .id)
        let (groups, isComplete) = await lags(of: .all, where: page.matches)
        return await client.worker.run {
            let selected =
                switch sort {
                case .id: page.select(groups, sortedBy: \.summary.id)
                case .state: page.select(groups, sortedBy: \.summary.state.rawValue)
                case .members: page.select(groups, sortedBy: \.summary.members)
                case .lag: page.select(groups) { $0.partitions.totalRecords ?? -1 }
                }
            return .object([
                "total": .integer(groups.count), "groups": .array(selected.map(json)),
                "complete": .bool(isComplete), "missing_nodes": .nodes(client.missingNodes),
            ])
        }
    }

    private func json(of group: GroupLag) -> JSONValue {
        let topics = group.topics
        return .object([
            "id": .wire(group.summary.id), "type": .string(group.summary.type.rawValue),
            "state": .string(group.summary.state.rawValue),
            "coordinator": .node(client.sources.groups.coordinator(of: group.summary.id) ?? -1),
            "members": .integer(group.summary.members), "topic_count": .integer(topics.count),
            "topics": .array(topics.prefix(5).map { .string($0) }),
            "lag": .optional(group.partitions.totalRecords),
            "lag_seconds": .rounded(group.partitions.maxSeconds),
            "share": Self.deliveries(in: group.partitions, of: group.summary.type),
        ])
    }

    func details(of id: String) async throws(ConsoleError) -> JSONValue {
        let group = try await find(id)
        let (summary, isShare) = (group.summary, group.summary.type == .share)
        let described =
            client.maySendRequests
            ? try await GroupReader(
                id: summary.id,
                node: coordinator(of: summary.id),
                client: client
            ).read(summary.type)
            : nil
        // A partition without a commit has no lag to take its end offset from, so that is read
        // separately.
        let assigned = Set((described?.members ?? []).flatMap { $0.assignment.map(\.topic) })
        let known = assigned.filter { client.image.topic($0) != nil }.sorted()
        let logs = known.isEmpty ? [:] : await client.statistics.partitions(of: known)
        let warnings = warnings(of: group)
        let history = await client.sources.service.history.json(
            of: summary,
            in: group.topics.compactMap { client.image.topic($0) }
        )
        return await client.worker.run {
            let access = client.access(.offsetCommit)
            var owners: [TopicPartition: String] = [:]
            let listed = described?.members.map { member in
                let assignment = member.assignment.filter { access.isVisible($0.topic) }
                // A share group's members share their partitions, so no member owns one.
                for (topic, partitions) in assignment where !isShare {
                    // A classic group's leader may assign anything.
                    let existing = client.image.topic(topic)?.partitions
                    for index in partitions where existing?[checked: index] != nil {
                        owners[TopicPartition(topic: topic, partition: index)] = member.id
                    }
                }
                return JSONValue.object([
                    "id": .wire(member.id), "instance_id": .wire(member.instanceID),
                    "client_id": .wire(member.clientID), "host": .wire(member.host),
                    "assignment": .array(
                        assignment.map { .partitions($0.partitions, of: $0.topic) }
                    ),
                    "tasks": member.tasks.map(Self.json) ?? .null,
                ])
            }
            let mayReset =
                (isShare ? client.readOnlyReason == nil : client.mayResetConsumerGroups)
                && access.allows(.read, on: .group(group.summary.id))
            return .object([
                "group": json(of: group), "members": listed.map(JSONValue.array) ?? .null,
                "topology": Self.topology(of: described),
                "offsets": .array(Self.offsets(of: group, owners, logs)), "history": history,
                "warnings": warnings.map { .array($0.map(JSONValue.string)) } ?? .null,
                "may_reset": .bool(mayReset),
                "may_delete": .bool(client.may(.delete, on: .group(summary.id))),
                "missing_nodes": .nodes(client.missingNodes),
            ])
        }
    }

    private static func json(of tasks: GroupInfo.Tasks) -> JSONValue {
        .object([
            "process": .wire(tasks.process), "active": .array(tasks.active.map(JSONValue.wire)),
            "standby": .array(tasks.standby.map(JSONValue.wire)),
        ])
    }

    private static func topology(of group: GroupInfo?) -> JSONValue {
        guard case .streams(let topology?) = group?.kind else { return .null }
        func list(_ topics: [String]) -> JSONValue { .array(topics.map(JSONValue.wire)) }
        let parts = (topology.subtopologies ?? []).map { part in
            JSONValue.object([
                "id": .wire(part.subtopologyId), "sources": list(part.sourceTopics),
                "repartition_sources": list(part.repartitionSourceTopics.map(\.name)),
                "repartition_sinks": list(part.repartitionSinkTopics),
                "changelogs": list(part.stateChangelogTopics.map(\.name)),
            ])
        }
        return .object(["epoch": .integer(topology.epoch), "subtopologies": .array(parts)])
    }

    /// The warnings about a share group's configuration; `nil` if the caller may not see the
    /// configuration.
    private func warnings(of group: GroupLag) -> [String]? {
        let id = group.summary.id
        guard group.summary.type == .share else { return [] }
        guard client.access(.describeConfigs).allows(.describeConfigs, on: .group(id)) else {
            return nil
        }
        return client.sources.shares.inspector.warnings(of: id, topics: group.topics).map(\.message)
    }

    /// The offsets of the partitions that have a commit or an owner.
    private static func offsets(
        of group: GroupLag,
        _ owners: [TopicPartition: String],
        _ logs: [TopicPartition: PartitionStatistics]
    ) -> [JSONValue] {
        let lags = Dictionary(group.partitions.map { ($0.id, $0) }) { first, _ in first }
        let ids = Set(lags.keys).union(owners.keys)
        return ids.sorted { ($0.topic, $0.partition) < ($1.topic, $1.partition) }.map { id in
            let lag = lags[id]
            return .object([
                "topic": .string(id.topic), "partition": .integer(id.partition),
                "committed_offset": .offset(
                    lag.flatMap { $0.committedOffset < 0 ? nil : $0.committedOffset }
                ),
                "end_offset": .offset(lag?.endOffset ?? logs[id]?.leader?.endOffset),
                "lag": .optional(lag?.records),
                "lag_seconds": .rounded(lag?.seconds), "member": .wire(owners[id]),
                "share": deliveries(in: [lag], of: group.summary.type),
            ])
        }
    }

    /// A share group's delivery totals, each null if a partition's figure is unknown; null for
    /// other groups.
    private static func deliveries(in partitions: [PartitionLag?], of type: GroupType) -> JSONValue
    {
        guard type == .share else { return .null }
        let known = partitions.compactMap { $0?.share }
        let ages = known.compactMap(\.milliseconds)
        let oldest: Milliseconds? = ages.count < partitions.count ? nil : ages.max() ?? 0
        func sum(_ figure: (SharePartitionSummary) -> Int64) -> JSONValue {
            let total: Int64 = known.reduce(0) { $0 &+ figure($1.summary) }
            return .optional(known.count < partitions.count ? nil : total)
        }
        return .object([
            "in_flight": sum(\.inFlight), "waiting": sum(\.waiting),
            "redeliveries": sum(\.redeliveries), "dead_letters": sum(\.deadLetters),
            "ready": sum(\.ready), "archiving": sum(\.archiving),
            "expired": sum(\.expired), "discarded": sum(\.discarded),
            "oldest_age_ms": .optional(oldest?.rawValue),
        ])
    }
}

extension GroupLag {
    /// The group's topics, sorted.
    var topics: [String] { Set(partitions.map(\.id.topic)).sorted() }
}

import Admin
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform
import Security
import Undo

/// Sets the offsets of a group without members in one topic, by a request of the caller's.
struct OffsetReset: ConsoleChange {
    private enum Kind: String, CaseIterable { case start, end, offset, time }

    private struct Change {
        let partition: Int32
        let offset: Int64
        let end: Int64
    }

    private let group: GroupLag
    private let topic: MetadataImage.Topic
    private let changes: [Change]
    let plan: ChangePlan

    var undoSubject: ActSummary.Subject? { .group(group.summary.id) }

    /// Consumer groups could be reset before the console had writers, so only `none` forbids it.
    static func requireAccess(of client: ConsoleClient) throws(ConsoleError) {
        if !client.mayResetConsumerGroups { try client.requireWriteAccess() }
    }

    /// Checks what the commit will, so that a dry run is refused where the reset would be.
    init(_ parameters: ConsoleParameters, client: ConsoleClient) async throws(ConsoleError) {
        let groupID = try parameters.text("group")
        let kind: Kind = try parameters.choice("to")
        let target: OffsetTarget =
            switch kind {
            case .start: .start
            case .end: .end
            case .offset: .offset(Int64(try parameters.integer("offset")))
            case .time: .time(try parameters.time("time_ms"))
            }
        try client.require(.read, on: .group(groupID.asWireString), for: .offsetCommit)
        let topic = try client.topic(parameters.text("topic"), for: .read, .offsetCommit)
        let partitions =
            parameters.has("partitions")
            ? try parameters.partitions("partitions") : topic.partitions.map(\.index)
        if let unknown = partitions.first(where: { topic.partitions[checked: $0] == nil }) {
            throw ConsoleError(404, "there is no partition \(topic.name)-\(unknown)")
        }
        let group = try await GroupPages(client: client).find(groupID)
        if group.summary.type == .share { try client.requireWriteAccess() }
        guard group.summary.members == 0 else { throw .groupHasMembers }
        let changes = try await Self.changes(to: target, of: partitions, in: topic, client)
        let offsets = changes.prefix(32).map { "\($0.partition)=\($0.offset)" }
        self.group = group
        self.topic = topic
        self.changes = changes
        plan = ChangePlan(
            resource: "group:\(group.summary.id)",
            summary: "\(changes.count) partitions of \(topic.name) to \(kind): "
                + offsets.joined(separator: " ")
        )
    }

    func response(summary: String, isDryRun: Bool) -> JSONValue {
        var current: [Int32: Int64] = [:]
        for lag in group.partitions where lag.id.topic == topic.name {
            current[lag.id.partition] = lag.committedOffset
        }
        let rows = changes.map { change in
            JSONValue.object([
                "partition": .integer(change.partition),
                "current_offset": .offset(current[change.partition]),
                "new_offset": .offset(change.offset), "lag": .integer(change.end &- change.offset),
            ])
        }
        return .object(["dry_run": .bool(isDryRun), "partitions": .array(rows)])
    }

    private static func changes(
        to target: OffsetTarget,
        of partitions: [Int32],
        in topic: MetadataImage.Topic,
        _ client: ConsoleClient
    ) async throws(ConsoleError) -> [Change] {
        let time: Int64? = if case .time(let time) = target { time } else { nil }
        let bounds = await client.bounds(of: partitions, in: topic, time: time)
        var changes: [Change] = []
        for index in partitions {
            do throws(ConsoleError) {
                guard let found = try bounds[index]?.get(), let offset = target.offset(in: found)
                else { continue }
                changes.append(Change(partition: index, offset: offset, end: found.end))
            } catch {
                throw ConsoleError(
                    error.status,
                    "nothing was reset: partition \(index): \(error.message)"
                )
            }
        }
        return changes
    }

    func apply(as client: ConsoleClient) async throws(ConsoleError) -> String {
        if group.summary.type == .share {
            try await restart(as: client)
        } else {
            try await commit(as: client)
        }
        return "Reset the group \(group.summary.id.wireText)."
    }

    private func restart(as client: ConsoleClient) async throws(ConsoleError) {
        let node = try GroupPages(client: client).coordinator(of: group.summary.id)
        var entry = AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestTopic()
        entry.topicName = topic.name
        entry.partitions = changes.map { change in
            var partition = AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestPartition()
            (partition.partitionIndex, partition.startOffset) = (change.partition, change.offset)
            return partition
        }
        var request = AlterShareGroupOffsetsRequest()
        (request.groupId, request.topics) = (group.summary.id, [entry])
        let response = try await client.send(request, version: 0, to: node)
        try ConsoleError.check(response.errorCode, response.errorMessage)
        for partition in response.responses.flatMap(\.partitions) {
            try ConsoleError.check(partition.errorCode, partition.errorMessage)
        }
    }

    private func commit(as client: ConsoleClient) async throws(ConsoleError) {
        let positions = changes.map { change in
            var partition = OffsetCommitRequest.OffsetCommitRequestPartition()
            (partition.partitionIndex, partition.committedOffset) = (
                change.partition, change.offset
            )
            return partition
        }
        try await client.commit(positions, of: topic.name, in: group.summary.id)
    }
}

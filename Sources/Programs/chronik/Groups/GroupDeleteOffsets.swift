import Arguments
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

enum GroupDeleteOffsets: Command {
    private typealias Results = [TopicPartition: Result<Void, ClientError>]

    static let id = Positional(.wireName("GROUP"), "The group.")
    static let topics = Option(
        "--topic",
        short: "-t",
        PartitionSelection.kind,
        "A topic or some of its partitions; repeatable."
    )
    static let spec = CommandSpec(
        "delete-offsets",
        "Deletes a group's offsets in topics that it no longer reads.",
        aliases: ["group offset-delete"],
        details: """
            A consumer group may go on reading other topics. A share group must have no members, \
            and loses its delivery state in the whole topic.
            """,
        parameters: [id, topics] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let (id, selections) = (context.arguments[id], context.arguments.all(topics))
        guard !selections.isEmpty else {
            throw CommandError.usage(
                "--topic is missing",
                remedy: "name the topic, or delete all offsets with `chronik group delete`"
            )
        }
        try await BatchClient.run(context) { client in
            guard let group = try await GroupQueries(client: client).describe([id])[id]?.get()
            else { throw ClientError.malformedResponse("no description of group \(id)") }
            try requireUnused(selections, by: group)
            let positions =
                try await GroupQueries(client: client).positions(of: [group])[id]?.get() ?? .init()
            let known = Set(positions.offsets.keys).union(positions.shares.keys)
            let partitions = try selections.flatMap { try choose($0, among: known, of: id) }
                .distinct.sorted()
            func row(_ partition: TopicPartition) -> [Cell] {
                [
                    .name(partition.topic), .integer(partition.partition),
                    .integer(positions.offsets[partition]),
                ]
            }
            let columns = ["topic", "partition", "offset"]
            let undo = await UndoHint(for: .offsets(groups: [id.wireText]), context)
            let warning = partitions.compactMap { positions.shares[$0] }.lockWarning
            let plan = Plan(
                summary(partitions.count, of: group) + warning + undo.sentence,
                steps: Table(columns, rows: partitions.map(row))
            )
            guard try await plan.confirm(context) else { return }
            let results =
                group.kind == .share
                ? try await deleteStarts(partitions, of: id, with: client)
                : try await deleteCommits(partitions, of: id, with: client)
            let rows = client.failures.values(of: partitions, in: results).map {
                row($0.key) + ["deleted"]
            }
            context.output.print(changes: Table(columns + ["status"], rows: rows)) {
                "Deleted the offset of group \(id.wireText) in \($0[0].text)-\($0[1].text)"
                    + ($0[2].json.integerValue.map { ", which was \($0)." } ?? ".")
            }
            if !rows.isEmpty { await undo.print() }
        }
    }

    /// Refuses early what the coordinator would refuse, so that no impossible plan is shown.
    private static func requireUnused(
        _ selections: [PartitionSelection],
        by group: GroupInfo
    ) throws(CommandError) {
        if group.kind == .share {
            try group.requireInactive()
            guard let partial = selections.first(where: { $0.partitions != nil }) else { return }
            throw CommandError(
                "a share group's offsets are deleted for a whole topic",
                remedy:
                    "give --topic \(partial.topic), or move partitions with `chronik group seek`"
            )
        }
        let assigned = Set(group.members.flatMap(\.partitions).map(\.topic))
        guard let used = selections.first(where: { assigned.contains($0.topic) }) else { return }
        throw CommandError(
            "group \(group.id.wireText) still subscribes to topic \(used.topic)",
            remedy: ErrorCode.groupSubscribedToTopic.remedy
        )
    }

    /// Selects among the known partitions, because a broker would report success for an offset that
    /// does not exist, as after a typo.
    private static func choose(
        _ selection: PartitionSelection,
        among known: some Collection<TopicPartition>,
        of group: String
    ) throws(CommandError) -> [TopicPartition] {
        let all = known.filter { $0.topic == selection.topic }
        let named = selection.partitions?.map {
            TopicPartition(topic: selection.topic, partition: $0)
        }
        let missing =
            all.isEmpty
            ? "topic \(selection.topic)"
            : named?.first { !all.contains($0) }.map { "partition \($0)" }
        guard let missing else { return named ?? all }
        throw CommandError(
            "group \(group.wireText) has no offset in \(missing)",
            remedy: "`chronik group lag` lists its offsets"
        )
    }

    private static func summary(_ count: Int, of group: GroupInfo) -> String {
        let (offsets, name) = (counted(count, "offset"), group.id.wireText)
        return group.kind == .share
            ? "Delete \(offsets) of share group \(name), with the state of its deliveries. If it "
                + "reads there again, it starts by share.auto.offset.reset, and may skip or repeat jobs."
            : "Delete \(offsets) of group \(name). If it reads there again, it starts by "
                + "auto.offset.reset, and may skip or repeat records."
    }

    private static func deleteCommits(
        _ partitions: [TopicPartition],
        of group: String,
        with client: BatchClient
    ) async throws(ClientError) -> Results {
        try await client.ask(
            about: partitions,
            .coordinator(.group) { _ in group },
            limit: 10 * BatchClient.itemsPerRequest
        ) {
            OffsetDeleteRequest(group: group, $0)
        } entries: { response, batch in
            guard response.errorCode == 0 else {
                return batch.map { .init($0, (), code: response.errorCode, "group \(group)") }
            }
            return response.topics.flatMap { topic in
                topic.partitions.map {
                    let id = TopicPartition(topic: topic.name, partition: $0.partitionIndex)
                    return .init(id, (), code: $0.errorCode, "group \(group), topic \(topic.name)")
                }
            }
        }
    }

    private static func deleteStarts(
        _ partitions: [TopicPartition],
        of group: String,
        with client: BatchClient
    ) async throws(ClientError) -> Results {
        typealias Request = DeleteShareGroupOffsetsRequest
        let topics = partitions.map(\.topic).distinct
        let results = try await client.ask(about: topics, .coordinator(.group) { _ in group }) {
            var request = Request()
            request.groupId = group
            request.topics = $0.map { name in
                var topic = Request.DeleteShareGroupOffsetsRequestTopic()
                topic.topicName = name
                return topic
            }
            return request
        } entries: { response, batch -> [BatchClient.Entry<String, Void>] in
            guard response.errorCode == 0 else {
                let (code, message) = (response.errorCode, response.errorMessage)
                return batch.map { .init($0, (), code: code, "group \(group)", message: message) }
            }
            return response.responses.map {
                .init($0.topicName, (), $0, "group \(group), topic \($0.topicName)")
            }
        }
        return partitions.reduce(into: Results()) { $0[$1] = results[$1.topic] }
    }
}

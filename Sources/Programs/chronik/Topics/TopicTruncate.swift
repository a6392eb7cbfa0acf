import Arguments
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

enum TopicTruncate: Command {
    static let name = Positional(.wireName("TOPIC"), "The topic.")
    static let partitions = Option(
        "--partitions",
        short: "-p",
        ValueKind<Int32>.integer(0...Int32.max).list,
        "Only these partitions [all]."
    )
    static let offset = Option<Int64>(
        "--before-offset",
        .integer(0...Int64.max),
        "Delete the records before this offset."
    )
    static let time = Option(
        "--before-time",
        PointInTime.kind,
        "Delete up to the first record at or after this time."
    )
    static let everything = Flag("--all", "Delete every record that the plan counts.")
    static let spec = CommandSpec(
        "truncate",
        "Deletes a topic's oldest records.",
        parameters: [name, partitions, offset, time, everything] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let arguments = context.arguments
        try arguments.requireOne(of: [offset, time, everything])
        let moment = try context.time(time)
        let target = arguments[offset].map(OffsetTarget.offset) ?? moment.map { .time($0) } ?? .end
        let numbers = arguments.all(partitions).flatMap(\.self)
        try await BatchClient.run(context) { client in
            let queries = TopicQueries(client: client)
            let topic = try await queries.topic(arguments[name])
            try topic.requireUserTopic()
            let chosen = try topic.partitions(numbered: numbers.isEmpty ? nil : numbers)
            let logs = try await queries.bounds(of: chosen, for: target)
            let truncation = try Truncation(logs, before: target)
            let undo = await UndoHint(for: .records(topic: topic.name), context)
            let plan = Plan(
                truncation.plan.summary + undo.sentence,
                steps: truncation.plan.steps,
                differences: await DeletedState(truncation.deleted).differences(client)
            ).omitting { $0.kind == .records }
            guard try await plan.confirm(context) else { return }
            let rows = try await delete(before: truncation.newStarts, with: client)
            context.output.print(changes: Table(["topic", "partition", "start"], rows: rows)) {
                "Partition \($0[0].text)-\($0[1].text) starts at offset \($0[2].text) now."
            }
            if !rows.isEmpty { await undo.print() }
        }
    }

    /// What POLICY_VIOLATION would mean for the topic.
    private static func policyRefusal(of topic: String, with client: BatchClient) async -> String {
        let compacted = "the topic's cleanup.policy must include delete"
        let mirrored =
            "the topic is a read-only mirror; truncate it on its source, or promote it with"
            + " `chronik link promote`"
        let key = ConfigValues.Key(resource: .topic, name: topic, key: "cleanup.policy")
        let values = try? await ConfigValues(client: client.cluster).read([key])
        guard let policy = values?[key]?.text else {
            return "\(compacted), and it must be no mirror"
        }
        let parts = policy.split { $0 == "," || $0 == " " }
        return parts.contains("compact") && !parts.contains("delete") ? compacted : mirrored
    }

    private static func delete(
        before starts: [TopicPartition: Int64],
        with client: BatchClient
    ) async throws -> [[Cell]] {
        let partitions = starts.keys.sorted()
        let refusal = await policyRefusal(of: partitions.first?.topic ?? "", with: client)
        let results = try await client.ask(about: partitions, .leader(\.self)) {
            DeleteRecordsRequest(
                before: starts.only($0),
                timeoutMs: BatchClient.changeTimeoutMilliseconds
            )
        } entries: { response, _ in
            response.topics.flatMap { topic in
                topic.partitions.map {
                    let id = TopicPartition(topic: topic.name, partition: $0.partitionIndex)
                    // The response has no messages.
                    let isPolicy = $0.errorCode == ErrorCode.policyViolation.rawValue
                    let message = isPolicy ? refusal : nil
                    return .init(
                        id,
                        $0.lowWatermark,
                        code: $0.errorCode,
                        "partition \(id)",
                        message: message
                    )
                }
            }
        }
        return client.failures.values(of: partitions, in: results).map { id, start -> [Cell] in
            [.name(id.topic), .integer(id.partition), .integer(start)]
        }
    }
}

/// Where partitions will start once their oldest records are deleted.
struct Truncation {
    private(set) var newStarts: [TopicPartition: Int64] = [:]
    private(set) var deleted: [TopicPartition: Range<Int64>] = [:]
    let plan: Plan

    /// An offset beyond a partition's end is refused: it was probably meant for another partition.
    init(
        _ logs: [(partition: TopicPartition, bounds: OffsetBounds)],
        before target: OffsetTarget
    ) throws(CommandError) {
        var steps = Table(["topic", "partition", "start", "new_start", "end", "deleted"])
        var loss = RecordLoss()
        for (partition, bounds) in logs {
            if case .offset(let offset) = target, offset > bounds.end {
                throw CommandError(
                    "partition \(partition) ends at offset \(bounds.end), before \(offset)",
                    remedy: "choose partitions with --partitions, or empty them with --all"
                )
            }
            let start = target.offset(in: bounds) ?? bounds.start
            newStarts[partition] = start
            deleted[partition] = bounds.start..<max(bounds.start, start)
            loss.add(OffsetBounds(start: bounds.start, end: start))
            steps.append([
                .name(partition.topic), .integer(partition.partition), .integer(bounds.start),
                .integer(start), .integer(bounds.end), .integer(start - bounds.start),
            ])
        }
        let summary = "Delete the oldest records of \(counted(logs.count, "partition"))."
        plan = Plan(summary + loss.text + target.dateSentence, steps: steps)
    }
}

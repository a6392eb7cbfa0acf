import Arguments
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

enum GroupRequeue: Command {
    static let id = Positional(.wireName("GROUP"), "The share group whose letters are sent back.")
    static let from = Option(
        "--from",
        .wireName("TOPIC"),
        "The dead-letter topic [the group's errors.deadletterqueue.topic.name]."
    )
    static let skipMissing = Flag(
        "--skip-missing",
        "Pass over letters whose topic no longer exists, instead of stopping at them."
    )
    static let letter = Option(
        "--letter",
        ValueKind<(partition: Int32, offset: Int64)>(
            "PARTITION:OFFSET",
            expected: "a partition and an offset, as in 0:17"
        ) { text in
            let parts = text.split(separator: ":", omittingEmptySubsequences: false)
            guard parts.count == 2, let partition = Int32(parts[0]), let offset = Int64(parts[1]),
                partition >= 0, offset >= 0
            else { return nil }
            return (partition, offset)
        },
        "Send only the letter at this place in the dead-letter topic; later runs leave it out."
    )
    static let again = Flag("--again", "With --letter: send it although it was sent before.")
    static let spec = CommandSpec(
        "requeue",
        "Sends a share group's dead letters back to their topics.",
        details: """
            Each becomes a new record in its partition, with its key, value and original headers, \
            so every other group on that topic sees it again. The letters stay where they are. \
            The consumer group chronik-requeue-GROUP holds how far they are sent, and the next run \
            goes on from there; after a crash some may be sent twice. Letters without a copy of \
            the record are listed and passed over, with exit code 1.
            """,
        parameters: [id, from, letter, again, skipMissing] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let (group, place) = (context.arguments[id], context.arguments[letter])
        guard place != nil || !context.arguments[again] else {
            throw CommandError.usage("--again needs --letter")
        }
        try await BatchClient.run(context) { client in
            let topic = try await TopicQueries(client: client).topic(deadLetters(of: group, client))
            let requeue = Requeue(
                group,
                skipsMissing: context.arguments[skipMissing],
                over: RequeueClient(client)
            )
            guard let place else { return try await sendAll(of: topic, requeue, client) }
            let partition = TopicPartition(topic: topic.name, partition: place.partition)
            guard topic.partitions.contains(partition) else {
                throw CommandError("topic \(topic.name) has no partition \(place.partition)")
            }
            try await sendOne(at: place.offset, of: partition, requeue, client)
        }
    }

    private static func sendAll(
        of topic: TopicInfo,
        _ requeue: Requeue,
        _ client: BatchClient
    ) async throws {
        let survey = try await requeue.survey(requeue.progress(in: topic.partitions))
        guard !survey.letters.isEmpty || survey.unusable > 0 else {
            client.context.output.note("Topic \(topic.name) has no new letters of this group.")
            return client.context.output.printNoChanges()
        }
        try await carryOut(
            survey.letters,
            unusable: survey.unusable,
            from: topic.name,
            requeue,
            client
        ) {
            try await requeue.run(survey.progress)
        }
    }

    private static func sendOne(
        at offset: Int64,
        of partition: TopicPartition,
        _ requeue: Requeue,
        _ client: BatchClient
    ) async throws {
        let letter = try await requeue.letter(at: offset, of: partition)
        let isDone = try await requeue.progress(in: [partition])[0].isDone(offset)
        guard !isDone || client.context.arguments[again] else {
            throw CommandError(
                "offset \(offset) of \(partition) was sent back or passed over before",
                remedy: "add --again to send it anyway"
            )
        }
        let counts = letter.source.map { [$0.topic: 1] } ?? [:]
        try await carryOut(counts, unusable: 0, from: partition.topic, requeue, client) {
            // The progress is read again, since another run may have moved it while the plan was
            // shown.
            try await requeue.run(letter, in: requeue.progress(in: [partition])[0])
        }
    }

    private static func carryOut(
        _ counts: [String: Int],
        unusable: Int,
        from topic: String,
        _ requeue: Requeue,
        _ client: BatchClient,
        _ send: () async throws -> Void
    ) async throws {
        let (context, total) = (client.context, counts.values.reduce(0, +))
        let summary =
            "Send \(counted(total, "dead letter")) of group \(context.arguments[id].wireText) from "
            + "\(topic) back; every group on their topics will see them as new records."
            + (unusable > 0 ? " \(unusable) more cannot be sent back." : "")
        let items = shares(counts).map { listItem("Send \($0)") }
        let plan = Plan(summary, steps: table(counts)).worded(as: [summary] + items)
        guard try await plan.confirm(context) else { return }
        context.interrupt.handle()
        defer { report(requeue.outcome, client) }
        try await send()
        if context.interrupt.isRequested { throw CommandError(nil, exitCode: .interrupted) }
    }

    private static func report(_ outcome: Requeue.Outcome, _ client: BatchClient) {
        let output = client.context.output
        for sentence in outcome.passedOver { output.warn(sentence) }
        if outcome.passedOverCount > outcome.passedOver.count {
            output.warn("further letters that are not sent back are only counted")
        }
        let progressGroup = Requeue.progressGroup(of: client.context.arguments[id]).wireText
        for (place, offset, error) in outcome.stops {
            let cause = CommandError(error)
            var remedies = cause.remedy.map { ["\($0), and run this again"] } ?? []
            if (error as? ClientError)?.code == .unknownTopicOrPartition {
                remedies = ["create the topic and run this again, or add --skip-missing"]
            } else if client.context.arguments[letter] == nil {
                remedies.append(
                    "`chronik group seek \(progressGroup) --topic \(place.topic):"
                        + "\(place.partition) --shift 1` passes over this letter"
                )
            }
            client.failures.add(
                CommandError(
                    "stopped at offset \(offset) of \(place): \(cause.message ?? "")",
                    remedy: remedies.isEmpty ? nil : remedies.joined(separator: "; "),
                    exitCode: cause.exitCode
                )
            )
        }
        if outcome.passedOverCount > 0 {
            client.failures.add(
                CommandError(
                    "\(counted(outcome.passedOverCount, "letter")) could not be sent back; the "
                        + "dead-letter topic still has them",
                    remedy: "letters hold a copy only while the group's "
                        + "errors.deadletterqueue.copy.record.enable is true; `chronik consume "
                        + "--offset` reads an original while its topic retains it"
                )
            )
        }
        output.print(shares(outcome.sent).map { "Sent \($0)." }, json: table(outcome.sent).json)
    }

    private static func deadLetters(of group: String, _ client: BatchClient) async throws -> String
    {
        if let topic = client.context.arguments[from] { return topic }
        let key = "errors.deadletterqueue.topic.name"
        let entries = try await ConfigResource.group(group).read(from: client.cluster)
        guard let topic = entries.first(where: { $0.key == key })?.value, !topic.isEmpty else {
            throw CommandError(
                "group \(group.wireText) has no \(key)",
                remedy: "name the dead-letter topic with --from"
            )
        }
        return topic
    }

    /// As in `2 letters back to topic emails`.
    private static func shares(_ counts: [String: Int]) -> [String] {
        counts.sorted { $0.key < $1.key }.map {
            "\(counted($0.value, "letter")) back to topic \($0.key.wireText)"
        }
    }

    private static func table(_ counts: [String: Int]) -> Table {
        Table(
            ["topic", "letters"],
            rows: counts.sorted { $0.key < $1.key }.map { [.name($0.key), .integer($0.value)] }
        )
    }
}

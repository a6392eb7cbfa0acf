import Arguments
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

enum LinkCopyBack: Command {
    static let spec = CommandSpec(
        "copy-back",
        "Appends to the source what was written here since the promotion, to go back to Kafka.",
        details: """
            Stop this cluster's clients first. It copies the committed records, and the positions \
            of the groups that have moved here. It lists what it cannot carry, and \
            refuses if that would lose, skip or open something. After an interruption, run it again.
            """,
        parameters: [LinkClient.name, LinkClient.topics, Differences.accept] + LinkSource.parameters
            + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let client = try LinkClient(context)
        let link = try await client.readWhole()
        let topics = try client.selectedTopics(of: link).filter(\.isPromoted)
        guard !topics.isEmpty else {
            throw CommandError(
                "no topic is promoted, so the source has every record",
                remedy: "keep using the source; see `chronik link resume --help`"
            )
        }
        let here = BatchClient(context, try await context.connect())
        let source = try await LinkSource.connect(to: link, context)
        var tails = try await PartitionTail.all(
            of: topics,
            here: here.cluster,
            source: source.cluster
        )
        let schemas = try await leaveOutRegistry(&tails, at: source.cluster)
        let copied = topics.filter { schemas == nil || $0.name != SchemasTopic.name }
        let positions = try await ReturningPositions(of: link.groups, in: copied, here: here)
        let plan = plan(tails, groups: positions.groupCount)
        var differences = try await Differences(
            in: client.compare(isBack: true),
            with: nil,
            context
        )
        differences.add(schemas ?? [])
        differences.warn(context.output)
        if let refusal = differences.refusal("nothing was copied back") {
            differences.print(refusing: plan, context)
            throw refusal
        }
        guard try await differences.confirm(plan, context) else { return }
        let fence = WriteFence(source)
        fence.warn(ofDenials: try await fence.lift(from: topics.map(\.name)))

        var table = Table(["topic", "partition", "copied", "end", "source_end"])
        var translations: [TopicPartition: [Int64: Int64]] = [:]
        for (index, tail) in tails.enumerated() {
            context.output.progress("\(tail.id)", done: Int64(index), of: Int64(tails.count))
            let copy = try await tail.copy(translating: positions.offsets(in: tail.id))
            translations[tail.id] = copy.translations
            table.append([
                .text(tail.id.topic), .integer(tail.id.partition), .integer(copy.records),
                .integer(tail.own.end), .integer(copy.sourceEnd),
            ])
        }
        try await PartitionTail.requireUnchanged(tails, in: here.cluster)
        let (moved, kept) = try await positions.carry(translations, to: source)
        // Compares again, since the plan's differences are from before the copy. If that fails,
        // those are shown.
        if differences.isCompared, let left = try? await client.compare(isBack: true) {
            differences = try await Differences(in: left, with: nil, context)
            differences.add(schemas ?? [])
        }
        differences.add(kept)
        context.output.print(
            differences.below(Details([:], tables: ["partitions": table, "offsets": moved]))
        )
        try source.failures.check()
    }

    /// Leaves out the topic of a Chronik source's registry, which no client may write; `nil` for
    /// any other source.
    private static func leaveOutRegistry(
        _ tails: inout [PartitionTail],
        at source: ClusterClient
    ) async throws -> [Difference]? {
        let name = SchemasTopic.name
        let key = ConfigValues.Key(resource: .topic, name: name, key: SchemasTopic.key)
        guard let index = tails.firstIndex(where: { $0.id.topic == name }),
            try await ConfigValues(client: source).read([key])[key]?.text == "true"
        else { return nil }
        guard try await tails.remove(at: index).hasRegistrations() else { return [] }
        let detail =
            "the source's registry lacks the changes of schemas since the promotion, and would give"
            + " their ids to other schemas"
        let remedy = "import them there with their ids; see `chronik schema register --help`"
        return [Difference(.schemas, name, .loses, .decision, detail, remedy: remedy)]
    }

    private static func plan(_ tails: [PartitionTail], groups: Int) -> Plan {
        let rows: [[Cell]] = tails.map {
            [
                .text($0.id.topic), .integer($0.id.partition), .integer($0.promotionOffset),
                .integer($0.own.end), .integer($0.other.end),
            ]
        }
        let expired = tails.filter { $0.own.start > $0.promotionOffset }.map(\.id)
        return Plan(
            "Allow writing on the source again, append the records since the promotion, and move "
                + "\(counted(groups, "group")) there."
                + (expired.isEmpty
                    ? "" : " Retention has deleted some of them in \(abridged(expired))."),
            steps: Table(
                ["topic", "partition", "promotion_offset", "end", "source_end"],
                rows: rows
            )
        )
    }
}

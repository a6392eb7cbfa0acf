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
        parameters: [id, from, skipMissing] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let group = context.arguments[id]
        try await BatchClient.run(context) { client in
            let topic = try await TopicQueries(client: client).topic(deadLetters(of: group, client))
            let requeue = Requeue(group, skipsMissing: context.arguments[skipMissing], client)
            let readers = try await requeue.readers(of: topic)
            let (counts, unusable) = try await survey(readers)
            let total = counts.values.reduce(0, +)
            guard total + unusable > 0 else {
                context.output.note("Topic \(topic.name) has no new letters of this group.")
                return context.output.print(changes: Table([]))
            }
            let summary =
                "Send \(counted(total, "dead letter")) of group \(group.wireText) from "
                + "\(topic.name) back; every group on their topics will see them as new records."
                + (unusable > 0 ? " \(unusable) more cannot be sent back." : "")
            guard try await Plan(summary, steps: table(counts)).confirm(context) else { return }
            defer { context.output.print(changes: table(requeue.sent)) }
            try await requeue.run(readers)
        }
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

    /// The letters by source topic, which the plan shows: whoever may write them chooses it.
    private static func survey(
        _ readers: [DeadLetterReader]
    ) async throws(ClientError) -> (counts: [String: Int], unusable: Int) {
        var (counts, unusable) = ([String: Int](), 0)
        for var reader in readers {
            while let letters = try await reader.next() {
                for source in letters.map(\.source) {
                    if let source { counts[source.topic, default: 0] += 1 } else { unusable += 1 }
                }
            }
        }
        return (counts, unusable)
    }

    private static func table(_ counts: [String: Int]) -> Table {
        Table(
            ["topic", "letters"],
            rows: counts.sorted { $0.key < $1.key }.map { [.name($0.key), .integer($0.value)] }
        )
    }
}

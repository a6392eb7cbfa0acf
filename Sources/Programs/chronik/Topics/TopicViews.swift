import Arguments
import KafkaClient
import KafkaMessages
import KafkaProtocol

enum TopicList: Command {
    static let showsInternal = Flag("--internal", "Also list internal topics.")
    static let spec = CommandSpec(
        "list",
        "Lists topics with their sizes.",
        details: "A size counts one replica of each partition, and only what is on its disk.",
        parameters: [showsInternal]
    )

    static func run(_ context: CommandContext) async throws {
        try await BatchClient.run(context) { client in
            let queries = TopicQueries(client: client)
            let topics = try await queries.topics(nil)
            let sizes = await queries.sizes(of: nil)
            let showsAll = context.arguments[showsInternal]
            var table = Table([
                "topic", "partitions", "replicas", "under_replicated", "offline", "size",
            ])
            for topic in topics where showsAll || !topic.isInternal {
                let sets = topic.replicaSets
                let underReplicated = sets.count { $0.isrNodes.count < $0.replicaNodes.count }
                let offline = sets.count { $0.leaderId < 0 }
                table.append([
                    .name(topic.name), .integer(sets.count),
                    .integer(sets.map(\.replicaNodes.count).min()), .integer(underReplicated),
                    .integer(offline), .size(topic.size(in: sizes)),
                ])
            }
            context.output.print(table)
        }
    }
}

enum TopicDescribe: Command {
    static let name = Positional(.wireName("TOPIC"), "The topic.")
    static let spec = CommandSpec(
        "describe",
        "Shows a topic's partitions, offsets and changed configuration.",
        parameters: [name]
    )

    static func run(_ context: CommandContext) async throws {
        try await BatchClient.run(context) { client in
            let queries = TopicQueries(client: client)
            let topic = try await queries.topic(context.arguments[name])
            let starts = try await queries.offsets(.earliest, of: topic.partitions)
            let ends = try await queries.offsets(.latest, of: topic.partitions)
            let sizes = await queries.sizes(of: [topic])
            let rows = zip(topic.partitions, topic.replicaSets).map { id, set -> [Cell] in
                [
                    .integer(id.partition), .known(set.leaderId), .known(set.leaderEpoch),
                    .list(set.replicaNodes.map(Cell.integer)),
                    .list(set.isrNodes.map(Cell.integer)), .integer(starts[id]),
                    .integer(ends[id]), .size(sizes[id]),
                ]
            }
            let columns = [
                "partition", "leader", "epoch", "replicas", "in_sync", "start", "end", "size",
            ]
            var details = Details(
                [
                    "topic": .name(topic.name), "id": "\(topic.id)",
                    "internal": .bool(topic.isInternal), "size": .size(topic.size(in: sizes)),
                ],
                tables: ["partitions": Table(columns, rows: rows)]
            )
            do {
                let entries = try await ConfigResource.topic(topic.name).read(from: client.cluster)
                details.tables.append(("configs", ConfigEntry.table(entries.filter(\.isChanged))))
                await CachingRisk.describe(
                    topic.name,
                    replicas: topic.replicaSets.map(\.replicaNodes.count).min(),
                    entries,
                    in: &details,
                    context
                )
            } catch {
                client.failures.add(error)
            }
            context.output.print(details)
        }
    }
}

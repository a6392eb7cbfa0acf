import Arguments
import KafkaClient
import KafkaProtocol

enum GroupList: Command {
    static let spec = CommandSpec("list", "Lists groups with their total lag.")

    static func run(_ context: CommandContext) async throws {
        try await BatchClient.run(context) { client in
            var table = Table(["group", "protocol", "state", "members", "topics", "lag"])
            for progress in try await GroupQueries(client: client).progress(of: nil) {
                let group = progress.group
                table.append([
                    .name(group.id), .text(group.protocolName), .name(group.state),
                    .integer(group.members.count),
                    .integer(Set(progress.positions.map(\.partition.topic)).count),
                    .integer(progress.lag),
                ])
            }
            context.output.print(table)
        }
    }
}

enum GroupDescribe: Command {
    static let id = Positional(.wireName("GROUP"), "The group.")
    static let spec = CommandSpec(
        "describe",
        "Shows a group's members, assignments and offsets.",
        details: """
            For a share group it adds warnings about its configuration, and from the admin port \
            the records that are ready, in flight, waiting, expired and discarded, redeliveries, \
            dead letters written and owed, and the oldest record's age. For a streams group it \
            adds the topology and each member's tasks.
            """,
        parameters: [id]
    )

    static func run(_ context: CommandContext) async throws {
        try await BatchClient.run(context) { client in
            let found = try await GroupQueries(client: client)
                .progress(of: [context.arguments[id]], withDeliveryFigures: true)
            guard let progress = found.first else { return }
            let coordinator = client.cluster.routes.node(of: .group(progress.group.id))
            let warnings =
                progress.group.kind == .share
                ? await ConfigResource.group(progress.group.id).warnings(context, client.cluster)
                : []
            context.output.print(progress.details(coordinator: coordinator, warnings: warnings))
        }
    }
}

enum GroupLag: Command {
    static let ids = Positional(.wireName("GROUP"), count: .any, "The groups [all].")
    static let spec = CommandSpec(
        "lag",
        "Shows the lag of groups in each partition.",
        details: """
            Lag is the partition's end minus the committed offset, or minus its start if that is later; \
            it is unknown without a commit, and counts transaction markers. A \
            share group's is its backlog: the records from its start offset on that are not settled.
            """,
        parameters: [ids]
    )
    static let columns = ["topic", "partition", "committed", "end", "lag", "client", "host"]

    static func row(_ position: GroupProgress.Position) -> [Cell] {
        [
            .name(position.partition.topic), .integer(position.partition.partition),
            .integer(position.committed), .integer(position.end), .integer(position.lag),
            .name(position.owner?.clientID), .name(position.owner?.host),
        ]
    }

    static func run(_ context: CommandContext) async throws {
        let ids = context.arguments.all(ids)
        try await BatchClient.run(context) { client in
            let groups = try await GroupQueries(client: client).progress(
                of: ids.isEmpty ? nil : ids
            )
            let rows = groups.flatMap { progress in
                progress.positions.map { [Cell.name(progress.group.id)] + row($0) }
            }
            context.output.print(Table(["group"] + columns, rows: rows))
        }
    }
}

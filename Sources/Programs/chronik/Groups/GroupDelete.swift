import Arguments
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

enum GroupDelete: Command {
    static let ids = Positional(.wireName("GROUP"), count: .oneOrMore, "The groups.")
    static let spec = CommandSpec(
        "delete",
        "Deletes groups without members, with their offsets.",
        parameters: [ids] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        try await BatchClient.run(context) { client in
            let (idle, steps, warning) = try await idleGroups(
                context.arguments.all(ids).distinct,
                client
            )
            guard !idle.isEmpty else { return context.output.print(changes: Table([])) }
            let summary = "Delete \(counted(idle.count, "group")) with all committed offsets."
            let undo = await UndoHint(for: .offsets(groups: idle.map(\.wireText)), context)
            guard try await Plan(summary + warning + undo.sentence, steps: steps).confirm(context)
            else {
                return
            }
            let results = try await client.ask(about: idle, .coordinator(.group, \.self)) {
                var request = DeleteGroupsRequest()
                request.groupsNames = $0
                return request
            } entries: { response, _ in
                response.results.map {
                    .init($0.groupId, (), code: $0.errorCode, "group \($0.groupId)")
                }
            }
            let rows = client.failures.values(of: idle, in: results).map {
                [Cell.name($0.key), "deleted"]
            }
            context.output.print(changes: Table(["group", "status"], rows: rows))
            if !rows.isEmpty { await undo.print() }
        }
    }

    /// The groups that can be deleted, and what each would lose; the others are reported.
    private static func idleGroups(
        _ ids: [String],
        _ client: BatchClient
    ) async throws -> (ids: [String], steps: Table, warning: String) {
        let queries = GroupQueries(client: client)
        let idle = client.failures.values(of: ids, in: try await queries.describe(ids))
            .map(\.value).filter { client.failures.passes($0.requireInactive) }
        let found = client.failures.values(
            of: idle.map(\.id),
            in: try await queries.positions(of: idle)
        )
        let rows = found.map { id, positions -> [Cell] in
            [
                .name(id), .integer(positions.offsets.count),
                .list(positions.offsets.keys.byTopic.map { .name($0.name) }),
            ]
        }
        let warning = found.flatMap(\.value.shares.values).lockWarning
        return (found.map(\.key), Table(["group", "offsets", "topics"], rows: rows), warning)
    }
}

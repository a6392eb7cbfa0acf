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
            let (idle, steps, contents, warning) = try await idleGroups(
                context.arguments.all(ids).distinct,
                client
            )
            guard !idle.isEmpty else { return context.output.printNoChanges() }
            let summary = "Delete \(counted(idle.count, "group")) with all committed offsets."
            let undo = await UndoHint(for: .offsets(groups: idle.map(\.wireText)), context)
            let effect = warning + undo.sentence
            var plan = Plan(summary + effect, steps: steps)
            if idle.count == 1 {
                let deletion = "Delete group \(idle[0].wireText), which has \(contents[0])."
                plan = plan.worded(as: [deletion + effect])
            }
            guard try await plan.confirm(context) else { return }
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
            context.output.print(changes: Table(["group", "status"], rows: rows)) {
                "Deleted group \($0[0].text)."
            }
            if !rows.isEmpty { await undo.print() }
        }
    }

    /// The groups that can be deleted, and what each would lose; the others are reported.
    private static func idleGroups(
        _ ids: [String],
        _ client: BatchClient
    ) async throws -> (ids: [String], steps: Table, contents: [String], warning: String) {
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
        let contents = found.map { _, positions -> String in
            let topics = positions.offsets.keys.byTopic.map(\.name.wireText)
            return counted(positions.offsets.count, "committed offset")
                + (topics.isEmpty ? "" : " in " + named("topic", topics))
        }
        let steps = Table(["group", "offsets", "topics"], rows: rows)
        return (found.map(\.key), steps, contents, warning)
    }
}

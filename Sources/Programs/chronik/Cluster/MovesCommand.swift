import Arguments
import KafkaClient
import KafkaProtocol
import Platform
import ReplicaPlanning

struct MovesCommand: Command {
    static let watch = Flag("--watch", short: "-w", "Print each change, until no move is left.")
    static let spec = CommandSpec(
        "moves",
        "Shows the moves under way, and how much each new replica has copied.",
        details: """
            It compares the bytes on the disks, so what is only in the object store does not count. \
            Moves that a running `rebalance` has not started yet are not listed.
            """,
        parameters: [watch]
    )

    static func run(_ context: CommandContext) async throws {
        let reassignments = Reassignments(client: try await context.connect())
        var shown: String?
        while true {
            let table = try await progress(reassignments)
            if table.rows.isEmpty {
                return context.output.print("No move is in progress.", json: table.json)
            }
            if table.text != shown { context.output.print(table) }
            guard context.arguments[watch] else { return }
            shown = table.text
            await context.loop.sleep(for: .seconds(1))
        }
    }

    /// A row for each new replica, and one for a move that has none.
    private static func progress(_ reassignments: Reassignments) async throws -> Table {
        let moves = try await reassignments.moves()
        let sizes = await reassignments.storage(of: moves.flatMap { $0.from + $0.to }.distinct)
            .mapValues(\.sizes)
        var table = Table(["topic", "partition", "from", "to", "node", "copied", "size", "percent"])
        for move in moves {
            let size = move.from.compactMap { sizes[$0]?[move.partition] }.max()
            let nodes: [NodeID?] = move.added.isEmpty ? [nil] : move.added
            for node in nodes {
                // A node that responds, and has no replica yet, has copied nothing.
                let copied = node.flatMap { sizes[$0] }.map { $0[move.partition] ?? 0 }
                var percent: Int64?
                if let copied, let size { percent = size > 0 ? min(100, copied * 100 / size) : 100 }
                table.append([
                    .text(move.partition.topic), .integer(move.partition.partition),
                    .nodes(move.from), .nodes(move.to), .integer(node?.rawValue), .size(copied),
                    .size(size),
                    .integer(percent),
                ])
            }
        }
        return table
    }
}

import Arguments
import ClusterMetadata

enum InventoryCommand: Command {
    static let spec = CommandSpec(
        "inventory",
        "Lists what each event, such as a restore or a failover, does to each kind of state."
    )

    static func run(_ context: CommandContext) async throws {
        var table = Table(["kind", "event", "outcome", "detail"])
        for kind in StateKind.allCases {
            for event in StateEvent.allCases {
                let cells: [Cell] =
                    switch kind.outcome(of: event) {
                    case .carried: ["carried", .none]
                    case .partly(let detail): ["partly", .text(detail)]
                    case .named(let detail): ["named", .text(detail)]
                    }
                table.append([.text(kind.rawValue), .text(event.rawValue)] + cells)
            }
        }
        context.output.print(table)
    }
}

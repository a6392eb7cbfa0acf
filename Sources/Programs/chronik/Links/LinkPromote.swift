import Arguments
import Platform

enum LinkPromote: Command {
    static let spec = CommandSpec(
        "promote",
        "Makes mirrored topics writable, once they have every record of the source.",
        details: """
            It refuses while the source's topics are written to, or while a difference would lose, \
            skip or open something. Promote topics that share transactions together. If it gives \
            up, it cancels the promotion. After an interruption the cluster goes on; run it again \
            to wait.
            """,
        parameters: [
            LinkClient.name, LinkClient.topics, Differences.accept, Promotion.stopsWriters,
            Promotion.wait,
        ] + LinkSource.parameters + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let promotion = try await Promotion(.planned, LinkClient(context))
        guard try await promotion.confirm() else { return }
        let topics = try await promotion.carryOut()
        promotion.printReport(of: topics)
        try promotion.requireNothingLost(in: topics)
    }
}

enum LinkFailover: Command {
    static let spec = CommandSpec(
        "failover",
        "Makes mirrored topics writable at once, without the source.",
        details: """
            Records that were not copied are lost, and open transactions are aborted, so a \
            transaction can be committed in some partitions only. It reports both, and the other \
            differences that are known; none of them stops it.
            """,
        parameters: [LinkClient.name, LinkClient.topics, Promotion.wait] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let promotion = try await Promotion(.forced, LinkClient(context))
        guard try await promotion.confirm() else { return }
        promotion.printReport(of: try await promotion.carryOut())
        context.output.note(
            "The source may have taken more records since it last responded."
        )
    }
}

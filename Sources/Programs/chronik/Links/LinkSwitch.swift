import Arguments
import Platform

enum LinkSwitch: Command {
    static let addresses = Option(
        "--reverse-from",
        ValueKind<SocketAddress>.address.list,
        "This cluster's brokers, as the source's nodes reach them [the advertised ones]."
    )
    static let credentials = Option<String>(
        "--reverse-credentials",
        .name(),
        "A file in the link.credentials.dir of the source's nodes, for this cluster."
    )
    static let movesAside = Flag(
        "--move-aside",
        "Quarantine a topic of the source that has records beyond the promotion, and copy it anew."
    )
    static let spec = CommandSpec(
        "switch",
        "Promotes this standby, and makes its Chronik source the standby.",
        details: """
            No record is copied again. After a failover it only does the second part, once the \
            old primary is back. After an interruption, run it again.
            """,
        parameters: [
            LinkClient.name, addresses, credentials, movesAside, Differences.accept,
            Promotion.stopsWriters,
            Promotion.wait, LinkSource.admin,
        ] + LinkSource.parameters + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let client = try LinkClient(context)
        let link = try await client.readWhole()
        let source = try await LinkSource.connect(to: link, context)
        let promotion = try Promotion(.planned, client, of: link, source: source)
        let reverse = try await ReverseLink(of: link, at: source, context)
        guard try await promotion.confirm(sequel(reverse, of: link)) else { return }
        let topics = try await promotion.carryOut()
        try await reverse.establish(for: topics)
        try await WriteFence(source).lift(from: topics.map(\.name))
        // Deleted last, because until here a repeated run needs the link's promotion offsets.
        try await client.post("delete")
        promotion.printReport(of: topics)
        context.output.note(
            "Link \(client.name) is now on the other cluster, and mirrors this one."
        )
        try promotion.requireNothingMissing(in: topics)
    }

    private static func sequel(_ reverse: ReverseLink, of link: LinkView) -> Promotion.Sequel {
        var summary =
            "Make the topics of cluster \(link.sourceClusterID) read-only mirrors of this one."
        if !reverse.surplus.isEmpty {
            summary +=
                " There, quarantine \(counted(reverse.surplus.count, "topic")), and so set aside up to "
                + "\(counted(reverse.surplus.values.map(Optional.init).total ?? .max, "record")) that this cluster lacks: "
                + "\(reverse.surplusText)."
        }
        let rows: [[Cell]] = link.topics.map {
            [.text($0.name), .integer(reverse.surplus[$0.name] ?? 0)]
        }
        return Promotion.Sequel(summary: summary, steps: Table(["topic", "set_aside"], rows: rows))
    }
}

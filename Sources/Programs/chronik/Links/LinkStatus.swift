import Arguments
import KafkaProtocol
import Platform

enum LinkList: Command {
    static let spec = CommandSpec("list", "Lists the links, with their state and lag.")

    static func run(_ context: CommandContext) async throws {
        let links = try await AdminClient(context).get("admin/links").list("links")
        let rows: [[Cell]] = try links.map(LinkView.init).map { link in
            [
                .text(link.name), .text(link.state), .list(link.bootstrap.map(Cell.text)),
                .integer(link.topics.count), .integer(link.topics.count(where: \.isPromoted)),
                .integer(link.failed.count), .lag(link.lag), link.timeLeft,
            ]
        }
        let columns = [
            "link", "state", "source", "topics", "promoted", "failed", "lag", "time_left",
        ]
        context.output.print(Table(columns, rows: rows))
    }
}

enum LinkStatus: Command {
    static let partitions = Flag("--partitions", "Show each partition's offsets too.")
    static let wait = Option<Milliseconds>(
        "--wait",
        .duration(),
        "Wait this long for the lag to be 0."
    )
    static let spec = CommandSpec(
        "status",
        "Shows a link's lag, its topics, and what a cut-over would not carry.",
        details: """
            The lag is in offsets, and unknown while the link is paused or cut off. Exits with 1 if \
            a topic has failed or the link has an issue, and with --wait also unless the lag is 0.
            """,
        parameters: [LinkClient.name, LinkClient.topics, partitions, wait]
    )

    static func run(_ context: CommandContext) async throws {
        let client = try LinkClient(context)
        let milliseconds = context.arguments[wait]
        func isCaughtUp(_ link: LinkView) -> Bool {
            link.issues.isEmpty && (link.state != "active" || link.lastSync != nil)
                && (try? client.selectedTopics(of: link))?.allSatisfy {
                    $0.isPromoted || $0.lag == 0
                } == true
        }
        let link = try await context.poll(milliseconds: milliseconds ?? 0, client.read) {
            isCaughtUp($0)
                || (try? client.selectedTopics(of: $0))?.contains { $0.state == "failed" } == true
        }
        let topics = try client.selectedTopics(of: link)
        var details = details(of: link, topics: topics)
        if context.arguments[partitions] {
            details.tables.append(("partitions", table(of: topics.flatMap(\.partitions))))
        }
        context.output.print(Differences(in: link.json).below(details))
        if topics.contains(where: { $0.state == "failed" }) || !link.issues.isEmpty {
            throw CommandError(nil)
        }
        if milliseconds != nil, !isCaughtUp(link) {
            let isPaused = topics.contains { $0.state == "paused" }
            throw CommandError(
                "link \(link.name) has not caught up",
                remedy: isPaused ? "run `chronik link resume \(link.name)`" : "give a longer --wait"
            )
        }
    }

    static func details(of link: LinkView, topics: [LinkView.Topic]) -> Details {
        let rows: [[Cell]] = topics.map {
            [
                .text($0.name), .text($0.state),
                .integer($0.partitionCount), .lag($0.lag),
                .text($0.error),
            ]
        }
        let limit = link.json["bytes_per_second"]?.integerValue
        return Details(
            [
                "link": .text(link.name), "state": .text(link.state),
                "source": .list(link.bootstrap.map(Cell.text)),
                "source_cluster_id": .text(link.sourceClusterID), "lag": .lag(link.lag),
                "rate": .rate(link.json["copy_bytes_per_second"]?.integerValue),
                "throttle": .rate(limit == 0 ? nil : limit), "time_left": link.timeLeft,
                "last_sync": .time(milliseconds: link.lastSync),
                "last_contact": .time(milliseconds: link.json["last_contact_ms"]?.integerValue),
            ],
            tables: [
                ReleasedKey.errors: Table(
                    [ReleasedKey.error],
                    rows: link.issues.map { [.text($0)] }
                ),
                "topics": Table(["topic", "state", "partitions", "lag", "error"], rows: rows),
            ]
        )
    }

    private static func table(of partitions: [LinkView.Partition]) -> Table {
        Table(
            ["topic", "partition", "end", "source_end", "lag", "promotion_offset"],
            rows: partitions.map {
                [
                    .text($0.id.topic), .integer($0.id.partition), .integer($0.end),
                    .integer($0.sourceEnd), .lag($0.lag), .integer($0.promotionOffset),
                ]
            }
        )
    }
}

extension Cell {
    /// Shows an unknown lag as a word, since a dash would look like no lag.
    fileprivate static func lag(_ offsets: Int64?) -> Cell {
        offsets == nil ? Cell(text: "unknown", json: .null) : .integer(offsets)
    }
}

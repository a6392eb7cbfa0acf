import Arguments
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

enum TxnList: Command {
    static let open = Flag("--open", "Only transactions that have not completed.")
    static let spec = CommandSpec(
        "list",
        "Lists transactional ids with their latest transaction.",
        parameters: [open]
    )
    static let columns = [
        "transactional_id", "state", "producer_id", "epoch", "started", "timeout_ms",
    ]

    static func row(_ found: TransactionQueries.Description) -> [Cell] {
        [
            .name(found.transactionalId), .name(found.transactionState), .integer(found.producerId),
            .integer(found.producerEpoch), .moment(found.transactionStartTimeMs),
            .integer(found.transactionTimeoutMs),
        ]
    }

    static func run(_ context: CommandContext) async throws {
        var request = ListTransactionsRequest()
        if context.arguments[open] {
            request.stateFilters = ["Ongoing", "PrepareCommit", "PrepareAbort"]
        }
        try await BatchClient.run(context) { client in
            let found = try await TransactionQueries(client: client).list(request)
            let rows = found.compactMap { client.failures.value(of: $0) }.map(row)
            context.output.print(Table(columns, rows: rows))
        }
    }
}

enum TxnDescribe: Command {
    static let id = Positional(.wireName("ID"), "The transactional id.")
    static let spec = CommandSpec(
        "describe",
        "Shows a transaction and the partitions that it has yet to end in.",
        parameters: [id]
    )

    static func run(_ context: CommandContext) async throws {
        try await BatchClient.run(context) { client in
            let found = try await TransactionQueries(client: client).describe(context.arguments[id])
            let coordinator = client.cluster.routes.node(of: .transaction(found.transactionalId))
            var details = Details([
                "coordinator": .integer(coordinator), "partitions": .partitions(found.partitions),
            ])
            details.fields =
                zip(TxnList.columns, TxnList.row(found)).map { ($0, $1) } + details.fields
            context.output.print(details)
        }
    }
}

enum TxnHanging: Command {
    static let topics = Positional(.wireName("TOPIC"), count: .any, "The topics to search [all].")
    static let age = Option<Milliseconds>(
        "--older-than",
        .duration(),
        "The least time since a hanging transaction's last write [15m]."
    )
    static let spec = CommandSpec(
        "hanging",
        "Finds open transactions that no coordinator will end.",
        details: "The exit code is 1 if there are any.",
        parameters: [topics, age]
    )

    /// The default age is that of `transaction.max.timeout.ms`.
    static func isOld(_ transaction: OpenTransaction, _ context: CommandContext) -> Bool {
        let age = context.arguments[age]?.rawValue ?? 900_000
        return transaction.lastWrite <= context.loop.clock.wallMilliseconds - age
    }

    static func run(_ context: CommandContext) async throws {
        let names = context.arguments.all(topics)
        try await BatchClient.run(context) { client in
            let queries = TransactionQueries(client: client)
            let topics = try await TopicQueries(client: client).topics(names.isEmpty ? nil : names)
            let old = try await queries.open(in: topics.flatMap(\.partitions)).filter {
                isOld($0, context)
            }
            let orphans = zip(old, try await queries.owners(of: old)).filter { $1 == nil }.map(\.0)
            // A transaction that ended between the two requests has no owner either.
            let still = Dictionary(
                grouping: try await queries.open(in: orphans.map(\.partition).distinct),
                by: \.partition
            )
            let hanging = orphans.filter { still[$0.partition]?.contains(where: $0.isSame) == true }
            context.output.print(OpenTransaction.table(hanging))
            guard !hanging.isEmpty else { return }
            throw CommandError(
                "found \(counted(hanging.count, "hanging transaction"))",
                remedy: "end each with `chronik txn abort --hanging TOPIC:PARTITION:START-OFFSET`"
            )
        }
    }
}

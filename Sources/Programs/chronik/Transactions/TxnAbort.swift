import Arguments
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

enum TxnAbort: Command {
    typealias Place = (partition: TopicPartition, offset: Int64)

    static let id = Positional(.wireName("ID"), count: .optional, "The transactional id.")
    static let hanging = Option(
        "--hanging",
        ValueKind<Place>("TOPIC:PARTITION:OFFSET", expected: "a place such as orders:0:1500") {
            let parts = $0.split(separator: ":", omittingEmptySubsequences: false)
            guard parts.count == 3, let index = Int32(parts[1]), let offset = Int64(parts[2]),
                index >= 0
            else { return nil }
            return (TopicPartition(topic: String(parts[0]), partition: index), offset)
        },
        "Where a transaction starts that `chronik txn hanging` found."
    )
    static let spec = CommandSpec(
        "abort",
        "Aborts a transaction.",
        details: """
            With an id, the coordinator aborts the whole transaction and fences its producer. \
            With --hanging, an abort marker is written to that one partition.
            """,
        parameters: [id, hanging, TxnHanging.age] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        try context.arguments.requireOne(of: [id, hanging])
        try await BatchClient.run(context) { client in
            if let place = context.arguments[hanging] {
                try await writeMarker(at: place, with: client)
            } else if let id = context.arguments.all(id).first {
                try await fence(id, with: client)
            }
        }
    }

    private static func fence(_ id: String, with client: BatchClient) async throws {
        func ongoing() async throws -> TransactionQueries.Description {
            let found = try await TransactionQueries(client: client).describe(id)
            guard found.transactionState == "Ongoing" else {
                throw CommandError(
                    "transaction \(id.wireText) is \(found.transactionState), not Ongoing",
                    remedy:
                        "see `chronik txn list --open`; an outcome that is decided cannot change"
                )
            }
            return found
        }
        let found = try await ongoing()
        let plan = Plan(
            "Abort the open transaction and fence its producer.",
            steps: Table(
                TxnList.columns + ["partitions"],
                rows: [TxnList.row(found) + [.partitions(found.partitions)]]
            )
        )
        guard try await plan.confirm(client.context) else { return }
        guard try await ongoing().transactionStartTimeMs == found.transactionStartTimeMs else {
            throw CommandError("nothing was changed: the transaction has ended, and another begun")
        }
        var request = InitProducerIdRequest()
        (request.transactionalId, request.transactionTimeoutMs) = (id, found.transactionTimeoutMs)
        let response = try await client.cluster.send(request, to: .transaction(id), versions: 0...5)
        {
            [$0.errorCode]
        }
        try ClientError.check(response.errorCode, "transaction \(id.wireText)")
        // The producer may have committed a moment before; only the fencing is certain.
        client.context.output.print(
            "The producer of \(id.wireText) is fenced, and what it had not committed is aborted.",
            json: .object(["transactional_id": .string(id.wireText), "status": .string("fenced")])
        )
    }

    private static func writeMarker(at place: Place, with client: BatchClient) async throws {
        let topic = try await TopicQueries(client: client).topic(place.partition.topic)
        _ = try topic.partitions(numbered: [place.partition.partition])
        let plan = Plan(
            "Abort the hanging transaction in this partition.",
            steps: OpenTransaction.table([try await requireHanging(at: place, client)])
        )
        guard try await plan.confirm(client.context) else { return }
        // Checks again, because a marker ends whichever transaction its producer has open by then.
        let transaction = try await requireHanging(at: place, client)
        guard let epoch = Int16(exactly: transaction.producer.producerEpoch) else {
            throw ClientError.malformedResponse("a producer epoch out of range")
        }
        var entry = WriteTxnMarkersRequest.WritableTxnMarkerTopic()
        (entry.name, entry.partitionIndexes) = (topic.name, [place.partition.partition])
        var marker = WriteTxnMarkersRequest.WritableTxnMarker()
        (marker.producerId, marker.producerEpoch) = (transaction.producer.producerId, epoch)
        marker.coordinatorEpoch = max(0, transaction.producer.coordinatorEpoch)
        (marker.transactionResult, marker.topics) = (false, [entry])
        var request = WriteTxnMarkersRequest()
        request.markers = [marker]
        func codes(_ response: WriteTxnMarkersResponse) -> [Int16] {
            response.markers.flatMap(\.topics).flatMap(\.partitions).map(\.errorCode)
        }
        let response = try await client.cluster.send(
            request,
            to: .leader(place.partition),
            errorCodes: codes
        )
        guard let code = codes(response).first else {
            throw ClientError.malformedResponse("WriteTxnMarkers without the partition")
        }
        try ClientError.check(code, "partition \(place.partition)")
        client.context.output.print(
            "The transaction at offset \(place.offset) of \(place.partition) is aborted.",
            json: .object([
                "topic": .string(topic.name), "partition": .integer(place.partition.partition),
                "start_offset": .integer(place.offset), "status": .string("aborted"),
            ])
        )
    }

    /// Fails unless the transaction hangs: a marker for a live one would abort a part while the
    /// rest commits.
    private static func requireHanging(
        at place: Place,
        _ client: BatchClient
    ) async throws -> OpenTransaction {
        let queries = TransactionQueries(client: client)
        let open = try await queries.open(in: [place.partition])
        try client.failures.check()
        guard let found = open.first(where: { $0.producer.currentTxnStartOffset == place.offset })
        else {
            throw CommandError(
                "no open transaction starts at offset \(place.offset) of \(place.partition)",
                remedy: "see `chronik txn hanging`"
            )
        }
        if let owner = try await queries.owners(of: [found]).first ?? nil {
            throw CommandError(
                "this transaction does not hang: it belongs to \(owner.wireText)",
                remedy: "abort all of it by that id, without --hanging"
            )
        }
        guard TxnHanging.isOld(found, client.context) else {
            throw CommandError(
                "this transaction was written to recently, and may still end by itself",
                remedy: "wait, or lower --older-than"
            )
        }
        return found
    }
}

import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// A transaction as a partition's leader sees it.
struct OpenTransaction {
    let partition: TopicPartition
    let producer: DescribeProducersResponse.ProducerState

    /// By the broker's clock where it says so, because a producer can give its records any time.
    var lastWrite: Int64 {
        let field = producer.unknownTaggedFields.first { $0.tag == PrivateTag.writeTime }
        var reader = ByteReader(field?.data ?? ByteSlice())
        return (try? reader.read(Int64.self)) ?? producer.lastTimestamp
    }

    func isSame(as other: OpenTransaction) -> Bool {
        partition == other.partition && producer.producerId == other.producer.producerId
            && producer.currentTxnStartOffset == other.producer.currentTxnStartOffset
    }

    static func table(_ transactions: [OpenTransaction]) -> Table {
        Table(
            ["topic", "partition", "start_offset", "producer_id", "epoch", "last_write"],
            rows: transactions.map {
                [
                    .name($0.partition.topic), .integer($0.partition.partition),
                    .integer($0.producer.currentTxnStartOffset), .integer($0.producer.producerId),
                    .integer($0.producer.producerEpoch), .moment($0.lastWrite),
                ]
            }
        )
    }
}

extension DescribeTransactionsResponse.TransactionState {
    /// The partitions of an ongoing transaction, or those that still lack their marker.
    var partitions: [TopicPartition] {
        topics.flatMap { topic in
            topic.partitions.map { TopicPartition(topic: topic.topic, partition: $0) }
        }
    }
}

/// Reads transactions from their coordinators and from the leaders of partitions.
struct TransactionQueries {
    typealias Description = DescribeTransactionsResponse.TransactionState

    let client: BatchClient

    func describe(
        _ ids: [String]
    ) async throws(ClientError) -> [String: Result<Description, ClientError>] {
        try await client.ask(about: ids, .coordinator(.transaction, \.self)) {
            var request = DescribeTransactionsRequest()
            request.transactionalIds = $0
            return request
        } entries: { response, _ in
            response.transactionStates.map {
                .init(
                    $0.transactionalId,
                    $0,
                    code: $0.errorCode,
                    "transaction \($0.transactionalId)"
                )
            }
        }
    }

    func describe(_ id: String) async throws(ClientError) -> Description {
        guard let result = try await describe([id])[id] else {
            throw .malformedResponse("DescribeTransactions without \(id)")
        }
        return try result.get()
    }

    /// The transactions that all brokers list for `request`, sorted by id, and any errors.
    func list(
        _ request: ListTransactionsRequest
    ) async throws(ClientError) -> [Result<Description, ClientError>] {
        let responses = await client.askEveryBroker(request) { $0.errorCode }
        let ids = responses.flatMap { (try? $0.get())?.transactionStates ?? [] }
            .map(\.transactionalId).distinct.sorted()
        let described = try await describe(ids)
        // An id that was listed may have expired since.
        let found = ids.compactMap { described[$0] }
            .filter { $0.error?.code != .transactionalIdNotFound }
        return responses.compactMap(\.error).map { .failure($0) } + found
    }

    /// The open transactions of these partitions; a partition with an error is reported.
    func open(in partitions: [TopicPartition]) async throws(ClientError) -> [OpenTransaction] {
        let results = try await client.ask(about: partitions, .leader(\.self)) {
            var request = DescribeProducersRequest($0)
            request.unknownTaggedFields = [
                TaggedField(tag: PrivateTag.writeTime, data: ByteSlice())
            ]
            return request
        } entries: { response, _ in
            response.topics.flatMap { topic in
                topic.partitions.map {
                    let id = TopicPartition(topic: topic.name, partition: $0.partitionIndex)
                    let open = $0.activeProducers.filter { $0.currentTxnStartOffset >= 0 }
                    return .init(id, open, $0, "partition \(id)")
                }
            }
        }
        return client.failures.values(of: partitions, in: results).flatMap { partition, producers in
            producers.map { OpenTransaction(partition: partition, producer: $0) }
        }
    }

    /// The transactional id that will end each transaction, or `nil` if none will; fails if in
    /// doubt.
    func owners(of transactions: [OpenTransaction]) async throws -> [String?] {
        guard !transactions.isEmpty else { return [] }
        let producerIDs = transactions.map(\.producer.producerId).distinct
        var known: [Int64: (id: String, partitions: Set<TopicPartition>)] = [:]
        for found in try await CompleteTransactionList(client: client).transactions(of: producerIDs)
        {
            known[found.producerId] = (found.transactionalId, Set(found.partitions))
        }
        return transactions.map { transaction in
            known[transaction.producer.producerId].flatMap {
                $0.partitions.contains(transaction.partition) ? $0.id : nil
            }
        }
    }
}

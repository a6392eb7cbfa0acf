import Bytes
import KafkaMessages
import KafkaProtocol

/// The requests of one producer epoch, in either protocol.
struct TransactionRequests: Sendable {
    typealias Outcome = RetryingClient.Outcome

    let transactionalID: String
    let application: TransactionPlan.Application
    /// `nil` before the first InitProducerId has succeeded.
    var producer: ProducerIdentity?

    private var producerID: Int64 { producer?.id ?? -1 }
    private var epoch: Int16 { producer?.epoch ?? -1 }
    private var isV2: Bool { application.version == .v2 }
    private var coordinator: RetryingClient.Destination { .transactionCoordinator(transactionalID) }

    /// A producer that has an epoch names it (KIP-360), so that a zombie does not get a new one.
    func initialize(via client: RetryingClient) async -> Outcome<InitProducerIdResponse> {
        var request = InitProducerIdRequest()
        request.transactionalId = transactionalID
        request.transactionTimeoutMs = application.timeoutMilliseconds
        (request.producerId, request.producerEpoch) = (producerID, epoch)
        return await client.send(request, version: 4, to: coordinator) { $0.errorCode }
    }

    func add(
        _ partition: TopicPartition,
        via client: RetryingClient
    ) async -> Outcome<AddPartitionsToTxnResponse> {
        var topic = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic()
        topic.name = partition.topic
        topic.partitions = [partition.partition]
        var request = AddPartitionsToTxnRequest()
        request.v3AndBelowTransactionalId = transactionalID
        (request.v3AndBelowProducerId, request.v3AndBelowProducerEpoch) = (producerID, epoch)
        request.v3AndBelowTopics = [topic]
        return await client.send(request, version: 3, to: coordinator) {
            $0.resultsByTopicV3AndBelow.first?.resultsByPartition.first?.partitionErrorCode
        }
    }

    func add(group: String, via client: RetryingClient) async -> Outcome<AddOffsetsToTxnResponse> {
        var request = AddOffsetsToTxnRequest()
        request.transactionalId = transactionalID
        (request.producerId, request.producerEpoch) = (producerID, epoch)
        request.groupId = group
        return await client.send(request, version: 3, to: coordinator) { $0.errorCode }
    }

    func produce(
        _ batch: RecordBatch,
        to partition: TopicPartition,
        via client: RetryingClient,
        attempts: Int = RetryingClient.maxAttempts
    ) async -> Outcome<ProduceResponse> {
        var part = ProduceRequest.PartitionProduceData()
        part.index = partition.partition
        part.records = ByteRope(batch.bytes)
        var topic = ProduceRequest.TopicProduceData()
        topic.name = partition.topic
        topic.partitionData = [part]
        var request = ProduceRequest()
        request.transactionalId = transactionalID
        request.acks = -1
        request.timeoutMs = Int32(application.requestTimeout / 1_000_000)
        request.topicData = [topic]
        let version: Int16 = isV2 ? 12 : 9
        return await client.send(
            request,
            version: version,
            to: .leader(partition),
            attempts: attempts
        ) {
            $0.responses.first?.partitionResponses.first?.errorCode
        }
    }

    func commit(
        offset: Int64,
        of partition: TopicPartition,
        group: String,
        via client: RetryingClient,
        attempts: Int = RetryingClient.maxAttempts
    ) async -> Outcome<TxnOffsetCommitResponse> {
        var part = TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition()
        part.partitionIndex = partition.partition
        part.committedOffset = offset
        var topic = TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic()
        topic.name = partition.topic
        topic.partitions = [part]
        var request = TxnOffsetCommitRequest()
        request.transactionalId = transactionalID
        (request.producerId, request.producerEpoch) = (producerID, epoch)
        request.groupId = group
        request.topics = [topic]
        return await client.send(
            request,
            version: isV2 ? 5 : 3,
            to: .groupCoordinator(group),
            attempts: attempts
        ) { $0.topics.first?.partitions.first?.errorCode }
    }

    func end(
        _ outcome: TransactionMarker.Outcome,
        via client: RetryingClient,
        attempts: Int = RetryingClient.maxAttempts
    ) async -> Outcome<EndTxnResponse> {
        var request = EndTxnRequest()
        request.transactionalId = transactionalID
        (request.producerId, request.producerEpoch) = (producerID, epoch)
        request.committed = outcome == .commit
        let version: Int16 = isV2 ? 5 : 3
        return await client.send(request, version: version, to: coordinator, attempts: attempts) {
            $0.errorCode
        }
    }
}

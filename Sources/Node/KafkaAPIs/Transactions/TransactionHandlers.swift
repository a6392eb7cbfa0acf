import ClientWorkarounds
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import RecordAPIs
import Security

extension ErrorCode {
    /// Versions from before PRODUCER_FENCED report it as INVALID_PRODUCER_EPOCH.
    func wireValue(knowsProducerFenced: Bool) -> Int16 {
        (self == .producerFenced && !knowsProducerFenced ? .invalidProducerEpoch : self).rawValue
    }
}

/// AddPartitionsToTxn: from clients up to version 3, and in Kafka's form for brokers after that.
struct AddPartitionsToTxnHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5

    private typealias Transaction = AddPartitionsToTxnRequest.AddPartitionsToTxnTransaction
    private typealias TopicResult = AddPartitionsToTxnResponse.AddPartitionsToTxnTopicResult

    let cache: MetadataCache
    let transactions: TransactionService

    func handle(
        _ request: AddPartitionsToTxnRequest,
        _ context: RequestContext
    ) async -> AddPartitionsToTxnResponse? {
        var response = AddPartitionsToTxnResponse()
        guard context.apiVersion >= 4 else {
            var transaction = Transaction()
            transaction.transactionalId = request.v3AndBelowTransactionalId
            transaction.producerId = request.v3AndBelowProducerId
            transaction.producerEpoch = request.v3AndBelowProducerEpoch
            transaction.topics = request.v3AndBelowTopics
            response.resultsByTopicV3AndBelow = await results(of: transaction, context)
            return response
        }
        for transaction in request.transactions.distinct(by: \.transactionalId) {
            var result = AddPartitionsToTxnResponse.AddPartitionsToTxnResult()
            result.transactionalId = transaction.transactionalId
            result.topicResults = await results(of: transaction, context)
            response.resultsByTransaction.append(result)
        }
        return response
    }

    private func results(
        of transaction: Transaction,
        _ context: RequestContext
    ) async -> [TopicResult] {
        let version = context.apiVersion
        let partitions = transaction.topics.flatMap { topic in
            topic.partitions.map { TopicPartition(topic: topic.name, partition: $0) }
        }.distinct(by: \.self)
        let codes = await add(partitions, to: transaction, version, context.access)
        var results: [TopicResult] = []
        var indices: [String: Int] = [:]
        for partition in partitions {
            let index = indices[partition.topic] ?? results.count
            if index == results.count {
                indices[partition.topic] = index
                results.append(TopicResult())
                results[index].name = partition.topic
            }
            var result = AddPartitionsToTxnResponse.AddPartitionsToTxnPartitionResult()
            result.partitionIndex = partition.partition
            result.partitionErrorCode = (codes[partition] ?? .operationNotAttempted)
                .wireValue(knowsProducerFenced: version >= 2)
            results[index].resultsByPartition.append(result)
        }
        return results
    }

    /// If any partition is refused, none is added, and the others have no code.
    private func add(
        _ partitions: [TopicPartition],
        to transaction: Transaction,
        _ version: Int16,
        _ access: Access
    ) async -> [TopicPartition: ErrorCode] {
        let image = cache.image
        var refused: [TopicPartition: ErrorCode] = [:]
        for partition in partitions {
            if let topic = InternalTopic(rawValue: partition.topic),
                topic != .consumerOffsets || version < 4
            {
                refused[partition] = .topicAuthorizationFailed
            } else if version < 4,
                let denial = access.denial(of: .write, on: .topic(partition.topic))
            {
                refused[partition] = denial.error
            } else if image.group(of: partition.topic, partition.partition) == nil {
                refused[partition] = .unknownTopicOrPartition
            }
        }
        guard refused.isEmpty else { return refused }
        let id = transaction.transactionalId
        let producer = ProducerIdentity(
            id: transaction.producerId,
            epoch: transaction.producerEpoch
        )
        guard version < 4 else {
            return await transactions.verify(
                id: id,
                producer: producer,
                partitions: partitions,
                adds: !transaction.verifyOnly
            )
        }
        let reply = await transactions.submit(.add(partitions, producer, .original), for: id)
        return Dictionary(uniqueKeysWithValues: partitions.map { ($0, reply.code) })
    }
}

/// AddOffsetsToTxn: adds the group's partition of `__consumer_offsets` to the transaction.
struct AddOffsetsToTxnHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...4
    let cache: MetadataCache
    let transactions: TransactionService
    let creator: TopicCreator
    let stalls: StalledTransactions

    func handle(
        _ request: AddOffsetsToTxnRequest,
        _ context: RequestContext
    ) async -> AddOffsetsToTxnResponse? {
        let code = await add(request)
        if code == .none {
            stalls.offsetsAdded(
                of: request.groupId,
                to: request.transactionalId,
                by: context.client
            )
        }
        var response = AddOffsetsToTxnResponse()
        response.errorCode = code.wireValue(knowsProducerFenced: context.apiVersion >= 2)
        return response
    }

    private func add(_ request: AddOffsetsToTxnRequest) async -> ErrorCode {
        let name = InternalTopic.consumerOffsets.rawValue
        // The group's partition depends on their number, which is fixed once the topic exists.
        // If creating it fails, the client retries, and FindCoordinator reports why.
        if cache.image.topic(name) == nil {
            try? await creator.createOnDemand(name)
        }
        guard let count = cache.image.topic(name)?.partitions.count, count > 0 else {
            return .coordinatorLoadInProgress
        }
        let index = OffsetsPartitioner.partition(of: request.groupId, count: Int32(count))
        let producer = ProducerIdentity(id: request.producerId, epoch: request.producerEpoch)
        return await transactions.submit(
            .add([TopicPartition(topic: name, partition: index)], producer, .original),
            for: request.transactionalId
        ).code
    }
}

/// EndTxn: responds once the outcome is committed; the markers follow.
struct EndTxnHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...5
    let transactions: TransactionService
    let stalls: StalledTransactions

    func handle(_ request: EndTxnRequest, _ context: RequestContext) async -> EndTxnResponse? {
        stalls.transactionEnds(on: context.client)
        let reply = await transactions.submit(
            .end(
                request.committed ? .commit : .abort,
                ProducerIdentity(id: request.producerId, epoch: request.producerEpoch),
                context.apiVersion >= 5 ? .epochPerTransaction : .original
            ),
            for: request.transactionalId
        )
        var response = EndTxnResponse()
        response.errorCode = reply.code.wireValue(knowsProducerFenced: context.apiVersion >= 2)
        response.producerId = reply.producer?.id ?? -1
        response.producerEpoch = reply.producer?.epoch ?? -1
        return response
    }
}

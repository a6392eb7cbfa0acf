import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Patterns
import Platform
import RecordAPIs

/// DescribeTransactions: the state and partitions of each id's latest transaction.
struct DescribeTransactionsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0
    let transactions: TransactionService

    func handle(
        _ request: DescribeTransactionsRequest,
        _ context: RequestContext
    ) async throws(ConnectionEnd) -> DescribeTransactionsResponse? {
        var response = DescribeTransactionsResponse()
        var size = ResponseSize(limit: context.limits.maxResponseBytes)
        for id in request.transactionalIds.distinct(by: \.self) {
            let entry = await describe(id)
            for topic in entry.topics {
                try size.add(topic.topic.utf8.count + 4 * topic.partitions.count)
            }
            response.transactionStates.append(entry)
        }
        return response
    }

    private func describe(_ id: String) async -> DescribeTransactionsResponse.TransactionState {
        var entry = DescribeTransactionsResponse.TransactionState()
        entry.transactionalId = id
        guard !id.isEmpty else {
            entry.errorCode = ErrorCode.invalidRequest.rawValue
            return entry
        }
        guard let found = await transactions.read(key: id, { $0.describe(id) }) else {
            entry.errorCode = await transactions.refusal(key: id).rawValue
            return entry
        }
        guard let metadata = found else {
            entry.errorCode = ErrorCode.transactionalIdNotFound.rawValue
            return entry
        }
        entry.transactionState = metadata.state.name
        entry.transactionTimeoutMs = metadata.timeoutMilliseconds
        entry.transactionStartTimeMs = metadata.startTimestamp.rawValue
        (entry.producerId, entry.producerEpoch) = (metadata.producer.id, metadata.producer.epoch)
        entry.topics = metadata.partitionsByTopic.map { name, partitions in
            var topic = DescribeTransactionsResponse.TopicData()
            (topic.topic, topic.partitions) = (name, partitions)
            return topic
        }
        return entry
    }
}

/// ListTransactions: the transactions of every coordinator on this node.
struct ListTransactionsHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...2

    /// Includes the two transient states of Kafka, which no id has here.
    private static let stateNames = Set(
        TransactionState.allCases.map(\.name) + ["Dead", "PrepareEpochFence"]
    )

    let transactions: TransactionService
    let clock: ClusterClock

    func handle(
        _ request: ListTransactionsRequest,
        _ context: RequestContext
    ) async -> ListTransactionsResponse? {
        var response = ListTransactionsResponse()
        var pattern: Pattern?
        if let text = request.transactionalIdPattern, !text.isEmpty {
            pattern = try? Pattern(text)
            guard pattern != nil else {
                response.errorCode = ErrorCode.invalidRegularExpression.rawValue
                return response
            }
        }
        let (states, producerIDs) = (Set(request.stateFilters), Set(request.producerIdFilters))
        let (now, minDuration) = (clock.now, request.durationFilter)
        let found = await transactions.readAll { shard in
            shard.transactions.filter { _, metadata in
                (states.isEmpty || states.contains(metadata.state.name))
                    && (producerIDs.isEmpty || producerIDs.contains(metadata.producer.id))
                    && (minDuration < 0
                        || now.rawValue &- metadata.startTimestamp.rawValue > minDuration)
            }
        }
        guard let found else {
            response.errorCode = ErrorCode.coordinatorLoadInProgress.rawValue
            return response
        }
        response.unknownStateFilters = states.subtracting(Self.stateNames).sorted()
        for (id, metadata) in found.joined() where pattern?.matchesWhole(id) ?? true {
            var entry = ListTransactionsResponse.TransactionState()
            entry.transactionalId = id
            entry.producerId = metadata.producer.id
            entry.transactionState = metadata.state.name
            response.transactionStates.append(entry)
        }
        response.transactionStates.sort { $0.transactionalId < $1.transactionalId }
        return response
    }
}

import Bytes
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions

/// The result for one partition of a fetch.
///
/// A copy costs ten retains and releases, so results are changed in place, as `inout`.
struct FetchResult: Sendable {
    /// The partition's slot in the session, and its position in the serving order.
    let slot: Int
    let turn: Int
    /// `nil` for a partition that does not exist, or that the client may not read.
    var groupID: UInt64?
    /// Whether the consumer is served here, because a referral to a follower has failed.
    var staysHere = false
    var outcome: ReadOutcome
}

/// The results for the due partitions of a fetch, at the same indices as ``FetchSession/due``.
struct FetchResults {
    var found: [FetchResult] = []
    /// The indices of the results, in serving order.
    private(set) var order: [Int] = []

    /// Call it after adding to ``found``.
    mutating func sort() {
        order.append(contentsOf: order.count..<found.count)
        order.sort { [found] in found[$0].turn < found[$1].turn }
    }

    mutating func empty() {
        found.emptyForNextFetch()
        order.emptyForNextFetch()
    }

    /// Builds the response, which takes the records, and records in the session what the client is
    /// sent.
    mutating func takeResponse(to plan: FetchPlan) -> FetchResponse {
        var builder = ResponseBuilder(plan, expecting: order.count)
        var unknown: [Int] = []
        for index in order where builder.isNews(&found[index]) {
            if found[index].outcome.error.isOfUnknownPartition {
                unknown.append(index)
            } else {
                builder.append(&found[index])
            }
        }
        // Kafka lists unknown partitions last.
        for index in unknown { builder.append(&found[index]) }
        return builder.finish()
    }
}

private struct ResponseBuilder {
    private let plan: FetchPlan
    private let expected: Int
    private var topics: [FetchResponse.FetchableTopicResponse] = []
    /// The partitions of the last topic, and the slot of the first of them.
    private var partitions: [FetchResponse.PartitionData] = []
    private var first = 0

    init(_ plan: FetchPlan, expecting count: Int) {
        self.plan = plan
        expected = count
    }

    func isNews(_ result: inout FetchResult) -> Bool {
        let isIncremental = plan.isIncremental
        return plan.session.noteSent(result.outcome, at: result.slot, servesLast: isIncremental)
            || !isIncremental
    }

    mutating func append(_ result: inout FetchResult) {
        let session = plan.session
        if !partitions.isEmpty, !session.haveOneTopic(result.slot, first) { endTopic() }
        if partitions.isEmpty {
            first = result.slot
            // Most responses have one topic.
            if topics.isEmpty { partitions.reserveCapacity(expected) }
        }
        partitions.append(FetchResponse.PartitionData())
        partitions[partitions.count - 1].fill(
            session.keys[result.slot].index,
            from: &result.outcome,
            isReadCommitted: session.terms.isReadCommitted
        )
    }

    private mutating func endTopic() {
        var topic = FetchResponse.FetchableTopicResponse()
        topic.topic = plan.session.keys[first].topic
        topic.topicId = plan.session.keys[first].topicID
        swap(&topic.partitions, &partitions)
        topics.append(topic)
    }

    mutating func finish() -> FetchResponse {
        if !partitions.isEmpty { endTopic() }
        var response = FetchResponse()
        (response.sessionId, response.responses) = (plan.sessionID, topics)
        return response
    }
}

extension FetchResponse.PartitionData {
    fileprivate mutating func fill(
        _ index: Int32,
        from outcome: inout ReadOutcome,
        isReadCommitted: Bool
    ) {
        partitionIndex = index
        errorCode = outcome.error.rawValue
        highWatermark = outcome.highWatermark.rawValue
        lastStableOffset = outcome.lastStableOffset.rawValue
        logStartOffset = outcome.logStartOffset.rawValue
        // Null where Kafka does not look for aborted transactions.
        let hasList =
            outcome.error.isOfUnknownPartition || isReadCommitted && !outcome.mustBeReported
        if !hasList {
            abortedTransactions = nil
        } else if !outcome.records.isEmpty, !outcome.aborted.isEmpty {
            abortedTransactions = outcome.aborted.map { aborted in
                var entry = FetchResponse.AbortedTransaction()
                entry.producerId = aborted.producerID
                entry.firstOffset = aborted.firstOffset.rawValue
                return entry
            }
        }
        records = exchange(&outcome.records, with: ByteRope())
        if let diverging = outcome.diverging {
            divergingEpoch.epoch = diverging.epoch.rawValue
            divergingEpoch.endOffset = diverging.endOffset.rawValue
        }
        if let leader = outcome.leader, let id = leader.id {
            currentLeader.leaderId = id.rawValue
            currentLeader.leaderEpoch = leader.epoch.rawValue
        }
        if let replica = outcome.preferredReplica { preferredReadReplica = replica.rawValue }
    }
}

extension ErrorCode {
    /// Whether the partition is unknown to the client; an unauthorized one looks the same whether
    /// it exists or not.
    fileprivate var isOfUnknownPartition: Bool {
        self == .unknownTopicOrPartition || self == .unknownTopicId
            || self == .topicAuthorizationFailed
    }
}

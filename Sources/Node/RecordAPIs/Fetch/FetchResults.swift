import Bytes
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions

/// What was found for one partition of a fetch.
struct FetchResult: Sendable {
    /// Where the session has the partition, and its turn there.
    let slot: Int
    let turn: Int
    /// `nil` for a partition that does not exist, or that the client may not read.
    var groupID: UInt64?
    /// The consumer is not sent to a follower, because that was in vain.
    var staysHere = false
    var outcome: ReadOutcome
}

/// What was found for the partitions of a fetch that are due, in the places of ``FetchSession/due``.
struct FetchResults {
    var found: [FetchResult] = []
    /// The places, in the order in which their partitions are served.
    private(set) var order: [Int] = []

    /// Must follow additions to ``found``.
    mutating func sort() {
        order.append(contentsOf: order.count..<found.count)
        order.sort { [found] in found[$0].turn < found[$1].turn }
    }

    mutating func empty() {
        found.emptyForNextFetch()
        order.emptyForNextFetch()
    }

    /// The response, and in the session a note of what the client has been told.
    func response(to plan: FetchPlan) -> FetchResponse {
        var response = FetchResponse()
        response.sessionId = plan.sessionID
        let session = plan.session
        var unknown: [Int] = []
        var partitions: [FetchResponse.PartitionData] = []
        /// The slot of the first of `partitions`, which are of one topic.
        var first = 0
        func endTopic() {
            var topic = FetchResponse.FetchableTopicResponse()
            topic.topic = session.keys[first].topic
            topic.topicId = session.keys[first].topicID
            swap(&topic.partitions, &partitions)
            response.responses.append(topic)
        }
        func append(_ place: Int) {
            let slot = found[place].slot
            if !partitions.isEmpty, !session.keys[slot].hasTopic(of: session.keys[first]) {
                endTopic()
            }
            if partitions.isEmpty { first = slot }
            partitions.append(
                FetchResponse.PartitionData(
                    session.keys[slot].index,
                    found[place].outcome,
                    isReadCommitted: session.terms.isReadCommitted
                )
            )
        }
        for place in order {
            let isNew = session.noteSent(
                found[place].outcome,
                at: found[place].slot,
                servesLast: plan.isIncremental
            )
            if plan.isIncremental && !isNew { continue }
            if found[place].outcome.isOfUnknownPartition {
                unknown.append(place)
            } else {
                append(place)
            }
        }
        // Kafka lists them last.
        for place in unknown { append(place) }
        if !partitions.isEmpty { endTopic() }
        return response
    }
}

extension FetchResponse.PartitionData {
    fileprivate init(_ index: Int32, _ outcome: ReadOutcome, isReadCommitted: Bool) {
        self.init()
        partitionIndex = index
        errorCode = outcome.error.rawValue
        highWatermark = outcome.highWatermark
        lastStableOffset = outcome.lastStableOffset
        logStartOffset = outcome.logStartOffset
        records = outcome.records
        // Null where Kafka does not look for aborted transactions.
        let hasList = outcome.isOfUnknownPartition || isReadCommitted && !outcome.mustBeTold
        if !hasList {
            abortedTransactions = nil
        } else if !outcome.records.isEmpty {
            abortedTransactions = outcome.aborted.map { aborted in
                var entry = FetchResponse.AbortedTransaction()
                entry.producerId = aborted.producerID
                entry.firstOffset = aborted.firstOffset.rawValue
                return entry
            }
        }
        if let diverging = outcome.diverging {
            divergingEpoch.epoch = diverging.epoch
            divergingEpoch.endOffset = diverging.endOffset
        }
        if let leader = outcome.leader, let id = leader.id {
            currentLeader.leaderId = id
            currentLeader.leaderEpoch = leader.epoch
        }
        if let replica = outcome.preferredReplica { preferredReadReplica = replica }
    }
}

extension ReadOutcome {
    /// Unknown to its client: a forbidden partition looks the same whether it exists or not.
    fileprivate var isOfUnknownPartition: Bool {
        error == .unknownTopicOrPartition || error == .unknownTopicId
            || error == .topicAuthorizationFailed
    }
}

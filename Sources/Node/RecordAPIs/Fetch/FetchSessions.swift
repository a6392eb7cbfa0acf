import Bytes
import KafkaMessages
import KafkaProtocol
import KafkaServer
import LogStorage
import NodeCore
import Partitions
import Platform
import Synchronization

/// What one fetch asks for, after its session is taken into account.
struct FetchPlan: Sendable {
    struct Partition: Sendable, Equatable {
        var topic: String
        var topicID: KafkaUUID
        var index: Int32
        var fetchOffset: Int64
        var maxBytes: Int
        var currentLeaderEpoch: Int32
        var lastFetchedEpoch: Int32
    }

    var partitions: [Partition] = []
    /// 0 for a fetch without a session.
    var sessionID: Int32 = 0
    /// Answer only what is new.
    var isIncremental = false
    var isReadCommitted = false
    var usesTopicIDs = false
}

/// What was found for one partition of a plan.
struct FetchResult: Sendable {
    var groupID: UInt64 = 0
    var outcome: ReadOutcome
}

/// The incremental fetch sessions of one event loop (KIP-227).
///
/// A session belongs to the connection that opened it; a client that comes back over another is
/// told that the session is gone and opens a new one, as the protocol provides.
package actor FetchSessions: LoopActor {
    package nonisolated let loop: EventLoop

    enum Opening {
        case plan(FetchPlan)
        case rejected(ErrorCode)
    }

    private let capacity: Int
    private var sessions: [Int32: FetchSession] = [:]
    private var generator: SeededGenerator
    /// A session unused for so long gives way to a new one when there is no room.
    private static let evictableAfter = Int64.seconds(120)
    /// Of all sessions; whoever comes then names all it reads in each request.
    private let maxPartitions: Int
    private static let bytesPerPartition = 256
    /// No topic has a longer name; a session does not keep one.
    private static let longestName = 249
    private var partitionCount = 0

    /// The sessions take about `memoryBytes` at most.
    package init(
        loop: EventLoop,
        capacity: Int,
        memoryBytes: Int = .max,
        generator: SeededGenerator
    ) {
        self.loop = loop
        self.capacity = capacity
        maxPartitions = min(500_000, memoryBytes / Self.bytesPerPartition)
        self.generator = generator
    }

    /// Plans a fetch; its partitions take the memory of `buffer`, which must be empty.
    func open(
        _ request: FetchRequest,
        usesTopicIDs: Bool,
        buffer: inout [FetchPlan.Partition]
    ) -> Opening {
        Self.listPartitions(of: request, usesTopicIDs: usesTopicIDs, in: &buffer)
        var plan = FetchPlan(
            isReadCommitted: request.isolationLevel == 1,
            usesTopicIDs: usesTopicIDs
        )
        guard request.isIncremental else {
            Self.removeDuplicates(from: &buffer)
            plan.partitions = buffer
            if request.sessionId != 0 { remove(request.sessionId) }
            if request.sessionEpoch == 0 { plan.sessionID = makeSession(for: plan) }
            return .plan(plan)
        }
        guard let session = sessions[request.sessionId] else {
            return .rejected(.fetchSessionIdNotFound)
        }
        guard session.epoch == request.sessionEpoch, session.usesTopicIDs == usesTopicIDs else {
            let isInStep = session.epoch == request.sessionEpoch
            return .rejected(isInStep ? .fetchSessionTopicIdError : .invalidFetchSessionEpoch)
        }
        session.advance(at: loop.clock.monotonicNanoseconds)
        partitionCount -= session.count
        session.put(buffer)
        session.forget(request.forgottenTopicsData)
        let fits = canKeep(session.count, adding: buffer)
        partitionCount += session.count
        // A session ends with its last partition.
        guard session.count > 0 else {
            remove(request.sessionId)
            Self.removeDuplicates(from: &buffer)
            plan.partitions = buffer
            return .plan(plan)
        }
        guard fits else {
            remove(request.sessionId)
            return .rejected(.fetchSessionIdNotFound)
        }
        session.listPartitions(in: &buffer)
        plan.partitions = buffer
        plan.sessionID = request.sessionId
        plan.isIncremental = true
        return .plan(plan)
    }

    private func canKeep(_ count: Int, adding added: [FetchPlan.Partition]) -> Bool {
        partitionCount + count <= maxPartitions
            && added.allSatisfy { $0.topic.utf8.count <= Self.longestName }
    }

    /// Has the session end with the connection: a client that comes back opens another.
    nonisolated func keep(_ id: Int32, for client: ClientConnection) {
        let inbox = client.state(FetchInbox.self)
        let earlier = inbox.session.exchange(id, ordering: .relaxed)
        guard earlier == 0 else {
            return loop.execute { self.onLoop { $0.remove(earlier) } }
        }
        _ = client.onEnd { [self] in
            let id = inbox.session.load(ordering: .relaxed)
            loop.execute { self.onLoop { $0.remove(id) } }
        }
    }

    /// The new session's id, or 0 when there is no room for one.
    private func makeSession(for plan: FetchPlan) -> Int32 {
        guard canKeep(plan.partitions.count, adding: plan.partitions) else { return 0 }
        let now = loop.clock.monotonicNanoseconds
        if sessions.count >= capacity {
            guard
                let oldest = sessions.min(by: {
                    ($0.value.lastUsed, $0.key) < ($1.value.lastUsed, $1.key)
                }),
                now - oldest.value.lastUsed > Self.evictableAfter
            else { return 0 }
            remove(oldest.key)
        }
        var id: Int32
        repeat {
            id = Int32(truncatingIfNeeded: generator.next() & 0x7fff_ffff)
        } while id == 0 || sessions[id] != nil
        let session = FetchSession(usesTopicIDs: plan.usesTopicIDs, at: now)
        session.put(plan.partitions)
        sessions[id] = session
        partitionCount += session.count
        return id
    }

    private func remove(_ id: Int32) {
        partitionCount -= sessions.removeValue(forKey: id)?.count ?? 0
    }

    /// The response, and in the session a note of what the client has been told.
    func close(_ plan: FetchPlan, _ results: [FetchResult]) -> FetchResponse {
        var response = FetchResponse()
        response.sessionId = plan.sessionID
        // Gone if its connection has ended; its id may then be that of another.
        var session = plan.sessionID == 0 ? nil : sessions[plan.sessionID]
        if session?.count != plan.partitions.count { session = nil }
        var unknown: [Int] = []
        for (place, partition) in plan.partitions.enumerated() {
            let outcome = results[place].outcome
            let isNew = session?.note(outcome, at: place) ?? true
            if plan.isIncremental && !isNew { continue }
            if outcome.isOfUnknownPartition {
                unknown.append(place)
            } else {
                append(partition, outcome, of: plan, to: &response)
            }
        }
        // Kafka lists them last.
        for place in unknown {
            append(plan.partitions[place], results[place].outcome, of: plan, to: &response)
        }
        if plan.isIncremental { session?.moveServedLast(results) }
        return response
    }

    private func append(
        _ partition: FetchPlan.Partition,
        _ outcome: ReadOutcome,
        of plan: FetchPlan,
        to response: inout FetchResponse
    ) {
        var data = FetchResponse.PartitionData()
        data.partitionIndex = partition.index
        data.errorCode = outcome.error.rawValue
        data.highWatermark = outcome.highWatermark
        data.lastStableOffset = outcome.lastStableOffset
        data.logStartOffset = outcome.logStartOffset
        data.records = outcome.records
        // Null where Kafka does not look for aborted transactions.
        let hasList = outcome.isOfUnknownPartition || plan.isReadCommitted && !outcome.mustBeTold
        if !hasList {
            data.abortedTransactions = nil
        } else if !outcome.records.isEmpty {
            data.abortedTransactions = outcome.aborted.map { aborted in
                var entry = FetchResponse.AbortedTransaction()
                entry.producerId = aborted.producerID
                entry.firstOffset = aborted.firstOffset.rawValue
                return entry
            }
        }
        if let diverging = outcome.diverging {
            data.divergingEpoch.epoch = diverging.epoch
            data.divergingEpoch.endOffset = diverging.endOffset
        }
        if let leader = outcome.leader, let id = leader.id {
            data.currentLeader.leaderId = id
            data.currentLeader.leaderEpoch = leader.epoch
        }
        if let replica = outcome.preferredReplica { data.preferredReadReplica = replica }
        let last = response.responses.count - 1
        if last >= 0, response.responses[last].topic == partition.topic,
            response.responses[last].topicId == partition.topicID
        {
            response.responses[last].partitions.append(data)
            return
        }
        var topic = FetchResponse.FetchableTopicResponse()
        topic.topic = partition.topic
        topic.topicId = partition.topicID
        topic.partitions.append(data)
        response.responses.append(topic)
    }

    private static func listPartitions(
        of request: FetchRequest,
        usesTopicIDs: Bool,
        in partitions: inout [FetchPlan.Partition]
    ) {
        partitions.reserveCapacity(request.topics.reduce(0) { $0 + $1.partitions.count })
        for topic in request.topics {
            for partition in topic.partitions {
                partitions.append(
                    FetchPlan.Partition(
                        topic: usesTopicIDs ? "" : topic.topic,
                        topicID: usesTopicIDs ? topic.topicId : .zero,
                        index: partition.partition,
                        fetchOffset: partition.fetchOffset,
                        maxBytes: max(0, Int(partition.partitionMaxBytes)),
                        currentLeaderEpoch: partition.currentLeaderEpoch,
                        lastFetchedEpoch: partition.lastFetchedEpoch
                    )
                )
            }
        }
    }

    /// A partition that is named again keeps its first place and takes its last values.
    private static func removeDuplicates(from partitions: inout [FetchPlan.Partition]) {
        guard partitions.count > 1 else { return }
        var places = [FetchSession.Key: Int](minimumCapacity: partitions.count)
        for index in partitions.indices {
            let partition = partitions[index]
            let key = FetchSession.Key(partition)
            let place = places[key] ?? places.count
            places[key] = place
            partitions[place] = partition
        }
        partitions.removeLast(partitions.count - places.count)
    }
}

extension ReadOutcome {
    /// Unknown to its client: a forbidden partition looks the same whether it exists or not.
    fileprivate var isOfUnknownPartition: Bool {
        error == .unknownTopicOrPartition || error == .unknownTopicId
            || error == .topicAuthorizationFailed
    }
}

import Bytes
import KafkaMessages
import KafkaProtocol
import LogStorage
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

    var partitions: [Partition]
    /// 0 for a fetch without a session.
    var sessionID: Int32
    /// Answer only what is new.
    var isIncremental: Bool
    var isReadCommitted: Bool
    var usesTopicIDs: Bool
}

extension FetchRequest {
    /// Epoch 0 opens a session and -1 wants none; any other continues one.
    var isIncremental: Bool { sessionEpoch != 0 && sessionEpoch != -1 }
}

/// What was found for one partition of a plan.
struct FetchResult: Sendable {
    var topic = ""
    var groupID: UInt64 = 0
    var outcome: ReadOutcome
}

/// The incremental fetch sessions of one event loop (KIP-227).
///
/// A session belongs to the connection that opened it; a client that comes back over another is
/// told that the session is gone and opens a new one, as the protocol provides.
actor FetchSessions: LoopActor {
    nonisolated let loop: EventLoop

    private struct Key: Hashable {
        let topic: String
        let topicID: KafkaUUID
        let index: Int32
    }

    private struct Entry {
        var partition: FetchPlan.Partition
        /// What the client was last told; `nil` before it was told anything.
        var told: (highWatermark: Int64, lastStableOffset: Int64, logStartOffset: Int64)?
    }

    private struct Session {
        var epoch: Int32
        var order: [Key] = []
        var entries: [Key: Entry] = [:]
        var lastUsed: Int64
        let usesTopicIDs: Bool
    }

    enum Opening {
        case plan(FetchPlan)
        case rejected(ErrorCode)
    }

    private let capacity: Int
    private var sessions: [Int32: Session] = [:]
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
    init(loop: EventLoop, capacity: Int, memoryBytes: Int = .max, generator: SeededGenerator) {
        self.loop = loop
        self.capacity = capacity
        maxPartitions = min(500_000, memoryBytes / Self.bytesPerPartition)
        self.generator = generator
    }

    func open(_ request: FetchRequest, usesTopicIDs: Bool) -> Opening {
        var plan = FetchPlan(
            partitions: Self.partitions(of: request, usesTopicIDs: usesTopicIDs),
            sessionID: 0,
            isIncremental: false,
            isReadCommitted: request.isolationLevel == 1,
            usesTopicIDs: usesTopicIDs
        )
        guard request.isIncremental else {
            if request.sessionId != 0 { _ = take(request.sessionId) }
            if request.sessionEpoch == 0 { plan.sessionID = makeSession(for: plan) }
            return .plan(plan)
        }
        guard var session = take(request.sessionId) else {
            return .rejected(.fetchSessionIdNotFound)
        }
        guard session.epoch == request.sessionEpoch, session.usesTopicIDs == usesTopicIDs else {
            keep(session, as: request.sessionId)
            let isInStep = session.epoch == request.sessionEpoch
            return .rejected(isInStep ? .fetchSessionTopicIdError : .invalidFetchSessionEpoch)
        }
        session.epoch = session.epoch == Int32.max ? 1 : session.epoch + 1
        session.lastUsed = loop.clock.monotonicNanoseconds
        for partition in plan.partitions { Self.put(partition, into: &session) }
        Self.forget(request.forgottenTopicsData, in: &session)
        // A session ends with its last partition.
        guard !session.entries.isEmpty else { return .plan(plan) }
        guard canKeep(session.entries.count, adding: plan.partitions) else {
            return .rejected(.fetchSessionIdNotFound)
        }
        plan.partitions = session.order.compactMap { session.entries[$0]?.partition }
        plan.sessionID = request.sessionId
        plan.isIncremental = true
        keep(session, as: request.sessionId)
        return .plan(plan)
    }

    private func canKeep(_ count: Int, adding added: [FetchPlan.Partition]) -> Bool {
        partitionCount + count <= maxPartitions
            && added.allSatisfy { $0.topic.utf8.count <= Self.longestName }
    }

    private static func forget(_ topics: [FetchRequest.ForgottenTopic], in session: inout Session) {
        guard !topics.isEmpty else { return }
        for topic in topics {
            for index in topic.partitions {
                session.entries[Key(topic: topic.topic, topicID: topic.topicId, index: index)] = nil
            }
        }
        session.order = session.order.filter { session.entries[$0] != nil }
    }

    /// Has the session end with the connection: a client that comes back opens another.
    nonisolated func keep(_ id: Int32, for client: ClientConnection) {
        let earlier = client.fetchSession.exchange(id, ordering: .relaxed)
        guard earlier == 0 else {
            return loop.execute { self.onLoop { _ = $0.take(earlier) } }
        }
        _ = client.onEnd { [unowned client, self] in
            let id = client.fetchSession.load(ordering: .relaxed)
            loop.execute { self.onLoop { _ = $0.take(id) } }
        }
    }

    private static func key(_ partition: FetchPlan.Partition) -> Key {
        Key(topic: partition.topic, topicID: partition.topicID, index: partition.index)
    }

    private static func put(_ partition: FetchPlan.Partition, into session: inout Session) {
        let key = key(partition)
        if session.entries[key] == nil {
            session.order.append(key)
            session.entries[key] = Entry(partition: partition)
        } else {
            session.entries[key]?.partition = partition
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
            _ = take(oldest.key)
        }
        var id: Int32
        repeat {
            id = Int32(truncatingIfNeeded: generator.next() & 0x7fff_ffff)
        } while id == 0 || sessions[id] != nil
        var session = Session(epoch: 1, lastUsed: now, usesTopicIDs: plan.usesTopicIDs)
        for partition in plan.partitions { Self.put(partition, into: &session) }
        keep(session, as: id)
        return id
    }

    private func keep(_ session: Session, as id: Int32) {
        sessions[id] = session
        partitionCount += session.entries.count
    }

    private func take(_ id: Int32) -> Session? {
        let session = sessions.removeValue(forKey: id)
        partitionCount -= session?.entries.count ?? 0
        return session
    }

    /// The response, and in the session a note of what the client has been told.
    func close(_ plan: FetchPlan, _ results: [FetchResult]) -> FetchResponse {
        var response = FetchResponse()
        response.sessionId = plan.sessionID
        // Taken out, so that its tables are changed in place; gone if its connection has ended.
        var session = take(plan.sessionID)
        var served: Set<Key> = []
        var unknown: [Int] = []
        for (place, partition) in plan.partitions.enumerated() {
            let outcome = results[place].outcome
            let key = Self.key(partition)
            let offsets = (outcome.highWatermark, outcome.lastStableOffset, outcome.logStartOffset)
            if plan.isIncremental && !outcome.records.isEmpty { served.insert(key) }
            if plan.isIncremental, outcome.records.isEmpty, !outcome.mustBeTold,
                let told = session?.entries[key]?.told,
                told == offsets
            {
                continue
            }
            session?.entries[key]?.told = outcome.error == .none ? offsets : nil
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
        // Whoever had its turn is read last the next time, so that none waits for good.
        if served.count < plan.partitions.count, let order = session?.order, !served.isEmpty {
            session?.order = order.filter { !served.contains($0) } + order.filter(served.contains)
        }
        if let session { keep(session, as: plan.sessionID) }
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

    /// Each once: a partition that is named again keeps its first place and takes its last values.
    private static func partitions(
        of request: FetchRequest,
        usesTopicIDs: Bool
    ) -> [FetchPlan.Partition] {
        var partitions: [FetchPlan.Partition] = []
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
        guard partitions.count > 1 else { return partitions }
        var places = [Key: Int](minimumCapacity: partitions.count)
        for index in partitions.indices {
            let partition = partitions[index]
            let place = places[key(partition)] ?? places.count
            places[key(partition)] = place
            partitions[place] = partition
        }
        partitions.removeLast(partitions.count - places.count)
        return partitions
    }
}

extension ReadOutcome {
    /// Unknown to its client: a forbidden partition looks the same whether it exists or not.
    fileprivate var isOfUnknownPartition: Bool {
        error == .unknownTopicOrPartition || error == .unknownTopicId
            || error == .topicAuthorizationFailed
    }
}

import KafkaMessages
import KafkaProtocol
import KafkaServer
import NodeCore
import Partitions
import Platform
import Synchronization

/// The partitions and options of one fetch, after its session is applied.
struct FetchPlan: Sendable {
    let session: FetchSession
    /// 0 for a fetch without a session.
    var sessionID: Int32 = 0
    /// Whether the response includes only the partitions that have changed.
    var isIncremental = false
}

/// The incremental fetch sessions of one event loop (KIP-227).
///
/// A session belongs to the connection that opened it. A client that reconnects gets an error for
/// its session and opens a new one, as the protocol provides.
package actor FetchSessions: LoopActor {
    package nonisolated let loop: EventLoop

    enum Opening {
        case plan(FetchPlan)
        case rejected(ErrorCode)
    }

    nonisolated let steps: Counter
    private let shards: [PartitionShard]
    private let capacity: Int
    private var sessions: [Int32: FetchSession] = [:]
    private var generator: SeededGenerator
    /// When the cache is full, a session that was unused for this long is evicted for a new one.
    private static let evictableAfter = Nanoseconds.seconds(120)
    /// The limit on partitions in all sessions; beyond it, clients send full requests without a
    /// session.
    private let maxPartitions: Int
    private static let bytesPerPartition = 256
    /// No topic has a longer name, so a session never stores one.
    private static let longestName = 249
    private var partitionCount = 0

    /// The sessions take about `memoryBytes` at most.
    package init(
        loop: EventLoop,
        shards: [PartitionShard],
        capacity: Int,
        memoryBytes: Int = .max,
        metrics: MetricsRegistry,
        generator: SeededGenerator
    ) {
        self.loop = loop
        self.shards = shards
        self.capacity = capacity
        steps = metrics.counter(
            "chronik_fetch_partition_steps_total",
            "Steps that fetches took for single partitions."
        )
        maxPartitions = min(500_000, memoryBytes / Self.bytesPerPartition)
        self.generator = generator
    }

    /// Plans a fetch; one without a session uses `spare`, which must be empty.
    func open(_ request: FetchRequest, usesTopicIDs: Bool, spare: FetchSession) -> Opening {
        precondition(spare.count == 0, "\(spare.count) partitions remain from an earlier fetch")
        let now = loop.clock.monotonic
        func planInFull(in session: FetchSession) -> FetchPlan {
            session.usesTopicIDs = usesTopicIDs
            session.put(request.topics)
            return FetchPlan(session: session)
        }
        guard request.isIncremental else {
            if request.sessionId != 0 { remove(request.sessionId) }
            guard request.sessionEpoch == 0 else { return .plan(planInFull(in: spare)) }
            var plan = planInFull(in: FetchSession(on: shards, at: now))
            if canKeep(plan.session.size, adding: request) { plan.sessionID = add(plan.session) }
            return .plan(plan)
        }
        guard let session = sessions[request.sessionId] else {
            return .rejected(.fetchSessionIdNotFound)
        }
        guard session.epoch == request.sessionEpoch, session.usesTopicIDs == usesTopicIDs else {
            let isInStep = session.epoch == request.sessionEpoch
            return .rejected(isInStep ? .fetchSessionTopicIdError : .invalidFetchSessionEpoch)
        }
        session.advance(at: now)
        partitionCount -= session.size
        session.put(request.topics)
        session.forget(request.forgottenTopicsData)
        let fits = canKeep(session.size, adding: request)
        partitionCount += session.size
        // A session ends when its last partition is removed.
        guard session.count > 0 else {
            remove(request.sessionId)
            return .plan(planInFull(in: spare))
        }
        guard fits else {
            remove(request.sessionId)
            return .rejected(.fetchSessionIdNotFound)
        }
        return .plan(FetchPlan(session: session, sessionID: request.sessionId, isIncremental: true))
    }

    func isFetching(_ id: Int32) -> Bool { sessions[id]?.isFetching == true }

    private func canKeep(_ size: Int, adding request: FetchRequest) -> Bool {
        partitionCount + size <= maxPartitions
            && request.topics.allSatisfy {
                $0.topic.utf8.count <= Self.longestName || $0.partitions.isEmpty
            }
    }

    /// Ties the session to the connection; a client that reconnects opens another.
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

    /// Adds a session and returns its id, or 0 if the cache is full.
    private func add(_ session: FetchSession) -> Int32 {
        if sessions.count >= capacity {
            guard
                let oldest = sessions.min(by: {
                    ($0.value.lastUsed, $0.key) < ($1.value.lastUsed, $1.key)
                }),
                session.lastUsed - oldest.value.lastUsed > Self.evictableAfter
            else { return 0 }
            remove(oldest.key)
        }
        var id: Int32
        repeat {
            id = Int32(truncatingIfNeeded: generator.next() & 0x7fff_ffff)
        } while id == 0 || sessions[id] != nil
        session.keep()
        sessions[id] = session
        partitionCount += session.size
        return id
    }

    private func remove(_ id: Int32) {
        guard let session = sessions.removeValue(forKey: id) else { return }
        partitionCount -= session.size
        precondition(
            partitionCount >= 0 && (partitionCount == 0 || !sessions.isEmpty),
            "\(sessions.count) fetch sessions are counted as \(partitionCount) partitions"
        )
        session.close()
    }
}

import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import SchemaRegistry

/// Keeps this node's copy of the registry up to date by reading `_schemas` as a consumer does.
///
/// So it makes no difference whether the log is local, a link's mirror, or only in the bucket.
/// Callers that wait at the same time share one round of reads.
actor RegistryFollower: LoopActor {
    /// How long to wait for a leader, or for a read to make progress.
    static let timeout = Nanoseconds.seconds(10)
    static let pause = Nanoseconds.milliseconds(20)
    /// After this long without a read, unseen tombstones might soon be compacted away.
    private static let longestAbsence = SchemasTopic.tombstoneMilliseconds / 2

    private enum Indexing {
        case idle
        /// Versions were added since the last round began; a task will begin another.
        case due
        case running
    }

    nonisolated let loop: EventLoop
    private let owner: SchemasTopicOwner
    private let log: SchemaLog
    private let replica: RegistryReplica
    private let monitor: RegistryMonitor
    private let workers: SchemaWorkers
    /// The replica's position as of the last read.
    private(set) var position: SchemaLog.Position?
    private var lastRead: WallTime = 0
    private var waiting: [(confirms: Bool, done: UnsafeContinuation<RegistryError?, Never>)] = []
    private var isReading = false
    private var indexing = Indexing.idle
    private var isStopped = false

    init(
        _ replica: RegistryReplica,
        log: SchemaLog,
        owner: SchemasTopicOwner,
        monitor: RegistryMonitor,
        loop: EventLoop,
        workers: SchemaWorkers
    ) {
        self.replica = replica
        self.log = log
        self.owner = owner
        self.monitor = monitor
        self.loop = loop
        self.workers = workers
    }

    func stop() { isStopped = true }

    /// Runs `body` on the replica's worker, which every read needs: it must parse no schema.
    func withReplica<Value: Sendable>(
        _ body: @escaping @Sendable (RegistryReplica) throws -> Value
    ) async throws(RegistryError) -> Value {
        let result = await workers.replica.run { [replica] in Result { try body(replica) } }
        do {
            return try result.get()
        } catch {
            throw error as? RegistryError ?? RegistryError(.store, "\(error)")
        }
    }

    /// With `confirms`, success means that the replica has all that was acknowledged before the call.
    func catchUp(confirms: Bool = true) async -> RegistryError? {
        await withUnsafeContinuation { continuation in
            waiting.append((confirms, continuation))
            guard !isReading else { return }
            isReading = true
            Task(executorPreference: loop) { await self.readRounds() }
        }
    }

    /// Returns once all replayed versions are parsed, and the table has their records' names.
    func index() async -> Bool {
        while !isStopped {
            let step = try? await withReplica { replica -> RegistryStep<RegistryCore.Statistics> in
                replica.core.nextIndexJob().map { .needs([$0]) } ?? .done(replica.publish())
            }
            switch step {
            case nil: return false
            case .done(let statistics):
                monitor.update(statistics)
                return true
            case .needs(let jobs): for job in jobs { await workers.run(job) }
            }
        }
        return false
    }

    private func startIndexing() {
        guard exchange(&indexing, with: .due) == .idle else { return }
        Task(executorPreference: loop) { await self.indexRounds() }
    }

    private func indexRounds() async {
        while exchange(&indexing, with: .running) == .due { _ = await index() }
        indexing = .idle
    }

    private func readRounds() async {
        while !waiting.isEmpty {
            let served = exchange(&waiting, with: [])
            var failure: RegistryError?
            do {
                try await read(confirms: served.contains(where: \.confirms))
            } catch {
                failure = error
            }
            monitor.read(failedWith: failure)
            for waiter in served { waiter.done.resume(returning: failure) }
        }
        isReading = false
    }

    private func startOver(in groupID: UInt64?) async throws(RegistryError) {
        let start = groupID.map { SchemaLog.Position(groupID: $0) }
        position = start
        lastRead = loop.clock.wall
        monitor.update(
            try await withReplica {
                $0.startOver(at: start)
                return $0.publish()
            }
        )
    }

    private func read(confirms: Bool) async throws(RegistryError) {
        var deadline = loop.clock.monotonic + Self.timeout
        // The log's end in the first response, so that ongoing writes cannot keep the round from
        // ending.
        var target: Offset?
        while true {
            let groupID = try await owner.find(confirms: confirms)?.partitions.first?.groupID
            let absence = loop.clock.wall - lastRead
            if groupID != position?.groupID || groupID != nil && absence > Self.longestAbsence {
                try await startOver(in: groupID)
                target = nil
            }
            guard let start = position else { return }
            let response = await log.read(from: start, confirms: confirms && target == nil)
            switch response.status {
            case .done, .doneBeforeOthers:
                lastRead = loop.clock.wall
                let end = target ?? response.end
                target = end
                try await apply(response, after: start, through: end)
                if position?.offset ?? end >= end { return }
                if position != start { deadline = loop.clock.monotonic + Self.timeout }
            case .mismatch:
                try await startOver(in: groupID)
                target = nil
            case .refused, .unknown: await loop.sleep(for: Self.pause)
            }
            guard !isStopped, loop.clock.monotonic < deadline else {
                throw RegistryError(
                    .noLeader,
                    "\(SchemasTopic.name) cannot be read (\(response.error.name)); retry, and see "
                        + "the cluster's health."
                )
            }
        }
    }

    private func apply(
        _ response: SchemaLog.Response,
        after start: SchemaLog.Position,
        through end: Offset
    ) async throws(RegistryError) {
        guard response.end > start.offset else { return }
        let (reached, statistics) = try await withReplica { replica in
            try replica.apply(response)
            // Only at the end: in a compacted log a schema may come before those that it refers to.
            let isAtEnd = replica.position?.offset ?? end >= end
            return (replica.position, isAtEnd ? replica.publish() : nil)
        }
        precondition(
            reached?.groupID == start.groupID && reached?.offset ?? -1 >= start.offset,
            "a replay from \(start) has reached \(reached as Any)"
        )
        position = reached
        guard let statistics else { return }
        monitor.update(statistics)
        if statistics.needsIndexing { startIndexing() }
    }
}

import Coordinators
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// One partition of a coordinator's topic: connects the pure shard to its log, its clock and its
/// waiting requests.
///
/// Every replica replays the log, so a new leader has the state at once.
///
/// | the replica | requests |
/// |---|---|
/// | follows | refused: not the coordinator |
/// | was elected | refused: it is loading |
/// | has applied all that earlier leaders committed | served |
final class CoordinatorPartition<Driver: CoordinatorDriver>: ReplicatedState, @unchecked Sendable {
    // Unchecked: confined to the runtime's loop.
    typealias Shard = Driver.Shard

    /// A deadline may fire this much late, so that many deadlines share one call.
    private static var leastDelay: Nanoseconds { .milliseconds(50) }
    /// The delay between the failure of a sequential write and its report.
    private static var failureDelay: Nanoseconds { .milliseconds(1) }

    let index: Int32
    let replicatedLog: ReplicatedLog
    private weak var runtime: CoordinatorRuntime<Driver>?
    private let driver: Driver
    private var generator: SeededGenerator
    private let loop: EventLoop
    private let clock: ClusterClock
    /// `nil` until the log is loaded.
    private var shard: Shard?
    /// `nil` unless this node leads.
    private var writer: CoordinatorWriter?
    private var waiting: [ReplyToken: UnsafeContinuation<Shard.Reply?, Never>] = [:]
    private var nextToken: UInt64 = 1
    private var deadlineTimer: LoopTimer?

    init(index: Int32, runtime: CoordinatorRuntime<Driver>, generator: SeededGenerator) {
        self.index = index
        self.runtime = runtime
        self.generator = generator
        driver = runtime.driver
        loop = runtime.loop
        clock = runtime.partitionShard.localNode.clusterClock
        replicatedLog = ReplicatedLog(
            shard: runtime.partitionShard,
            snapshots: runtime.driver.snapshots
        )
    }

    /// The term in which this node serves requests.
    var epoch: LeaderEpoch? { writer?.epoch }

    var ledShard: Shard? { writer == nil ? nil : shard }

    /// Whether this replica leads, or will once the entries of earlier leaders are replayed.
    var isElected: Bool {
        guard let partition = replicatedLog.partition, !partition.hasFailed else { return false }
        return partition.replica.info.isLeader
    }

    private var now: Uptime { loop.clock.uptime }

    // MARK: The log

    private struct Loader: StateLoader, @unchecked Sendable {
        // Unchecked: the shard belongs to one worker until `install` hands it to the loop.
        let shard: Shard
        let owner: CoordinatorPartition

        func load(_ log: SegmentReplay) throws {
            try log.forEachBatch { try shard.replay($0, isLoading: true) }
        }

        func install() { owner.install(shard) }
    }

    func makeLoader() -> any StateLoader {
        let own = SeededGenerator(seed: generator.next())
        let shard = driver.makeShard(partition: index, clock: clock, generator: own)
        return Loader(shard: shard, owner: self)
    }

    private func install(_ loaded: Shard) {
        if shard != nil { CoverageMark.coordinatorStartedOver.hit() }
        unload()
        shard = loaded
        runtime?.onLoop { $0.add(self) }
    }

    func replay(_ batch: RecordBatch) throws {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .followersDoNotReplay && writer == nil { return }
        #endif
        try shard?.replay(batch, isLoading: writer == nil)
    }

    func leadershipChanged(to epoch: LeaderEpoch?) {
        if epoch != self.epoch { unload() }
        if replicatedLog.partition?.isRemoved == true { runtime?.onLoop { $0.remove(self) } }
        guard let epoch, writer == nil else { return }
        CoverageMark.coordinatorLoaded.hit(replicatedLog.partition?.groupID ?? 0)
        writer = CoordinatorWriter(log: replicatedLog, epoch: epoch, clock: clock, loop: loop)
        run { $0.lead(epoch: epoch, now: $1) }
        if let shard, shard.recordCount > 0 { runtime?.onLoop { $0.scheduleFirstCheck() } }
    }

    private func unload() {
        loop.preconditionInEventLoop()
        guard let shard, let writer else { return }
        CoverageMark.coordinatorUnloaded.hit()
        self.writer = nil
        writer.close()
        deadlineTimer?.cancel()
        deadlineTimer = nil
        reply(shard.unload())
        let outstanding = waiting.sorted { $0.key.rawValue < $1.key.rawValue }
        waiting = [:]
        for (_, continuation) in outstanding { continuation.resume(returning: nil) }
    }

    // MARK: Requests

    /// Waits for the shard's reply; `nil` unless this node leads until then.
    func request(
        from client: (connection: any RequestOrigin, key: String)?,
        _ body: (Shard, ReplyToken, _ now: Uptime) -> Shard.Effects
    ) async -> Shard.Reply? {
        var watch: Int?
        defer { if let watch { client?.connection.forget(watch) } }
        return await withUnsafeContinuation { continuation in
            guard writer != nil else { return continuation.resume(returning: nil) }
            let token = ReplyToken(nextToken)
            nextToken += 1
            waiting[token] = continuation
            watch = client.flatMap { [driver] connection, key in
                connection.onEnd { [self] in
                    loop.execute {
                        self.run { driver.clientDisconnected(token, key: key, in: $0, now: $1) }
                    }
                }
            }
            run { body($0, token, $1) }
        }
    }

    /// Calls the shard if this node leads, and carries out the effects.
    func run(_ body: (Shard, _ now: Uptime) -> Shard.Effects) {
        loop.preconditionInEventLoop()
        guard let shard, let writer else { return }
        let records = shard.recordCount
        let effects = body(shard, now)
        precondition(
            shard.recordCount == records,
            "committed state went from \(records) to \(shard.recordCount) records outside replay"
        )
        reply(effects)
        for write in effects.writes {
            writer.append(write) { [self] pending in
                Task.immediate(executorPreference: loop) {
                    await self.finish(write, pending, of: writer)
                }
            }
        }
        for action in effects.actions {
            guard let runtime else { break }
            let leader = CoordinatorLeader(runtime: runtime, partition: index, epoch: writer.epoch)
            Task(executorPreference: loop) { await self.driver.perform(action, for: leader) }
        }
        scheduleDeadline()
    }

    private func reply(_ effects: Shard.Effects) {
        for (token, reply) in effects.replies {
            guard let request = waiting.removeValue(forKey: token) else {
                preconditionFailure("a second reply to request \(token.rawValue)")
            }
            request.resume(returning: reply)
        }
    }

    private func finish(
        _ write: CoordinatorWrite,
        _ pending: PendingAppend?,
        of writer: CoordinatorWriter
    ) async {
        let error = await writer.outcome(of: write, pending)
        // A refusal comes without suspending, and the shard may respond with its next write at once.
        // Without the delay that recurses, and no timer or message can end the refusals.
        if error != .none, write.kind == .sequential {
            await loop.sleep(for: Self.failureDelay)
        }
        guard writer === self.writer, let shard else { return }
        run { $0.appendFinished(write.id, error, now: $1) }
        // A snapshot would lose the records that a later release wrote.
        guard shard.unknownRecords == 0 else { return }
        replicatedLog.snapshotIfDue(stateRecords: shard.recordCount) {
            guard let shard = self.shard else { return nil }
            return await writer.writeSnapshot(of: shard)
        }
    }

    // MARK: Time

    private func scheduleDeadline() {
        guard let deadline = ledShard?.nextDeadline, deadline < .max else { return }
        let now = loop.clock.monotonic
        let due = max(MonotonicTime(deadline.rawValue * 1_000_000), now + Self.leastDelay)
        if let deadlineTimer, MonotonicTime(deadlineTimer.deadline) <= due { return }
        deadlineTimer?.cancel()
        deadlineTimer = loop.schedule(in: due - now) { [weak self] in
            self?.deadlineTimer = nil
            self?.run { $0.expire(now: $1) }
        }
    }
}

extension CoordinatorShard {
    fileprivate func replay(_ batch: RecordBatch, isLoading: Bool) throws {
        guard !batch.isControl else {
            if let marker = TransactionMarker(batch) { replay(marker) }
            return
        }
        for record in try batch.records() {
            guard let key = record.key else { continue }
            replay(
                CoordinatorRecord(key: key, value: record.value, headers: record.headers),
                from: RecordOrigin(
                    offset: record.offset,
                    transaction: batch.isTransactional ? batch.producer : nil
                ),
                isLoading: isLoading
            )
        }
    }
}

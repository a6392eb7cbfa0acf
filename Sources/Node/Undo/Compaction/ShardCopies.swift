import Bytes
import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogStorage
import Mirroring
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// Serves the ``CopyCall``s for one loop's partitions, and gives its copies their turns; confined to
/// that loop.
final class ShardCopies: PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private static let readBytes = 1 << 20
    /// How many copies take a step at the same time.
    private static let maxRunning = 4
    private static let retryInterval = Nanoseconds.milliseconds(250)

    let loop: EventLoop
    private weak var shard: PartitionShard?
    private let calls: CopyCalls
    private let limiter: LogLimiter
    /// By Raft group, the copies that this loop leads and that were asked for something.
    private var copies: [UInt64: PartitionCopy] = [:]
    /// The copies that are queued, take a step, or wait to retry.
    private var active: Set<ObjectIdentifier> = []
    private var queue = Queue<(copy: PartitionCopy, failures: Int)>()
    private var running = 0

    init(of shard: PartitionShard, calls: CopyCalls) {
        self.shard = shard
        self.calls = calls
        loop = shard.loop
        limiter = LogLimiter(every: .seconds(60), clock: shard.loop.clock)
    }

    func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?) {
        copies[partition.groupID] = nil
    }

    func configurationChanged(of partition: Partition) {
        if partition.configuration.undo.copyOf == nil { copies[partition.groupID] = nil }
    }

    func stop() { shard = nil }

    // MARK: Calls

    func perform(_ call: CopyCall) async -> CopyReport? {
        loop.preconditionInEventLoop()
        guard let shard else { return nil }
        return await perform(call, on: shard)
    }

    private func perform(_ call: CopyCall, on shard: isolated PartitionShard) async -> CopyReport? {
        guard let partition = shard.partition(ofGroup: call.group), partition.leaderEpoch != nil
        else { return nil }
        switch call.step {
        case .read: return await read(partition, from: call.offset, on: shard)
        case .inspect: return await partition.confirmsLead() ? CopyReport(source: partition) : nil
        case .advance, .finish:
            guard let copy = copy(in: partition) else { return nil }
            if call.step == .finish { copy.finish() } else { copy.advance(to: call.offset) }
            if active.insert(ObjectIdentifier(copy)).inserted { enqueue(copy, failures: 0) }
            return CopyReport(copy: partition)
        }
    }

    private func read(
        _ partition: Partition,
        from offset: Offset,
        on shard: isolated PartitionShard
    ) async -> CopyReport? {
        let start = partition.log.logStartOffset
        var item = ReadItem(
            groupID: partition.groupID,
            offset: max(offset, start),
            maxBytes: Self.readBytes,
            mode: .inOrder(ResponseSpace(bytes: Self.readBytes))
        )
        (item.copies, item.includesKept, item.includesHidden) = (true, true, true)
        var outcomes: [ReadOutcome] = []
        await shard.read([item], into: &outcomes)
        if let download = outcomes.first?.download {
            await withUnsafeContinuation { continuation in
                _ = download.notify { continuation.resume() }
            }
            await shard.read([item], into: &outcomes)
        }
        guard let outcome = outcomes.first, outcome.error == .none,
            let records = outcome.records.joined()
        else { return nil }
        var report = CopyReport(source: partition)
        (report.start, report.records) = (start, records)
        return report
    }

    private func copy(in partition: Partition) -> PartitionCopy? {
        if let copy = copies[partition.groupID] { return copy }
        guard let source = partition.configuration.undo.copyOf, let epoch = partition.leaderEpoch
        else { return nil }
        let writer = MirrorWriter(partition, linkID: source, epoch: epoch, clock: loop.clock)
        let copy = PartitionCopy(writer, calls: calls)
        copies[partition.groupID] = copy
        return copy
    }

    // MARK: Turns

    private func enqueue(_ copy: PartitionCopy, failures: Int) {
        loop.preconditionInEventLoop()
        queue.append((copy, failures))
        guard running < Self.maxRunning else { return }
        running += 1
        Task(executorPreference: loop) { await self.run() }
    }

    private func run() async {
        defer { running -= 1 }
        while let shard, let (copy, failures) = queue.popFirst() {
            let partition = copy.writer.partition
            precondition(
                active.contains(ObjectIdentifier(copy)),
                "the copy \(partition.id) is queued, but not active"
            )
            guard copies[partition.groupID] === copy, copy.hasWork else {
                active.remove(ObjectIdentifier(copy))
                continue
            }
            do {
                try await copy.step(on: shard)
                queue.append((copy, 0))
            } catch {
                // An election explains the first few failures.
                if failures >= 20 { warn(of: partition, error, in: shard.localNode) }
                _ = loop.schedule(in: Self.retryInterval) { [weak self] in
                    self?.enqueue(copy, failures: failures + 1)
                }
            }
        }
    }

    private func warn(of partition: Partition, _ error: any Error, in node: LocalNode) {
        let source = partition.configuration.undo.copyOf
        let topic = node.published.read { image in source.flatMap { image.storedTopic($0)?.name } }
        limiter.limited { _ in
            node.log.warning(
                "compaction waits for the copy that its undo needs; `chronik undo purge` gives the"
                    + " copy up",
                ["partition": "\(topic ?? "")-\(partition.id.partition)", "reason": "\(error)"]
            )
        }
    }
}

extension CopyReport {
    fileprivate init(source partition: Partition) {
        let log = partition.log
        self.init(
            start: log.logStartOffset,
            visibleStart: log.visibleStartOffset,
            end: log.logEndOffset,
            compactedBefore: CompactionState(log.sections).upTo
        )
    }

    fileprivate init(copy partition: Partition) {
        let log = partition.log
        self.init(
            end: log.mirror?.promotion?.offset ?? log.logEndOffset,
            lostBefore: log.sections.restoreEpoch == nil ? 0 : log.logStartOffset,
            isFinished: log.mirror?.isPromoted == true
        )
    }
}

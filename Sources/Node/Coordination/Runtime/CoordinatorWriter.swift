import Bytes
import Coordinators
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// Appends a coordinator's records and snapshots during one term of leadership.
///
/// A snapshot rewrites the state as ordinary records, one part at a time. A part is appended only
/// when every earlier write is applied, so that it undoes none. Writes that arrive meanwhile are
/// held until the part has been proposed, which takes about as long as one commit.
final class CoordinatorWriter: @unchecked Sendable {
    // Unchecked: confined to the partition's loop.

    private static let timeoutMilliseconds: Int32 = 5_000
    /// Deleting a group may take many records.
    private static let writeBatchBytes = 16 << 20
    private static let snapshotBatchBytes = 64 << 10
    /// The size of a snapshot's part, unless a single key has more bytes.
    private static let partBytes = 256 << 10

    private enum Mode {
        case open
        /// A part of a snapshot waits for the writes in flight.
        case draining(UnsafeContinuation<Void, Never>?)
        case closed
    }

    let epoch: LeaderEpoch
    private let log: ReplicatedLog
    private let clock: ClusterClock
    private let loop: EventLoop
    private var mode = Mode.open
    private var inFlight = 0
    private var held: [(write: CoordinatorWrite, proposed: (PendingAppend?) -> Void)] = []
    /// Writes that were reported as failed may still be committed below this offset.
    private var unsettledEnd: Offset = 0

    init(log: ReplicatedLog, epoch: LeaderEpoch, clock: ClusterClock, loop: EventLoop) {
        self.loop = loop
        self.log = log
        self.epoch = epoch
        self.clock = clock
    }

    /// The leadership has ended.
    func close() {
        if case .draining(let snapshot) = mode { snapshot?.resume() }
        mode = .closed
        for entry in exchange(&held, with: []) { entry.proposed(nil) }
    }

    // MARK: Writes

    /// Writes reach the log in the order of the calls.
    ///
    /// `proposed` is called once, maybe at once, and must pass its argument to ``outcome(of:_:)``.
    func append(_ write: CoordinatorWrite, proposed: @escaping (PendingAppend?) -> Void) {
        loop.preconditionInEventLoop()
        switch mode {
        case .open:
            precondition(held.isEmpty, "write \(write.id) overtakes \(held.count) held writes")
            proposed(propose(write))
        case .draining: held.append((write, proposed))
        case .closed: proposed(nil)
        }
    }

    func outcome(of write: CoordinatorWrite, _ pending: PendingAppend?) async -> ErrorCode {
        guard let pending else { return .notLeaderOrFollower }
        let error = await pending.wait().error
        loop.preconditionInEventLoop()
        if error != .none { unsettledEnd = log.partition?.nextOffset ?? 0 }
        precondition(inFlight > 0, "write \(write.id) has finished, but none is in flight")
        inFlight -= 1
        if inFlight == 0, case .draining(let snapshot?) = mode {
            mode = .draining(nil)
            snapshot.resume()
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .offsetsNotAwaited { return .none }
        #endif
        if error != .none, write.kind == .sequential { await log.waitUntilApplied(unsettledEnd) }
        return error
    }

    private func propose(_ write: CoordinatorWrite) -> PendingAppend {
        inFlight += 1
        var transaction: (context: TransactionContext, producer: ProducerIdentity)?
        if case .transactional(let id, let producer, let addsPartition) = write.kind {
            transaction = (TransactionContext(id: id, addsPartition: addsPartition), producer)
        }
        return log.append(
            write.records.batches(
                by: transaction?.producer,
                timestamp: clock.now,
                maxBytes: Self.writeBatchBytes
            ),
            in: transaction?.context,
            timeoutMilliseconds: Self.timeoutMilliseconds
        )
    }

    // MARK: Snapshots

    /// - Returns: The offset from which the log holds the whole state; `nil` if a part failed.
    func writeSnapshot(of shard: some CoordinatorShard) async -> Offset? {
        guard await drain() else { return nil }
        // Read after draining, to include a key whose first write was in flight.
        var keys = shard.snapshotKeys[...]
        // The records of open transactions are not rewritten, so they must stay in the log.
        let start = log.stableEnd
        while true {
            var records: [CoordinatorRecord] = []
            var bytes = 0
            while bytes < Self.partBytes, let key = keys.popFirst() {
                for record in shard.records(of: key) {
                    bytes += record.byteCount
                    records.append(record)
                }
            }
            let part = log.append(
                records.batches(
                    timestamp: clock.now,
                    maxBytes: Self.snapshotBatchBytes
                ),
                timeoutMilliseconds: Self.timeoutMilliseconds
            )
            reopen()
            guard await part.wait().error == .none else { return nil }
            if keys.isEmpty { break }
            guard await drain() else { return nil }
        }
        CoverageMark.groupsWrittenAgain.hit()
        return start
    }

    /// Holds new writes until ``reopen()``; false, and holding none, if earlier ones are unsettled.
    private func drain() async -> Bool {
        loop.preconditionInEventLoop()
        guard case .open = mode else { return false }
        mode = .draining(nil)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .groupsNotAwaited { return true }
        #endif
        await suspend(unless: inFlight == 0) {
            if case .draining = mode { mode = .draining($0) } else { $0.resume() }
        }
        guard case .draining = mode else { return false }
        precondition(inFlight == 0, "a snapshot would undo \(inFlight) writes in flight")
        guard log.end < unsettledEnd else { return true }
        reopen()
        return false
    }

    private func reopen() {
        guard case .draining = mode else { return }
        mode = .open
        // All are proposed first: a refusal may cause the next write at once.
        let released = exchange(&held, with: []).map { ($0.proposed, propose($0.write)) }
        for (proposed, pending) in released { proposed(pending) }
    }
}

extension [CoordinatorRecord] {
    /// Records as batches, each of about `maxBytes` at most unless a single record has more.
    package func batches(
        by producer: ProducerIdentity? = nil,
        timestamp: ClusterTime,
        maxBytes: Int
    ) -> [RecordBatch] {
        var batches: [RecordBatch] = []
        var rest = self[...]
        while !rest.isEmpty {
            var builder = RecordBatchBuilder(baseTimestamp: timestamp.rawValue)
            if let producer {
                builder.kind = .transactional
                builder.producerID = producer.id
                builder.producerEpoch = producer.epoch
            }
            while let record = rest.first,
                builder.count == 0 || builder.byteCount + record.byteCount <= maxBytes
            {
                builder.append(
                    key: record.key,
                    value: record.value,
                    headers: record.headers.map { ($0.key, $0.value) }
                )
                rest.removeFirst()
            }
            batches.append(builder.finish())
        }
        return batches
    }
}

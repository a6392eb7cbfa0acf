import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft

/// Decides when a log is replaced by a snapshot of its state.
package struct SnapshotPolicy: Sendable {
    /// The minimum number of records between two snapshots.
    let leastRecords: Int64
    /// The number of older records that a truncation keeps, for tools that follow the log.
    var keptRecords: Int64 = 0

    package init(leastRecords: Int64, keptRecords: Int64 = 0) {
        self.leastRecords = leastRecords
        self.keptRecords = keptRecords
    }
}

/// The log of a ``ReplicatedState``: follows its partition, appends to it, and truncates it.
///
/// A snapshot consists of records in the log itself. Once they are committed, the log start moves
/// to them:
///
/// | the leadership ends | result |
/// |---|---|
/// | before the snapshot is committed | the snapshot is lost, or repeats the existing state |
/// | before the log start has moved | the next snapshot moves it |
package final class ReplicatedLog: @unchecked Sendable {
    // Unchecked: confined to the shard's loop.

    /// A snapshot is due only if the log has this many records per record of the snapshot.
    private static let snapshotGain: Int64 = 4

    private enum Snapshotting {
        /// The next check for a due snapshot comes when the log end reaches `until`.
        case idle(until: Offset)
        case running
    }

    private let shard: PartitionShard
    private let policy: SnapshotPolicy
    private weak var state: (any ReplicatedState)?
    package private(set) weak var partition: Partition?
    private var snapshotting = Snapshotting.idle(until: 0)
    private var waiters: [(offset: Offset, continuation: UnsafeContinuation<Void, Never>)] = []

    package init(shard: PartitionShard, snapshots policy: SnapshotPolicy) {
        self.shard = shard
        self.policy = policy
    }

    /// The offset after the last applied record.
    package var end: Offset { partition?.log.logEndOffset ?? 0 }

    /// The first offset of the oldest open transaction; ``end`` if there is none.
    package var stableEnd: Offset { partition?.log.lastStableOffset ?? 0 }

    // MARK: Following

    /// Connects the state to its open partition, after `loader` has replayed the segments.
    func attach(_ partition: Partition, to state: any ReplicatedState, loader: any StateLoader) {
        shard.loop.preconditionInEventLoop()
        self.partition = partition
        self.state = state
        loader.install()
    }

    func makeLoader() -> (any StateLoader)? { state?.makeLoader() }

    func committed(_ batch: RecordBatch) throws {
        try state?.replay(batch)
        resumeWaiters(through: end)
    }

    func leadershipChanged(to epoch: LeaderEpoch?) {
        state?.leadershipChanged(to: epoch)
        resumeWaiters(through: .max)
    }

    func membershipChanged(to membership: Membership) { state?.membershipChanged(to: membership) }

    // MARK: Writing

    /// Proposes the batches now and in their order.
    package func append(
        _ batches: [RecordBatch],
        in transaction: TransactionContext? = nil,
        until point: AppendPoint = .committed,
        timeoutMilliseconds: Int32
    ) -> PendingAppend {
        shard.loop.preconditionInEventLoop()
        let pending = PendingAppend(on: shard.loop)
        guard let partition else {
            pending.finish([AppendResult(error: .notLeaderOrFollower)])
            return pending
        }
        let items = batches.map {
            AppendItem(
                partition: partition.id,
                groupID: partition.groupID,
                batch: $0,
                transaction: transaction
            )
        }
        let call = AppendCall(items, from: shard.loop, to: shard)
        call.start(until: point, timeoutMilliseconds: timeoutMilliseconds) {
            pending.finish($0.results)
        }
        return pending
    }

    /// Returns once the log is applied up to `offset`, or this replica has stopped leading.
    package func waitUntilApplied(_ offset: Offset) async {
        shard.loop.preconditionInEventLoop()
        await suspend(unless: end >= offset || partition?.leaderEpoch == nil) {
            waiters.append((offset, $0))
        }
    }

    private func resumeWaiters(through offset: Offset) {
        guard !waiters.isEmpty else { return }
        let ready = waiters.filter { $0.offset <= offset }
        waiters.removeAll { $0.offset <= offset }
        for waiter in ready { waiter.continuation.resume() }
    }

    // MARK: Snapshots

    /// On the leader, runs `write` in a task if the log has grown long, and then truncates the log.
    ///
    /// - Parameters:
    ///   - stateRecords: The number of records in a snapshot; seldom evaluated.
    ///   - write: Commits a snapshot, and returns the offset from which the log holds the whole
    ///     state; `nil` if it failed.
    package func snapshotIfDue(
        stateRecords: @autoclosure () -> Int,
        write: @escaping @Sendable () async -> Offset?
    ) {
        shard.loop.preconditionInEventLoop()
        guard case .idle(let until) = snapshotting, end >= until, let partition,
            partition.leaderEpoch != nil
        else { return }
        let length = max(policy.leastRecords, Self.snapshotGain * Int64(stateRecords()))
        let due = partition.log.logStartOffset + length
        guard end >= due else {
            // The state may shrink meanwhile.
            snapshotting = .idle(until: min(due, end + policy.leastRecords))
            return
        }
        snapshotting = .running
        Task.immediate(executorPreference: shard.loop) {
            var interval = self.policy.leastRecords
            if let start = await write() {
                if start > Offset(self.policy.keptRecords) {
                    // After a failure, the next snapshot moves the log start.
                    _ = await partition.deleteRecords(before: start - self.policy.keptRecords)
                }
                // An open transaction keeps the log long, which would make the next snapshot due at
                // once.
                if self.end - start >= length { interval = length }
            }
            self.snapshotting = .idle(until: self.end + interval)
        }
    }
}

/// Batches that a ``ReplicatedLog`` has proposed.
package final class PendingAppend: @unchecked Sendable {
    // Unchecked: confined to the shard's loop.

    /// The first failure, or else the first batch's result; set at once if nothing was appended.
    package private(set) var result: AppendResult?
    private var waiter: UnsafeContinuation<Void, Never>?
    private let loop: EventLoop

    fileprivate init(on loop: EventLoop) { self.loop = loop }

    fileprivate func finish(_ results: some Collection<AppendResult>) {
        result = results.first { $0.error != .none } ?? results.first ?? AppendResult(error: .none)
        waiter.take()?.resume()
    }

    /// Waits for the result; only one caller may wait.
    package func wait() async -> AppendResult {
        loop.preconditionInEventLoop()
        while true {
            if let result { return result }
            await suspend(unless: result != nil) {
                precondition(waiter == nil, "two callers wait for one append")
                waiter = $0
            }
        }
    }
}

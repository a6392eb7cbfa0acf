import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform
import RaftRuntime
import WriteAheadLog

/// A batch on its way into a partition.
struct AppendItem: Sendable {
    let partition: TopicPartition
    let groupID: UInt64
    let batch: RecordBatch
    /// Producers below this id may have written to an earlier topic of the same name.
    var firstNewProducerID: Int64 = 0
    /// ``ProduceGate`` found space for it, so it is appended even if the WAL is at its limit by now.
    var isAdmitted = false
}

extension PartitionShard {
    /// Appends batches in their order; returns once all are where `point` says.
    func append(
        _ items: [AppendItem],
        until point: AppendPoint = .committed,
        timeoutMilliseconds: Int32
    ) async -> [AppendResult] {
        await withUnsafeContinuation { continuation in
            append(items, until: point, timeoutMilliseconds: timeoutMilliseconds) {
                continuation.resume(returning: $0)
            }
        }
    }

    /// Appends batches in their order, and calls `done` once all are where `point` says.
    ///
    /// `done` is called on this loop, and before this returns if there is nothing to wait for.
    func append(
        _ items: [AppendItem],
        until point: AppendPoint,
        timeoutMilliseconds: Int32,
        done: @escaping @Sendable ([AppendResult]) -> Void
    ) {
        let timeout = Int64.milliseconds(Int64(max(0, timeoutMilliseconds)))
        let wait = ProduceWait(
            count: items.count,
            deadline: loop.clock.monotonicNanoseconds + timeout
        )
        var inlineBatches = BatchIntake.inlineBatchesPerRequest
        for (slot, item) in items.enumerated() {
            guard let partition = partition(item.partition, of: item.groupID) else {
                wait.settle(slot, AppendResult(error: .notLeaderOrFollower))
                continue
            }
            let entry = BatchIntake.Entry(item: item, point: point, wait: wait, slot: slot)
            // The broker's own batches need no check, nor do those that a follower refuses.
            let checked =
                partition.isInternal || partition.leaderEpoch == nil
                ? .success(item.batch)
                : intake.check(entry, for: partition, inlineBatches: &inlineBatches)
            if let checked { append(entry, checked: checked, to: partition) }
        }
        wait.whenDone { done(self.resultsWithLeaders($0, items)) }
    }

    /// Appends a batch whose records were checked, or reports why not.
    func append(
        _ entry: BatchIntake.Entry,
        checked: CodecWorker.Outcome,
        to partition: Partition
    ) {
        func refuseForNow(_ problem: AppendProblem) {
            partition.log.producers.refuse(entry.item.batch)
            entry.wait.settle(entry.slot, problem.result)
        }
        let batch: RecordBatch
        switch checked {
        case .success(let stored): batch = stored
        case .failure(.allowanceSpent): return refuseForNow(Self.allowanceSpent)
        case .failure(.invalid(let invalid)):
            var result = AppendResult(invalid)
            result.logStartOffset = partition.log.logStartOffset.rawValue
            return entry.wait.settle(entry.slot, result)
        }
        // Who does not lead says so, and where to go: there may be room.
        if partition.leaderEpoch != nil, let problem = refusal(of: entry.item, by: partition) {
            return refuseForNow(problem)
        }
        let growth = batch.bytes.count - entry.item.batch.bytes.count
        if growth > 0 {
            guard !environment.budget.isOverLimit else { return refuseForNow(Self.memoryFull) }
            entry.wait.charge(growth, to: environment.budget)
        }
        partition.append(
            batch,
            firstNewProducerID: entry.item.firstNewProducerID,
            until: entry.point,
            to: entry.wait,
            slot: entry.slot
        )
    }

    /// Tells those who came to the wrong node where to go.
    private func resultsWithLeaders(
        _ results: [AppendResult],
        _ items: [AppendItem]
    ) -> [AppendResult] {
        guard results.contains(where: { $0.error == .notLeaderOrFollower }) else { return results }
        var results = results
        for slot in results.indices where results[slot].error == .notLeaderOrFollower {
            results[slot].leader =
                partition(items[slot].partition, of: items[slot].groupID)?.knownLeader
        }
        return results
    }

    /// Why nothing may be appended now; what is appended must have room in the log and later in
    /// segments.
    private func refusal(of item: AppendItem, by partition: Partition) -> AppendProblem? {
        var kind: WriteKind = partition.replica.writeKind == .metadata ? .metadata : .internalRecord
        var pressure = environment.wal.pressure
        if !partition.isInternal {
            kind = .produce
            pressure = max(pressure, partition.replica.flushPressure)
            if flusher.isDiskFull { pressure = max(pressure, .segmentDiskFull) }
        }
        switch pressure.admission(of: kind) {
        case .accept, .pace, .buffer: return nil
        case .wait: return item.isAdmitted ? nil : Self.overLimit
        case .refuse: return pressure == .flushBlocked ? Self.flushBlocked : Self.diskFull
        }
    }

    private static let flushBlocked = AppendProblem(
        .kafkaStorageError,
        "the partition's segments cannot be written"
    )
    private static let diskFull = AppendProblem(.kafkaStorageError, "the disk is full")
    private static let allowanceSpent = AppendProblem(
        .requestTimedOut,
        "the request decompresses to more than \(CodecWorker.Allowance.bytesPerRequest) bytes;"
            + " send this batch in another"
    )
    private static let memoryFull = AppendProblem(
        .requestTimedOut,
        "no memory is free for the recompressed batch"
    )
    /// That passes, and some clients give a batch up for an error of the disk.
    private static let overLimit = AppendProblem(
        .requestTimedOut,
        "the write-ahead log is at its limit"
    )
}

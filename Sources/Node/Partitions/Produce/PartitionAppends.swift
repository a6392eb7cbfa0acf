import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import RaftRuntime
import WriteAheadLog

/// A batch to append to a partition.
package struct AppendItem: Sendable {
    let partition: TopicPartition
    let groupID: UInt64
    let batch: RecordBatch
    /// Producers below this id may have written to an earlier topic of the same name.
    var firstNewProducerID: Int64 = 0
    /// ``ProduceGate`` found space for it, so it is appended even if the WAL is at its limit by now.
    var isAdmitted = false
    /// If set, the batch opens a transaction only after ``VerificationQueue`` has verified it.
    var transaction: TransactionContext?
    /// Whether a marker has the epoch after its transaction's (KIP-890).
    var bumpsEpoch = false
    var isFromRegistry = false
    package var isFromDeadLetterWriter = false
    /// If set, the batch is appended only if the log, including uncommitted records, ends at this
    /// offset.
    ///
    /// Otherwise the result is `offsetOutOfRange`.
    var expectedEnd: Offset?

    package init(
        partition: TopicPartition,
        groupID: UInt64,
        batch: RecordBatch,
        firstNewProducerID: Int64 = 0,
        isAdmitted: Bool = false,
        transaction: TransactionContext? = nil,
        bumpsEpoch: Bool = false
    ) {
        self.partition = partition
        self.groupID = groupID
        self.batch = batch
        self.firstNewProducerID = firstNewProducerID
        self.isAdmitted = isAdmitted
        self.transaction = transaction
        self.bumpsEpoch = bumpsEpoch
    }
}

extension PartitionShard {
    /// Appends batches in order, and returns once all have reached `point`.
    ///
    /// `items` is evaluated in the synchronous step that appends them, so any condition that it
    /// checks still holds.
    package func append(
        _ items: @autoclosure () -> [AppendItem],
        until point: AppendPoint = .committed,
        timeoutMilliseconds: Int32
    ) async -> [AppendResult] {
        await withUnsafeContinuation { continuation in
            let call = AppendCall(items(), from: loop, to: self)
            call.start(until: point, timeoutMilliseconds: timeoutMilliseconds) {
                continuation.resume(returning: $0.results)
            }
        }
    }

    /// Appends a call's batches; others may overtake a batch that waits for its transaction's
    /// verification.
    func append(_ call: AppendCall) {
        call.arrival = (loop.clock.wall, localNode.clusterClock.now)
        var inlineBatches = BatchIntake.inlineBatchesPerRequest
        var unverified: [VerificationQueue.Backlog] = []
        for slot in call.items.indices {
            let entry = BatchIntake.Entry(
                item: call.items[slot],
                point: call.point,
                wait: call,
                slot: slot
            )
            guard let partition = partition(entry.item.partition, of: entry.item.groupID) else {
                call.settle(slot, AppendResult(error: .notLeaderOrFollower))
                continue
            }
            if let transaction = entry.item.transaction,
                verifications.holds(entry, of: transaction, for: partition, unverified: &unverified)
            {
                continue
            }
            submit(entry, to: partition, &inlineBatches)
        }
        if call.verification != nil || !unverified.isEmpty {
            verifications.verify(unverified, sharing: call.verification)
        }
        call.release()
    }

    /// Checks a batch's records, and then appends it.
    func submit(_ entry: BatchIntake.Entry, to partition: Partition, _ inlineBatches: inout Int) {
        if entry.item.batch.holdsDeadLetters, !entry.item.isFromDeadLetterWriter {
            return entry.wait.settle(entry.slot, Self.writerOnly.result)
        }
        // The broker's own batches need no check, nor do those that a follower refuses.
        let checked =
            partition.isInternal || partition.leaderEpoch == nil || entry.item.batch.isControl
                || entry.item.isFromRegistry
            ? .success(entry.item.batch)
            : intake.check(entry, for: partition, inlineBatches: &inlineBatches)
        if let checked { append(entry, checked: checked, to: partition) }
    }

    /// Appends a batch whose records were checked, or reports why not.
    func append(
        _ entry: BatchIntake.Entry,
        checked: CodecWorker.Outcome,
        to partition: Partition
    ) {
        func refuseForNow(_ failure: AppendError) {
            partition.log.producers.refuse(entry.item.batch)
            entry.wait.settle(entry.slot, failure.result)
        }
        // The topic was deleted while the batch waited, and a marker may since have found no open
        // transaction.
        if partition.isKept, !entry.item.partition.isKept {
            return refuseForNow(AppendError(.notLeaderOrFollower))
        }
        let batch: RecordBatch
        switch checked {
        case .success(let stored): batch = stored
        case .failure(.allowanceSpent): return refuseForNow(Self.allowanceSpent)
        case .failure(.unknownSchema) where entry.schemas != .confirmed:
            return refuseForNow(Self.registryUnavailable)
        case .failure(.invalid(let invalid)), .failure(.unknownSchema(let invalid)):
            var result = AppendResult(invalid)
            result.logStartOffset = partition.log.visibleStartOffset
            return entry.wait.settle(entry.slot, result)
        }
        if partition.configuration.holdsSchemas, !entry.item.isFromRegistry, !batch.isControl {
            return entry.wait.settle(entry.slot, Self.registryOnly.result)
        }
        if let end = entry.item.expectedEnd, partition.leaderEpoch != nil,
            partition.nextOffset != end
        {
            return entry.wait.settle(entry.slot, AppendResult(error: .offsetOutOfRange))
        }
        // A follower returns NOT_LEADER instead, since the leader may have free space.
        if partition.leaderEpoch != nil,
            let failure = partition.rules.appendRefusal
                ?? refusal(by: partition, isMarker: batch.isControl, entry.item.isAdmitted)
        {
            return refuseForNow(failure)
        }
        // A marker may have overtaken the batch while it was at the codec worker.
        if entry.item.transaction != nil, partition.leaderEpoch != nil,
            !entry.isVerified(in: partition)
        {
            CoverageMark.markerOvertookBatch.hit()
            return refuseForNow(AppendError(.coordinatorNotAvailable))
        }
        let growth = batch.bytes.count - entry.item.batch.bytes.count
        if growth > 0 {
            guard !memory.budget.isOverLimit else { return refuseForNow(Self.memoryFull) }
            entry.wait.charge(growth, to: memory.budget)
        }
        partition.append(
            batch,
            firstNewProducerID: entry.item.firstNewProducerID,
            bumpsEpoch: entry.item.transaction?.addsPartition ?? entry.item.bumpsEpoch,
            until: entry.point,
            to: entry.wait,
            slot: entry.slot
        )
    }

    /// Adds the current leader to the results of batches that were sent to the wrong node.
    func addLeaders(to call: AppendCall) {
        for slot in call.items.indices where call.results[slot].error == .notLeaderOrFollower {
            let item = call.items[slot]
            var result = call.results[slot]
            result.leader = partition(item.partition, of: item.groupID)?.knownLeader
            call.settle(slot, result)
        }
    }

    /// The error that refuses an append now, if any; a batch needs free space in the WAL and later
    /// in segments.
    package func refusal(
        by partition: Partition,
        isMarker: Bool,
        _ isAdmitted: Bool
    ) -> AppendError? {
        var kind: WriteKind = partition.replica.writeKind == .metadata ? .metadata : .internalRecord
        var pressure = dataDisk.wal.pressure
        // Markers are small, and consumers wait for them: they count as the broker's own records.
        if !partition.isInternal, !isMarker {
            if partition.isUploading, let refusal = features.remoteStorage?.appendRefusal {
                return refusal
            }
            kind = .produce
            pressure = max(pressure, partition.replica.flushPressure)
            if flusher.isDiskFull { pressure = max(pressure, .segmentDiskFull) }
        }
        switch pressure.admission(of: kind) {
        case .accept, .pace, .buffer: return nil
        case .wait: return isAdmitted ? nil : Self.overLimit
        case .refuse: return pressure == .flushBlocked ? Self.flushBlocked : Self.diskFull
        }
    }

    private static let flushBlocked = AppendError(
        .kafkaStorageError,
        "the partition's segments cannot be written"
    )
    private static let registryOnly = AppendError(.invalidTopicException, SchemasTopic.refusal)
    private static let writerOnly = AppendError(
        .invalidRecord,
        "the base sequence \(RecordBatch.deadLetterSequence) marks the broker's dead letters; send -1"
    )
    private static let registryUnavailable = AppendError(
        .requestTimedOut,
        "this node does not know the records' schema, and cannot read the schema registry now"
    )
    private static let diskFull = AppendError(.kafkaStorageError, "the disk is full")
    private static let allowanceSpent = AppendError(
        .requestTimedOut,
        "the request decompresses to more than \(CodecWorker.Allowance.bytesPerRequest) bytes;"
            + " send this batch in another"
    )
    private static let memoryFull = AppendError(
        .requestTimedOut,
        "no memory is free for the recompressed batch"
    )
    /// A timeout is retriable, whereas some clients treat a storage error as fatal.
    private static let overLimit = AppendError(
        .requestTimedOut,
        "the write-ahead log is at its limit"
    )
}

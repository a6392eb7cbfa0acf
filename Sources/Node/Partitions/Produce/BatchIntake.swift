import Bytes
import ClusterMetadata
import Compression
import KafkaProtocol
import LogStorage
import NodeCore
import Platform

/// Checks the records of produced batches, and passes them on in arrival order per partition.
///
/// Uncompressed and small compressed batches are checked at once, on the loop. Others go to a
/// ``CodecWorker``, and later batches of their partition queue behind them. A partition has one job
/// at the worker at a time, so that partitions take turns. Jobs that become due together, such as
/// those of one request, share one trip to the worker.
final class BatchIntake: @unchecked Sendable {
    // Unchecked: confined to its loop; the worker gets copies of what it checks.

    /// A batch whose records are not checked yet, with the request that waits for it.
    struct Entry: @unchecked Sendable {
        // Unchecked: it passes to the shard, on the same loop.
        let item: AppendItem
        let point: AppendPoint
        let wait: ProduceWait
        let slot: Int
        /// The producer's stamp under which the coordinator confirmed the batch's transaction.
        var verifiedStamp: ProducerTable.TransactionStamp?
        var schemas = SchemaCheck.Freshness.unconfirmed
    }

    /// How many batches of one request may be decompressed on the loop.
    static let inlineBatchesPerRequest = 8
    /// Up to these sizes, compressed and uncompressed, a batch costs less than a trip to the worker.
    private static let inlineBatchBytes = 4 << 10
    private static let inlineRecordBytes = 64 << 10
    private static let batchesPerJob = 64

    private final class Backlog {
        let partition: Partition
        var entries: [Entry] = []

        init(_ partition: Partition) { self.partition = partition }
    }

    private let loop: EventLoop
    private let worker: CodecWorker
    private let schemas: (any SchemaValidating)?
    private let decoder = RecordDecoder(limit: inlineRecordBytes)
    /// The backlogs by Raft group; a partition has one exactly while it waits for the worker or the
    /// registry.
    private var backlogs: [UInt64: Backlog] = [:]
    /// The backlogs for the next trip to the worker; a trip is scheduled exactly while this is not
    /// empty.
    private var due: [Backlog] = []
    private weak var shard: PartitionShard?

    init(
        loop: EventLoop,
        worker: CodecWorker,
        schemas: (any SchemaValidating)?,
        shard: PartitionShard
    ) {
        self.schemas = schemas
        self.loop = loop
        self.worker = worker
        self.shard = shard
    }

    /// Checks a batch, and returns the outcome if it is known at once; otherwise the shard gets it
    /// later.
    ///
    /// `inlineBatches` is the remainder of the request's ``inlineBatchesPerRequest``.
    func check(
        _ entry: Entry,
        for partition: Partition,
        inlineBatches: inout Int
    ) -> CodecWorker.Outcome? {
        let backlog = backlogs.isEmpty ? nil : backlogs[partition.groupID]
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .batchOvertakesBacklog,
            let result = checkInline(entry, for: partition, &inlineBatches)
        {
            return result
        }
        #endif
        if backlog == nil,
            let result = checkInline(entry, for: partition, &inlineBatches)
        {
            return result
        }
        entry.wait.hold()
        if let backlog {
            backlog.entries.append(entry)
        } else {
            let backlog = Backlog(partition)
            backlog.entries.append(entry)
            backlogs[partition.groupID] = backlog
            startJob(for: backlog)
        }
        return nil
    }

    private func checkInline(
        _ entry: Entry,
        for partition: Partition,
        _ inlineBatches: inout Int
    ) -> CodecWorker.Outcome? {
        let batch = entry.item.batch
        let rules = RecordRules(of: partition, now: entry.wait.arrival.system)
        guard !rules.recompresses(batch) else { return nil }
        if batch.codec != 0 {
            guard inlineBatches > 0, batch.bytes.count <= Self.inlineBatchBytes else { return nil }
            inlineBatches -= 1
        }
        do {
            let checked = try rules.adapted(to: batch).check(batch, with: decoder)
            // Only a batch in a backlog can wait for the registry.
            guard schemaCheck(of: partition)?.violation(in: checked) == nil else { return nil }
            return .success(checked.batch)
        } catch .decompressedTooLarge {
            return nil
        } catch {
            return .failure(.invalid(error))
        }
    }

    private func schemaCheck(of partition: Partition) -> SchemaCheck? {
        guard let validation = partition.configuration.schemaValidation, let schemas else {
            return nil
        }
        return SchemaCheck(validator: schemas, validation: validation, topic: partition.id.topic)
    }

    /// Checks the waiting batches again once this node has all schemas that were registered before
    /// they arrived.
    private func catchUpWithRegistry(for backlog: Backlog) {
        let count = backlog.entries.count
        let groupID = backlog.partition.groupID
        let validation = backlog.partition.configuration.schemaValidation
        Task(executorPreference: loop) { [self] in
            let isCurrent = await schemas?.catchUp(for: validation) ?? false
            loop.execute { [self] in
                guard let backlog = backlogs[groupID] else {
                    preconditionFailure("the backlog of group \(groupID) ended during its wait")
                }
                for index in 0..<count {
                    backlog.entries[index].schemas = isCurrent ? .confirmed : .registryUnavailable
                }
                startJob(for: backlog)
            }
        }
    }

    private func startJob(for backlog: Backlog) {
        loop.preconditionInEventLoop()
        if due.isEmpty { loop.execute { self.sendJobs() } }
        due.append(backlog)
    }

    private func sendJobs() {
        CoverageMark.batchCheckedOnWorker.hit()
        let jobs = due.map { backlog in
            CodecWorker.Job(
                groupID: backlog.partition.groupID,
                batches: backlog.entries.prefix(Self.batchesPerJob).map {
                    ($0.item.batch, $0.wait.allowance)
                },
                rules: RecordRules(of: backlog.partition, now: loop.clock.wall),
                schemas: schemaCheck(of: backlog.partition)
            )
        }
        due.removeAll(keepingCapacity: true)
        worker.check(jobs) { [self] results in
            loop.execute {
                for (groupID, outcomes) in results { self.finishJob(of: groupID, outcomes) }
            }
        }
    }

    private func finishJob(of groupID: UInt64, _ results: [CodecWorker.Outcome]) {
        guard let backlog = backlogs[groupID] else {
            preconditionFailure("checked batches of group \(groupID), which has none waiting")
        }
        let doubtful = results.indices.first { index in
            guard case .failure(.unknownSchema) = results[index] else { return false }
            return backlog.entries[index].schemas == .unconfirmed
        }
        let finished = Array(backlog.entries.prefix(doubtful ?? results.count))
        backlog.entries.removeFirst(finished.count)
        shard?.onLoop { [partition = backlog.partition] shard in
            for (entry, result) in zip(finished, results) {
                shard.append(entry, checked: result, to: partition)
            }
        }
        if backlog.entries.isEmpty {
            backlogs[groupID] = nil
        } else if doubtful != nil {
            catchUpWithRegistry(for: backlog)
        } else {
            startJob(for: backlog)
        }
        // Release last, since a response may start the connection's next request.
        for entry in finished { entry.wait.release() }
    }
}

extension RecordRules {
    /// The limit on a batch whatever the configuration, since it must fit into one message to the
    /// other replicas.
    package static let longestBatch = 64 << 20

    fileprivate init(of partition: Partition, now: WallTime) {
        // Field by field: a copy of the whole configuration costs more than checking a small batch.
        let maxBefore = max(0, partition.configuration.timestampBeforeMaxMilliseconds)
        let maxAfter = max(0, partition.configuration.timestampAfterMaxMilliseconds)
        let before = now.rawValue.subtractingReportingOverflow(maxBefore.rawValue)
        let after = now.rawValue.addingReportingOverflow(maxAfter.rawValue)
        let earliest = before.overflow ? .min : before.partialValue
        let latest = after.overflow ? .max : after.partialValue
        self.init(
            timestamps: partition.configuration.usesLogAppendTime ? nil : earliest...latest,
            compressor: Compressor(setting: partition.configuration.compression),
            maxBatchBytes: min(partition.configuration.maxMessageBytes, Self.longestBatch),
            requiresKeys: partition.configuration.compaction != nil
        )
    }
}

extension Compressor {
    /// `nil` if batches keep their producer's codec.
    package init?(setting: TopicCompression) {
        switch setting {
        case .producer: return nil
        case .uncompressed: self.init(.none)
        case .gzip(let level): self.init(.gzip, level: level)
        case .snappy: self.init(.snappy)
        case .lz4(let level): self.init(.lz4, level: level)
        case .zstd(let level): self.init(.zstd, level: level)
        }
    }
}

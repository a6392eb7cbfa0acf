import Bytes
import ClusterMetadata
import Coordination
import Coordinators
import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform
import Raft
import RaftRuntime

/// Has the leader of a restored partition commit the recovery point's content before it serves.
///
/// The leader commits the manifest, an abort marker per open transaction, and last
/// ``PartitionCommand/restored(epoch:)``; for `__consumer_offsets`, the saved offsets instead.
/// Nothing else is proposed until then, so the next leader can begin again wherever the previous
/// one stopped.
package final class PartitionRestorer: LeadershipGate {
    private static let retryInterval = Nanoseconds.milliseconds(100)
    private static let offsetBatchBytes = 1 << 20
    /// The clocks may never agree, and the restore must end all the same.
    private static let comparisonTimeout = Nanoseconds.seconds(5)

    private let localNode: LocalNode
    /// `nil` on a node without an object store.
    package let saved: SavedClusterCache?

    package init(bucket: Bucket?, in localNode: LocalNode, dataDisk: DataDisk, on loop: EventLoop) {
        self.localNode = localNode
        saved = bucket.map {
            SavedClusterCache(source: $0.reader, loop: loop, worker: dataDisk.coldReader)
        }
    }

    /// Whether a replica that was just elected must wait; ``Partition/serve(in:)`` is then called later.
    package func defersServing(_ partition: Partition, in term: Term, on loop: EventLoop) -> Bool {
        guard pendingRestore(of: partition) != nil else { return false }
        Task(executorPreference: loop) { await self.run(partition, in: term, on: loop) }
        return true
    }

    private func pendingRestore(of partition: Partition) -> ClusterRestore? {
        guard let restore = localNode.published.read({ $0.isRestoring ? $0.restore : nil }),
            restore.includes(group: partition.groupID),
            partition.id.topic != InternalTopic.transactionState.rawValue,
            partition.log.sections.restoreEpoch != restore.epoch
        else { return nil }
        return restore
    }

    private func run(_ partition: Partition, in term: Term, on loop: EventLoop) async {
        if partition.id.topic == InternalTopic.consumerOffsets.rawValue {
            await awaitClockComparison(on: loop)
        }
        while partition.isElected(in: term) {
            guard let restore = pendingRestore(of: partition) else {
                return partition.serve(in: term)
            }
            guard let saved else { return giveUp(partition, restore) }
            do {
                let cluster = try await saved.cluster(of: restore.point)
                let writer = Writer(partition: partition, term: term, clock: loop.clock)
                try await commit(cluster, of: restore, with: writer)
            } catch {
                // A standalone node listens once its partitions lead, or are known not to.
                if let error = error as? ObjectStoreError, !error.isTransient,
                    partition.isElected(in: term)
                {
                    localNode.leaders.abandon(partition.groupID)
                }
                await loop.sleep(for: Self.retryInterval)
            }
        }
    }

    /// Offsets expire by their commit time, and a restored node at first knows only its own clock.
    private func awaitClockComparison(on loop: EventLoop) async {
        // A standalone node has nothing to compare, and starts its clock once its partitions lead.
        guard localNode.calls() != nil else { return }
        let deadline = loop.clock.monotonic + Self.comparisonTimeout
        while localNode.clusterClock.isStarting, loop.clock.monotonic < deadline {
            await loop.sleep(for: Self.retryInterval)
        }
    }

    private func giveUp(_ partition: Partition, _ restore: ClusterRestore) {
        localNode.leaders.abandon(partition.groupID)
        Logger("restore").error(
            "a partition cannot be restored without the object store; set object.store.url",
            ["partition": "\(partition.id)", "point": restore.point]
        )
    }

    private func commit(
        _ cluster: SavedCluster,
        of restore: ClusterRestore,
        with writer: Writer
    ) async throws(RaftError) {
        let (partition, log) = (writer.partition, writer.partition.log)
        try writer.checkSettled()
        if partition.id.topic == InternalTopic.consumerOffsets.rawValue {
            try await commitOffsets(of: cluster, with: writer)
        } else if let manifest = cluster.manifest(
            ofTopic: partition.topicID,
            index: partition.id.partition
        ),
            manifest.offsets.upperBound > .zero
        {
            let entries = manifest.entries(in: LeaderEpoch(writer.term))
            if log.logEndOffset == .zero { try await writer.commit(.restore(entries.first)) }
            for upload in entries.rest { try await writer.commit(.uploaded(upload)) }
        }
        try await writer.commit(abortMarkers(of: log, restore, now: writer.clock.wall))
        try await writer.commit(.restored(epoch: restore.epoch))
        CoverageMark.partitionRestored.hit()
    }

    /// No coordinator knows these transactions: `__transaction_state` starts empty.
    private func abortMarkers(
        of log: PartitionLog,
        _ restore: ClusterRestore,
        now: WallTime
    ) -> [RecordBatch] {
        log.producers.transactions.open.map { open in
            CoverageMark.restoredTransactionAborted.hit()
            var outcome = TransactionMarker.Outcome.abort
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .openTransactionsCommitted { outcome = .commit }
            #endif
            let epoch = log.producers.epoch(of: open.producerID) ?? 0
            return TransactionMarker(
                producer: ProducerIdentity(id: open.producerID, epoch: epoch),
                outcome: outcome,
                coordinatorEpoch: restore.epoch
            ).batch(timestamp: now.rawValue)
        }
    }

    private func commitOffsets(
        of cluster: SavedCluster,
        with writer: Writer
    ) async throws(RaftError) {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .offsetsNotRestored { return }
        #endif
        let now = localNode.clusterClock.now
        let records = cluster.offsetRecords(
            of: writer.partition.id.partition,
            at: localNode.published.current.featureLevel,
            now: now
        )
        for batch in records.batches(timestamp: now, maxBytes: Self.offsetBatchBytes) {
            try await writer.commit([batch])
            CoverageMark.offsetsRestored.hit()
        }
    }

    /// Proposes in one term only, and waits until the entries are applied.
    private struct Writer {
        let partition: Partition
        let term: Term
        let clock: any Clock

        /// Offsets are assigned from the log's end, so no earlier proposal may be in flight.
        func checkSettled() throws(RaftError) {
            guard partition.log.appliedRaftIndex >= partition.replica.lastIndex.rawValue else {
                throw .overloaded
            }
        }

        func commit(_ command: PartitionCommand) async throws(RaftError) {
            try await commit(payloads: [command.encoded()])
        }

        func commit(_ batches: [RecordBatch]) async throws(RaftError) {
            guard !batches.isEmpty else { return }
            try await commit(payloads: assignOffsets(to: batches))
        }

        private func assignOffsets(to batches: [RecordBatch]) -> [ByteSlice] {
            var next = partition.log.logEndOffset
            let epoch = LeaderEpoch(term)
            for batch in batches {
                batch.assign(baseOffset: next, leaderEpoch: epoch)
                next = batch.nextOffset
            }
            return batches.map(\.bytes)
        }

        /// `payloads` is evaluated in the step that checks the term and proposes them.
        private func commit(payloads: @autoclosure () -> [ByteSlice]) async throws(RaftError) {
            let replica = partition.replica
            _ = try await replica.applied { () throws(RaftError) in
                guard replica.takesProposals(in: term) else { throw .outcomeUnknown }
                var last: LogIndex?
                for payload in payloads() { last = try replica.propose(RaftPayload(payload)) }
                return last
            }
        }
    }
}

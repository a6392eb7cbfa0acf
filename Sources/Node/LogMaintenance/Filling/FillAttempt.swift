import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform
import Raft
import RaftRuntime

/// One ``PrefixDownload`` for a filling replica, from the object store or else from its peers.
///
/// Runs on the partition's loop.
struct FillAttempt: Sendable {
    enum Source { case store, peers }

    enum Outcome {
        case copied(from: Source)
        /// The log has changed or is busy.
        case interrupted
        /// With the cause and its remedy.
        case blocked(String)
    }

    /// A source cannot supply the records.
    private struct Unavailable: Error { let cause: String }

    let partition: Partition
    let shard: PartitionShard
    let maintenance: MaintenanceEnvironment

    private var log: PartitionLog { partition.log }
    private var copiedBytes: Counter { shard.localNode.incoming.filling.copiedBytes }

    private var peers: [NodeID] {
        partition.replica.info.membership.members.map(\.node).filter { $0 != shard.nodeID }.sorted()
    }

    func run(preferring preferred: Source) async -> Outcome {
        var fills = await shard.fills(of: partition.groupID, on: peers + [shard.nodeID])
        guard let own = fills.removeValue(forKey: shard.nodeID),
            var missing = partition.missingRecords
        else { return .interrupted }
        partition.yieldElections(toWholeReplica: fills.values.contains { $0.leadsBefore(own) })
        guard log.damage.isEmpty else { return .blocked("its damaged segments are repaired first") }
        let end = missing.offsets.upperBound
        let fuller = fills.values.filter { $0.localStart < end && $0.logEnd >= end }
        let peersStart = max(missing.offsets.lowerBound, fuller.map(\.localStart).min() ?? .zero)
        let peersBytes = fuller.map { Int(clamping: $0.byteCount - own.byteCount) }.max() ?? 0
        // Replicas take turns, so together they could fill the disk before any of them is whole.
        let others =
            partition.fillsUrgently
            ? 0 : shard.localNode.incoming.filling.missingBytes(besides: partition.groupID)
        if let shortage = await shortage(for: others + (missing.byteCount ?? peersBytes)) {
            // A raised retention may fit no disk. A move can still end, once this replica has as
            // much as the others.
            guard !partition.usesCompaction, !fuller.isEmpty,
                let part = log.missingRecords(from: peersStart),
                await self.shortage(for: part.byteCount ?? peersBytes) == nil
            else {
                let scope = others > 0 ? "with the node's other filling replicas " : ""
                return .blocked("\(scope)\(shortage). Enlarge the disk, or shorten the retention")
            }
            missing = part
        }
        var causes: [String] = []
        for source in preferred == .store ? [Source.store, .peers] : [.peers, .store] {
            do {
                switch source {
                case .store: try await download(from: missing.offsets.lowerBound)
                case .peers: try await copyFromPeers(from: peersStart)
                }
                return .copied(from: source)
            } catch is CleaningInterrupted, is SegmentRewrite.Cancelled {
                return .interrupted
            } catch {
                guard !partition.isRemoved else { return .interrupted }
                causes.append((error as? Unavailable)?.cause ?? "\(error)")
                // Removes what the run had written.
                if log.hasRetiredSegments { await flush() }
            }
        }
        if log.staysWhole { maintenance.cleanerMetrics.failures.increment() }
        return .blocked(causes.sorted().joined(separator: "; "))
    }

    private func shortage(for bytes: Int) async -> String? {
        let space = await DiskSpace.measure(in: shard.dataDisk, on: shard.dataDisk.coldReader)
        return shard.localNode.incoming.shortage(toFill: partition, with: bytes, in: space)
    }

    // MARK: Sources

    private func download(from first: Offset) async throws {
        guard log.localStartOffset <= log.remote.end else {
            throw Unavailable(cause: "the object store does not have them")
        }
        guard let storage = maintenance.objectStorage else {
            throw Unavailable(cause: "this node has no object.store.url")
        }
        do {
            try await PrefixDownload(log, from: first, host: self).run { extent in
                let batches = try await storage.bucket.reader.batches(
                    ofWhole: [extent],
                    checkedOn: storage.uploadWorker
                )
                copiedBytes.increment(by: extent.byteCount)
                if log.staysWhole {
                    maintenance.cleanerMetrics.downloadedBytes.increment(by: extent.byteCount)
                }
                return batches[0]
            }
        } catch let error as ObjectStoreError {
            _ = await shard.remoteReads.cannotRead(partition, error)
            throw Unavailable(cause: "the object store cannot be read (\(error.detail))")
        }
    }

    private func copyFromPeers(from first: Offset) async throws {
        // The bucket is never stale, whereas a peer may have downloaded records that it has yet to
        // clean.
        guard !partition.usesCompaction || log.localStartOffset > log.remote.end else {
            throw Unavailable(cause: "a compacted replica copies only from the object store")
        }
        var download = RangeDownload(
            PartitionReference(partition.id, groupID: partition.groupID),
            epochs: log.epochs,
            marks: log.cleaningMarks,
            from: peers,
            shard.localNode.repairPeers
        )
        let run = PrefixDownload(log, from: first, host: self)
        do {
            try await run.copy(now: shard.localNode.clusterClock.now) { offsets in
                let piece = try await download.piece(
                    of: offsets,
                    within: .zero..<offsets.upperBound
                )
                copiedBytes.increment(by: piece.batches.reduce(0) { $0 + $1.bytes.count })
                return (piece.batches, piece.nextOffset)
            } installed: {
                log.cleaningMarks = download.marks
            }
        } catch RangeDownload.Failure.deleted(let start) where !log.remote.isTiered {
            await followRetention(ofPeers: start)
        } catch is RangeDownload.Failure {
            throw Unavailable(cause: "no replica that responds has them")
        }
    }

    /// Moves the log's start past missing records that have expired on the other replicas.
    ///
    /// Each replica of a log that is not tiered applies retention by itself, which this one cannot
    /// do for records that it lacks. All have responded, and none has the first of those.
    private func followRetention(ofPeers start: Offset) async {
        guard !partition.isRemoved else { return }
        log.deleteRecords(before: min(start, log.localStartOffset))
        shard.localNode.log.warning(
            "missing records have expired on the other replicas; the log's start moves past them",
            ["partition": "\(partition.id)", "log-start": "\(log.logStartOffset)"]
        )
        await flush()
    }
}

extension FillAttempt: CleaningHost {
    /// A repair needs the log's only rewrite, and goes first.
    private var mayWrite: Bool {
        !partition.isRemoved && !partition.hasFailed && log.damage.isEmpty
    }

    func perform(_ step: @escaping @Sendable () throws -> Int) async throws {
        guard mayWrite else { throw CleaningInterrupted() }
        try await shard.step(.cleaning) { ((), try step()) }
    }

    func pause() async throws(CleaningInterrupted) {
        await shard.loop.sleep(for: .milliseconds(20))
        guard mayWrite else { throw CleaningInterrupted() }
    }

    func flush() async { await flush(on: shard) }

    private func flush(on shard: isolated PartitionShard) async {
        if !partition.isRemoved { await shard.flusher.flushAndWait(partition) }
    }
}

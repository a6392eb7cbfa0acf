import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime

/// The steps of reading one partition for a fetch: from memory, from segments or from the bucket.
final class PartitionReader {
    let remote: RemoteLogReader
    private let localNode: LocalNode
    private let dataDisk: DataDisk
    private let limiter: LogLimiter

    init(localNode: LocalNode, dataDisk: DataDisk, remote: RemoteLogReader, limiter: LogLimiter) {
        self.localNode = localNode
        self.dataDisk = dataDisk
        self.remote = remote
        self.limiter = limiter
    }

    /// An outcome without offsets; it has an error if the consumer may not read here.
    func beginRead(_ item: ReadItem, of partition: Partition?) -> ReadOutcome {
        guard let partition else { return ReadOutcome(error: .notLeaderOrFollower) }
        if partition.isKept, !item.includesKept {
            return ReadOutcome(error: .unknownTopicOrPartition)
        }
        let error = partition.checkReadable(
            clientEpoch: item.currentLeaderEpoch,
            offset: item.offset,
            mayFollow: item.mayFollow
        )
        var outcome = ReadOutcome(error: error ?? .none)
        if error == .notLeaderOrFollower || error == .fencedLeaderEpoch {
            outcome.leader = partition.knownLeader
        }
        partition.fetches.countRead()
        outcome.changeCount = partition.fetches.changeCount
        return outcome
    }

    /// Redirects the consumer to a nearer replica, or reports where its log diverges, if either
    /// applies.
    func redirect(
        _ item: ReadItem,
        of partition: Partition,
        into outcome: inout ReadOutcome
    ) {
        let range = outcome.logStartOffset...outcome.highWatermark
        if !item.nearNodes.isEmpty, range.contains(item.offset) {
            preferReplica(of: partition, on: item.nearNodes, into: &outcome)
        }
        if outcome.preferredReplica == nil, item.lastFetchedEpoch >= 0,
            item.offset >= outcome.logStartOffset,
            let diverging = partition.log.divergence(
                offset: item.offset,
                epoch: item.lastFetchedEpoch,
                current: partition.leaderEpoch ?? -1
            )
        {
            outcome.diverging = (diverging.epoch, diverging.endOffset)
        }
    }

    /// Reads records from memory or from the object store's cache.
    ///
    /// - Returns: The segment read that was started, if the records are in segments.
    func readRecords(
        _ partition: Partition,
        _ item: ReadItem,
        from start: ReadCursor,
        _ charge: RecordsCharge?,
        into outcome: inout ReadOutcome
    ) -> SegmentFetch? {
        guard item.offset >= outcome.logStartOffset, item.offset <= outcome.highWatermark else {
            outcome.error = partition.outOfRange
            return nil
        }
        let (log, end) = (partition.log, outcome.readableEnd(for: item))
        var cursor = start
        guard cursor.offset < end else { return nil }
        while log.isOnlyRemote(cursor.offset) {
            guard let space = item.mode.space else {
                outcome.omission = .deferred(bytes: item.maxBytes)
                return nil
            }
            let offset = cursor.offset
            guard
                let found = remote.read(
                    partition,
                    item,
                    from: offset,
                    within: space,
                    charge,
                    into: &outcome
                )
            else { return nil }
            if cursor.skip(found, before: end) { continue }
            outcome.setRecords(found, of: partition, for: item, isFinal: true)
            if item.isReadCommitted {
                outcome.aborted = log.abortedInBucket.overlapping(offset..<found.end)
            }
            charge?.add(bytes: found.records.residentBytes)
            return nil
        }
        return readFromMemory(partition, item, from: cursor.offset, charge, into: &outcome)
            .map { self.start($0, at: cursor, partition, item, charge) }
    }

    private func start(
        _ cold: ColdRead,
        at cursor: ReadCursor,
        _ partition: Partition,
        _ item: ReadItem,
        _ charge: RecordsCharge?
    ) -> SegmentFetch {
        var cold = cold
        (cold.copies, cold.checkedRanges) = (item.copies, dataDisk.checkedRanges)
        let fetch = SegmentFetch(cold, at: cursor, of: partition, for: item)
        charge?.add(bytes: fetch.chargedBytes)
        fetch.start(
            on: dataDisk.coldReader(of: item.groupID, loops: localNode.loops),
            beside: dataDisk.wal,
            clock: remote.loop.clock
        )
        return fetch
    }

    /// Waits for a segment read and stores its result in `outcome`.
    ///
    /// - Returns: Where to continue, if the segment had only gaps, or was replaced or dropped
    ///   meanwhile.
    func finish(
        _ fetch: SegmentFetch,
        _ partition: Partition,
        _ item: ReadItem,
        _ charge: RecordsCharge?,
        into outcome: inout ReadOutcome
    ) async -> ReadCursor? {
        let result = await fetch.result()
        let (segment, offset) = (fetch.cold.segment, fetch.cursor.offset)
        partition.checkIndexes(of: segment)
        defer { charge?.add(bytes: outcome.records.residentBytes - fetch.chargedBytes) }
        switch result {
        case .success(let found):
            var cursor = fetch.cursor
            if cursor.skip(found, in: segment, before: outcome.readableEnd(for: item)) {
                return cursor
            }
            outcome.setRecords(found, of: partition, for: item, isFinal: true)
            outcome.aborted = fetch.aborted?.overlapping(offset..<found.end) ?? []
            if !outcome.aborted.isEmpty { CoverageMark.abortedReadFromSegment.hit() }
        case .failure(let error)
        where partition.log.isOfReplacedSegment(error) || partition.log.isOnlyRemote(offset):
            return fetch.cursor
        case .failure(let error): outcome.error = cannotRead(partition, from: offset, error)
        }
        return nil
    }

    /// Checks the budget, reads and charges without suspending, so that no other read interleaves.
    ///
    /// - Returns: The read to perform if the records are in segments.
    private func readFromMemory(
        _ partition: Partition,
        _ item: ReadItem,
        from offset: Offset,
        _ charge: RecordsCharge?,
        into outcome: inout ReadOutcome
    ) -> ColdRead? {
        let log = partition.log
        let end = item.isReadCommitted ? outcome.lastStableOffset : nil
        let inMemory = log.bytesInMemory(from: offset, before: end)
        var limit = min(item.maxBytes, charge?.pool.share ?? .max)
        var mustReturnOne = false
        if let space = item.mode.space {
            guard !space.isUsedUp else { return nil }
            (limit, mustReturnOne) = (min(limit, space.bytes), space.mustReturnOne)
        } else if case .ahead(let bytes) = item.mode, log.isInMemory(offset),
            min(limit, inMemory) > bytes - (charge?.byteCount ?? 0)
        {
            outcome.omission = .deferred(bytes: min(limit, inMemory))
        }
        if charge?.pool.isFull == true { outcome.omission = .noMemory }
        guard outcome.omission == nil else { return nil }
        switch log.read(from: offset, before: end, maxBytes: limit, minOneBatch: mustReturnOne) {
        case .bytes(let found):
            let hasMore = found.end < end ?? log.logEndOffset
            outcome.setRecords(found, of: partition, for: item, isFinal: hasMore)
            if item.isReadCommitted, log.producers.transactions.aborted.count > 0 {
                outcome.aborted = log.producers.transactions.aborted.overlapping(offset..<found.end)
            }
            charge?.add(bytes: found.records.residentBytes)
        case .offsetOutOfRange: outcome.error = partition.outOfRange
        case .cold(let cold):
            if item.mode.space != nil { return cold }
            outcome.omission = .deferred(bytes: cold.expectedBytes)
        }
        return nil
    }

    /// Handles a failed segment read and returns the client's error.
    ///
    /// Another replica may have the unreadable records, and should become leader.
    func cannotRead(
        _ partition: Partition,
        from offset: Offset,
        _ error: any Error
    ) -> ErrorCode {
        guard !partition.isRemoved else { return .notLeaderOrFollower }
        // Retention deleted the records during the read.
        guard offset >= partition.log.logStartOffset else { return partition.outOfRange }
        if let damage = error as? SegmentDamage {
            partition.report(damage)
            return .kafkaStorageError
        }
        limiter.limited { suppressed in
            localNode.log.error(
                "a partition's segments cannot be read",
                [
                    "partition": "\(partition.id)", "error": "\(error)",
                    "suppressed": "\(suppressed)",
                ]
            )
        }
        if partition.leaderEpoch != nil { partition.handOver() }
        return .kafkaStorageError
    }

    /// Chooses a follower on one of `nodes` as the preferred read replica, if it is caught up.
    private func preferReplica(
        of partition: Partition,
        on nodes: [NodeID],
        into outcome: inout ReadOutcome
    ) {
        guard partition.leaderEpoch != nil, !partition.replica.isAlone else { return }
        let status = partition.replica.status
        let near = status.followersThatKeepUp.filter { peer in
            partition.isCaughtUp(peer, in: status)
                && partition.replica.manager.peers.isLinked(peer.id)
                && nodes.contains(peer.id.node)
        }
        outcome.preferredReplica = near.map(\.id.node).min()
        if !near.isEmpty, !partition.fetches.haveUsedFollowers {
            partition.fetches.haveUsedFollowers = true
            // The heartbeats of a read carry the commits that no append has announced.
            partition.replica.readIndex { _ in }
        }
        outcome.awaitsNearReplica =
            near.isEmpty && status.peers.contains { nodes.contains($0.id.node) }
    }
}

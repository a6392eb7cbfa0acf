import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Platform

/// A partition to read, and from where.
package struct ReadItem: Sendable {
    package let groupID: UInt64
    let offset: Offset
    package let maxBytes: Int
    package let mode: ReadMode
    var currentLeaderEpoch: LeaderEpoch = -1
    var lastFetchedEpoch: LeaderEpoch = -1
    /// Whether the consumer supports fetching from a follower (KIP-392).
    var mayFollow = false
    /// The nodes that are nearer to the consumer than this one.
    var nearNodes: [NodeID] = []
    /// Reads end at the last stable offset, and name the aborted transactions.
    var isReadCommitted = false
    /// Whether the fetch will wait if this read finds too little.
    var waits = false
    /// Whether records from segments are copied into memory, rather than returned as a file region.
    package var copies = false
    /// Whether a kept partition may be read; true only for the node's own work, never for clients.
    package var includesKept = false
    /// Whether the read starts at the physical log start, and so includes hidden records.
    package var includesHidden = false

    package init(
        groupID: UInt64,
        offset: Offset,
        maxBytes: Int,
        mode: ReadMode,
        currentLeaderEpoch: LeaderEpoch = -1,
        lastFetchedEpoch: LeaderEpoch = -1,
        mayFollow: Bool = false,
        nearNodes: [NodeID] = [],
        isReadCommitted: Bool = false,
        waits: Bool = false
    ) {
        self.groupID = groupID
        self.offset = offset
        self.maxBytes = maxBytes
        self.mode = mode
        self.currentLeaderEpoch = currentLeaderEpoch
        self.lastFetchedEpoch = lastFetchedEpoch
        self.mayFollow = mayFollow
        self.nearNodes = nearNodes
        self.isReadCommitted = isReadCommitted
        self.waits = waits
    }
}

/// The result of reading one partition.
package struct ReadOutcome: Sendable {
    package var error: ErrorCode
    package var highWatermark: Offset = -1
    package var lastStableOffset: Offset = -1
    package var logStartOffset: Offset = -1
    package var diverging: (epoch: LeaderEpoch, endOffset: Offset)?
    package var records = ByteRope()
    /// The aborted transactions that overlap the records of a `read_committed` read.
    package var aborted: [AbortedTransaction] = []
    /// Whether the fetch should not wait for more, because the read reached a limit or would read
    /// segments again.
    package var isFinal = false
    /// Whether the records are a single gap batch, because the log has no record from the offset on
    /// yet.
    package private(set) var isGap = false
    /// The size of the last batch if it is a gap, or is thinned and ends what can be read; else 0.
    package private(set) var thinnedTailBytes = 0
    /// The current leader, if the client asked the wrong node.
    package var leader: KnownLeader?
    /// The replica from which the client should read instead; then there are no records.
    package var preferredReplica: NodeID?
    /// Whether a nearer replica lags; once it catches up, the client is redirected although the
    /// partition has not changed.
    package var awaitsNearReplica = false
    /// Why nothing was read although there are records.
    package var omission: Omission?
    /// The download that the records wait for.
    package var download: DownloadCompletion?
    /// The partition's ``PartitionFetches/changeCount`` before the read.
    package var changeCount = 0
    /// The counters to update once the records are sent, and the number of offsets that they span.
    package private(set) var source: (traffic: PartitionTraffic, offsets: Int64)?

    package enum Omission: Equatable, Sendable {
        /// The read's size depends on the earlier partitions; `bytes` is the most that it expects.
        case deferred(bytes: Int)
        case noMemory
    }

    package init(error: ErrorCode) { self.error = error }

    /// The bytes that count towards the fetch's minimum size.
    package var recordBytes: Int { isGap ? 0 : records.count }

    mutating func setRecords(
        _ found: ReadBatches,
        of partition: Partition,
        for item: ReadItem,
        isFinal: Bool
    ) {
        (records, isGap) = (found.records, found.isGap)
        let isLast = isGap || found.end >= readableEnd(for: item)
        thinnedTailBytes = isLast ? found.thinnedTailBytes : 0
        self.isFinal = isFinal && !isGap
        source = (partition.traffic, records.isEmpty ? 0 : found.end - item.offset)
    }

    func readableEnd(for item: ReadItem) -> Offset {
        item.isReadCommitted ? lastStableOffset : highWatermark
    }

    fileprivate mutating func setOffsets(of log: PartitionLog, for item: ReadItem) {
        highWatermark = log.logEndOffset
        lastStableOffset = log.lastStableOffset
        logStartOffset =
            log.reportedStartOffset(includesHidden: item.includesHidden)
    }

    /// Whether there is an error, a divergence or a redirect to report.
    package var mustBeReported: Bool {
        error != .none || diverging != nil || preferredReplica != nil
    }
}

/// How much of a partition is read.
package enum ReadMode: Sendable {
    /// Reads before the other partitions' sizes are known.
    ///
    /// It reads only from memory, and only if all that the partition's own limit allows keeps the
    /// whole fetch within `bytes`. Otherwise the read is deferred.
    case ahead(bytes: Int)
    /// Reads after the earlier partitions, into the space that they have left.
    case inOrder(ResponseSpace)
    /// Reads concurrently with earlier partitions, with `bytes` reserved for this one.
    case overlapping(bytes: Int)

    /// The space for this read; `nil` while it is unknown.
    var space: ResponseSpace? {
        switch self {
        case .ahead: nil
        case .inOrder(let space): space
        case .overlapping(let bytes): ResponseSpace(bytes: bytes, mustReturnOne: false)
        }
    }
}

/// The space that remains in a fetch response as its partitions are served in order (KIP-74).
package struct ResponseSpace: Sendable {
    package private(set) var bytes: Int
    /// The first partition with records gets one batch whatever the limits.
    package private(set) var mustReturnOne: Bool

    package init(bytes: Int, mustReturnOne: Bool = true) {
        self.bytes = bytes
        self.mustReturnOne = mustReturnOne
    }

    package var isUsedUp: Bool { bytes <= 0 && !mustReturnOne }

    package mutating func take(_ outcome: ReadOutcome, partitionMaxBytes: Int) {
        if !outcome.records.isEmpty {
            bytes = max(0, bytes - outcome.records.count)
            if !outcome.isGap { mustReturnOne = false }
        } else if outcome.isFinal && bytes < partitionMaxBytes {
            // A batch did not fit. Looking for smaller ones would cost a read per partition.
            bytes = 0
        }
    }
}

extension PartitionLog {
    /// Whether a read failed because its segment was replaced or dropped meanwhile.
    package func isOfReplacedSegment(_ error: any Error) -> Bool {
        (error as? SegmentDamage).map { segment(of: $0) == nil } ?? false
    }
}

extension PartitionShard {
    /// Reads partitions, and replaces `outcomes` with one outcome per item; segment reads overlap.
    ///
    /// The usual read, from memory, makes no async call, because for a task of another loop each
    /// such call would cost a turn of this loop.
    package func read(
        _ items: [ReadItem],
        charging charge: RecordsCharge? = nil,
        into outcomes: inout [ReadOutcome]
    ) async {
        let reader = self.reader
        outcomes.removeAll(keepingCapacity: true)
        outcomes.reserveCapacity(items.count)
        var started = InlineList<(index: Int, partition: Partition, read: SegmentFetch)>()
        var finished = 0
        while outcomes.count < items.count || finished < started.count {
            var index = outcomes.count
            var resumed: ReadCursor?
            if index == items.count {
                let next = started[finished]
                finished += 1
                index = next.index
                resumed = await reader.finish(
                    next.read,
                    next.partition,
                    items[index],
                    charge,
                    into: &outcomes[index]
                )
                if resumed == nil { continue }
            }
            let item = items[index]
            let partition = partition(ofGroup: item.groupID)
            // The outcome is built in place, because a copy costs ten retains and releases.
            if index == outcomes.count {
                outcomes.append(reader.beginRead(item, of: partition))
            } else {
                outcomes[index] = reader.beginRead(item, of: partition)
            }
            guard let partition, outcomes[index].error == .none else { continue }
            if partition.usesCompaction, item.offset < partition.log.logEndOffset,
                let gate = features.readGate,
                !(await gate.mayServe(partition, from: item.offset))
            {
                outcomes[index] = ReadOutcome(error: .notLeaderOrFollower)
                continue
            }
            outcomes[index].setOffsets(of: partition.log, for: item)
            reader.redirect(item, of: partition, into: &outcomes[index])
            if outcomes[index].mustBeReported { continue }
            let isEpochUnknown = item.lastFetchedEpoch > partition.leaderEpoch ?? .max
            let isAhead = item.offset > outcomes[index].highWatermark || isEpochUnknown
            if isAhead, partition.leaderEpoch != nil {
                // The consumer may have read beyond this log, from a newer leader that this replica
                // does not know of. An out-of-range error would make the consumer reset its
                // position.
                guard await partition.confirmsLead() else {
                    outcomes[index] = ReadOutcome(error: .notLeaderOrFollower)
                    continue
                }
                outcomes[index].setOffsets(of: partition.log, for: item)
            }
            if isEpochUnknown {
                outcomes[index].error = partition.outOfRange
                continue
            }
            let read = reader.readRecords(
                partition,
                item,
                from: resumed ?? ReadCursor(at: item.offset),
                charge,
                into: &outcomes[index]
            )
            if let read { started.append((index, partition, read)) }
        }
    }
}

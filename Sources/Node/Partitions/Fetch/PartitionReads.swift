import Bytes
import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage

/// A partition to read, and from where.
package struct ReadItem: Sendable {
    package let groupID: UInt64
    let offset: Int64
    package let maxBytes: Int
    package let mode: ReadMode
    var currentLeaderEpoch: Int32 = -1
    var lastFetchedEpoch: Int32 = -1
    /// The consumer knows that it may read from a follower (KIP-392).
    var mayFollow = false
    /// The nodes from which the consumer would rather read than from this one.
    var nearNodes: [Int32] = []
    /// Reads end at the last stable offset, and name the aborted transactions.
    var isReadCommitted = false
    /// Whether the fetch is about to wait for what this read does not find.
    var waits = false
    /// Records from segments come in memory of their own, and never as a region of a file.
    package var copies = false
    /// The node's own work may read a kept partition; to a client it does not exist.
    package var includesKept = false
    /// The log begins at its physical start, for a reader that keeps hidden records too.
    package var includesHidden = false

    package init(
        groupID: UInt64,
        offset: Int64,
        maxBytes: Int,
        mode: ReadMode,
        currentLeaderEpoch: Int32 = -1,
        lastFetchedEpoch: Int32 = -1,
        mayFollow: Bool = false,
        nearNodes: [Int32] = [],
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

/// What a read found.
package struct ReadOutcome: Sendable {
    package var error: ErrorCode
    package var highWatermark: Int64 = -1
    package var lastStableOffset: Int64 = -1
    package var logStartOffset: Int64 = -1
    package var diverging: (epoch: Int32, endOffset: Int64)?
    package var records = ByteRope()
    /// Those that overlap the records of a `read_committed` read.
    package var aborted: [AbortedTransaction] = []
    /// There is no use in waiting for more, as it ended at a limit; nor are segments read twice for it.
    package var isFinal = false
    /// The records are one gap batch: the log has no record from the offset on, for now.
    package private(set) var isGap = false
    /// Who leads instead, where the client came to the wrong node.
    package var leader: KnownLeader?
    /// Where the client should rather read; then there are no records.
    package var preferredReplica: Int32?
    /// A near replica does not keep up; once it does, the client is sent there without a change here.
    package var awaitsNearReplica = false
    /// Why nothing was read although there are records.
    package var omission: Omission?
    /// The download that the records wait for.
    package var download: DownloadCompletion?
    /// The partition's ``PartitionFetches/changeCount`` before the read.
    package var changeCount = 0
    /// Where the records count once they are sent, and how many offsets they span.
    package private(set) var source: (traffic: PartitionTraffic, offsets: Int64)?

    package enum Omission: Equatable, Sendable {
        /// How much to read depends on the partitions before it; it expects at most so many bytes.
        case deferred(bytes: Int)
        case noMemory
    }

    package init(error: ErrorCode) { self.error = error }

    /// What counts towards the bytes that a fetch waits for.
    package var recordBytes: Int { isGap ? 0 : records.count }

    mutating func setRecords(
        _ found: ReadBatches,
        of partition: Partition,
        for item: ReadItem,
        isFinal: Bool
    ) {
        (records, isGap) = (found.records, found.isGap)
        self.isFinal = isFinal && !isGap
        source = (partition.traffic, records.isEmpty ? 0 : found.end.rawValue - item.offset)
    }

    func readableEnd(for item: ReadItem) -> Int64 {
        item.isReadCommitted ? lastStableOffset : highWatermark
    }

    fileprivate mutating func setOffsets(of log: PartitionLog, for item: ReadItem) {
        highWatermark = log.logEndOffset.rawValue
        lastStableOffset = log.lastStableOffset.rawValue
        logStartOffset =
            log.reportedStartOffset(includesHidden: item.includesHidden).rawValue
    }

    /// Whether there is something in it beside records.
    package var mustBeReported: Bool {
        error != .none || diverging != nil || preferredReplica != nil
    }
}

/// How much of a partition is read.
package enum ReadMode: Sendable {
    /// Before the other partitions are known: only from memory, and only if all that its own limit
    /// allows keeps the whole fetch within so many bytes. Otherwise it is deferred.
    case ahead(bytes: Int)
    /// The partitions before it are read, and have left this space.
    case inOrder(ResponseSpace)
    /// Beside the reads of partitions before it, with so many bytes set aside for it.
    case overlapping(bytes: Int)

    /// `nil` while it is not known.
    var space: ResponseSpace? {
        switch self {
        case .ahead: nil
        case .inOrder(let space): space
        case .overlapping(let bytes): ResponseSpace(bytes: bytes, mustReturnOne: false)
        }
    }
}

/// What is left of a fetch response as its partitions are served in order (KIP-74).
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
    /// Reads partitions, and replaces `outcomes` by one for each; reads of segments overlap.
    ///
    /// The usual read, from memory, calls nothing asynchronous: for a task of another loop each such
    /// call would cost a round of this loop.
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
            // An outcome is made in its place: a copy costs ten retains and releases.
            if index == outcomes.count {
                outcomes.append(reader.beginRead(item, of: partition))
            } else {
                outcomes[index] = reader.beginRead(item, of: partition)
            }
            guard let partition, outcomes[index].error == .none else { continue }
            if partition.usesCompaction, item.offset < partition.log.logEndOffset.rawValue,
                let gate = features.readGate,
                !(await gate.mayServe(partition, from: Offset(item.offset)))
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
                // Whoever asks may have read more than is here: from another that leads by now,
                // of which this one has not heard. To be told that the offset is out of range
                // would cost that consumer its place.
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

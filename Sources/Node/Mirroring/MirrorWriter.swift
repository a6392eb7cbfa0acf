import Bytes
import KafkaProtocol
import KafkaWire
import LogStorage
import Partitions
import Platform
import Raft
import RaftRuntime

/// Proposes another log's batches at their own offsets, during one term of a partition's leader;
/// confined to the partition's loop.
///
/// The log's end is its only cursor: a new leader continues where the previous leader's entries end.
/// The partition tracks what is proposed and not yet committed, because one term may have several
/// writers, as when a mirror is deleted and then promoted.
package final class MirrorWriter: @unchecked Sendable {
    // Unchecked: confined to the partition's loop.
    package let partition: Partition
    /// Names the source in the partition's ``MirrorCheckpoint``.
    package internal(set) var linkID: KafkaUUID
    private let epoch: LeaderEpoch
    private let clock: any Clock
    private var proposedStart: Offset = 0

    package init(_ partition: Partition, linkID: KafkaUUID, epoch: LeaderEpoch, clock: any Clock) {
        self.partition = partition
        self.linkID = linkID
        self.epoch = epoch
        self.clock = clock
    }

    // MARK: Position

    private var log: PartitionLog { partition.log }

    private var proposed: MirrorCheckpoint? {
        partition.lastProposed(MirrorCheckpoint.self) ?? log.mirror
    }

    package var leads: Bool { partition.leaderEpoch == epoch }

    /// This link's checkpoint; that of an earlier link says nothing about this link's source.
    package var checkpoint: MirrorCheckpoint? {
        proposed.flatMap { $0.linkID == linkID ? $0 : nil }
    }

    /// The first offset that clients see.
    var start: Offset { max(proposedStart, log.visibleStartOffset) }

    package var end: Offset { partition.nextOffset }

    var hasBegun: Bool { checkpoint != nil }

    var awaitsFollow: Bool { checkpoint == nil && end > 0 }

    var highestProducerID: Int64 {
        log.producers.producers.keys.reduce(log.producers.forgottenThrough, max)
    }

    // MARK: Proposals

    func checkLead() throws(RaftError) {
        guard leads, partition.replica.takesProposals(in: epoch.term)
        else { throw .stopped }
    }

    func propose(_ command: PartitionCommand) throws(RaftError) {
        partition.loop.preconditionInEventLoop()
        try checkLead()
        try partition.replica.propose(RaftPayload(command.encoded()))
    }

    /// Deletes records permanently, including hidden ones; returns whether there were any.
    @discardableResult
    package func deleteRecords(before offset: Offset) throws(RaftError) -> Bool {
        let start = min(offset, end)
        guard start > max(proposedStart, log.logStartOffset) else { return false }
        try propose(.deleteRecords(before: start))
        proposedStart = start
        return true
    }

    package func save(_ checkpoint: MirrorCheckpoint) throws(RaftError) {
        guard checkpoint != proposed else { return }
        precondition(
            checkpoint.linkID == linkID,
            "\(partition.id) of link \(linkID) saves a checkpoint of \(checkpoint.linkID)"
        )
        // Within a link, the copy's origin never moves, and a promotion neither moves nor goes back.
        if let old = self.checkpoint {
            let keepsPromotion = old.promotion.map { $0.offset == checkpoint.promotion?.offset }
            precondition(
                old.origin == checkpoint.origin && keepsPromotion ?? true
                    && (checkpoint.isPromoted || !old.isPromoted),
                "\(partition.id): \(checkpoint) after \(old)"
            )
        }
        try checkLead()
        try partition.propose(command: checkpoint)
    }

    /// The batch gets this leader's term as its epoch, by which a replica recognizes it in its
    /// segment.
    package func propose(_ batch: RecordBatch, done: (() -> Void)? = nil) throws(RaftError) {
        try checkLead()
        precondition(batch.baseOffset == end, "\(batch.baseOffset) after \(end)")
        batch.assign(baseOffset: batch.baseOffset, leaderEpoch: epoch)
        if let done {
            // A refusal is reported at once, and anything else later.
            var (refusal, isAppended): (RaftError?, Bool) = (nil, false)
            partition.replica.propose(RaftPayload(batch.bytes)) { result in
                if isAppended { return done() }
                if case .failure(let error) = result { refusal = error }
            }
            if let refusal { throw refusal }
            isAppended = true
        } else {
            try partition.replica.propose(RaftPayload(batch.bytes))
        }
        partition.advanceNextOffset(over: batch)
    }

    /// Returns once everything that this leader has proposed is applied.
    package func settle() async throws(RaftError) {
        partition.loop.preconditionInEventLoop()
        try checkLead()
        _ = try await partition.replica.proposeAndWait(RaftPayload(ByteSlice()))
        try checkLead()
    }

    // MARK: Cut-over

    /// Aborts the open transactions and forgets the source's producers.
    ///
    /// Each step is an entry, so any later leader can go on from wherever this one stops.
    package func promote() async throws(RaftError) -> MirrorPromotion {
        while true {
            let isSettled = end == log.logEndOffset && proposed == partition.log.mirror
            if isSettled, case .promoted(let promotion) = checkpoint?.stage { return promotion }
            // The log's producers and transactions are this cluster's own.
            if isSettled, awaitsFollow, proposed?.isPromoted != false {
                return MirrorPromotion(offset: end, highestProducerID: -1, aborted: [])
            }
            if isSettled { try proposePromotion() }
            try await settle()
        }
    }

    private func proposePromotion() throws(RaftError) {
        let (open, now) = (log.producers.transactions.open, clock.wall)
        var current =
            checkpoint ?? MirrorCheckpoint(linkID: linkID, origin: end, completeAt: now)
        let promotion =
            current.promotion
            ?? MirrorPromotion(
                offset: end,
                highestProducerID: highestProducerID,
                aborted: open.map {
                    .init(producerID: $0.producerID, firstOffset: $0.firstOffset)
                }
            )
        current.stage = .aborting(promotion)
        try save(current)
        CoverageMark.mirrorPromotionProposed.hit()
        for marker in abortMarkers(timestamp: now) {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .openTransactionsKept { continue }
            #endif
            CoverageMark.mirrorTransactionAborted.hit()
            try propose(marker)
        }
        current.stage = .promoted(promotion)
        try save(current)
    }

    /// Returns a marker per open transaction, at offsets from the log's end on.
    func abortMarkers(timestamp: WallTime) -> [RecordBatch] {
        // A batch that is not applied yet could open or end a transaction.
        precondition(
            end == log.logEndOffset,
            "\(partition.id) aborts at \(end), but has applied only up to \(log.logEndOffset)"
        )
        return log.producers.transactions.open.enumerated().map { index, transaction in
            let id = transaction.producerID
            let marker = TransactionMarker(
                producer: ProducerIdentity(id: id, epoch: log.producers.epoch(of: id) ?? 0),
                outcome: .abort,
                coordinatorEpoch: 0
            ).batch(timestamp: timestamp.rawValue)
            marker.assign(baseOffset: end + Int64(index), leaderEpoch: .none)
            return marker
        }
    }

    /// Makes a log that was written here the beginning of the link's copy, if it ends at `offset`.
    ///
    /// - Returns: Where its own records end.
    func follow(
        from offset: Offset,
        promotedAt time: WallTime,
        history: MirrorHistory
    ) async throws(RaftError) -> Offset {
        try await settle()
        if !hasBegun, end == offset {
            var first = MirrorCheckpoint(linkID: linkID, origin: offset, completeAt: time)
            first.history = history
            try save(first)
            CoverageMark.mirrorRejoined.hit()
            try await settle()
        }
        return checkpoint?.origin ?? end
    }
}

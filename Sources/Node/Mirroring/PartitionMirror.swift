import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import KafkaWire
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Writes one mirrored partition during one term of its leader; confined to the partition's loop.
///
/// It is the partition's only writer, and the log's end is its only cursor: a new leader goes on
/// wherever the entries of the last one end.
final class PartitionMirror: @unchecked Sendable {
    // Unchecked: confined to the partition's loop.
    let partition: Partition
    private(set) var topic: MirrorConfiguration
    private(set) var source: SourceView
    private let epoch: Int32
    private let clock: any Clock
    /// These three include what is proposed and not yet committed.
    private var proposed: MirrorCheckpoint?
    private var proposedEnd: Int64 = 0
    private var proposedStart: Int64 = 0
    private var meter: CopyMeter

    init(_ partition: Partition, topic: MirrorConfiguration, epoch: Int32, clock: any Clock) {
        self.partition = partition
        self.topic = topic
        self.epoch = epoch
        self.clock = clock
        source = SourceView()
        proposed = partition.mirror
        meter = CopyMeter(at: clock.monotonicNanoseconds)
        if proposed?.stage == .copying { CoverageMark.mirrorResumed.hit() }
    }

    func configure(_ new: MirrorConfiguration) {
        if new.linkID != topic.linkID { source = SourceView() }
        // A topic that is resumed is tried again.
        if topic.state == .stopped, new.state == .mirroring { source.forgetFailure() }
        topic = new
    }

    // MARK: Position

    private var log: PartitionLog { partition.log }

    /// That of an earlier link says nothing about this one's source.
    private var checkpoint: MirrorCheckpoint? { proposed?.linkID == topic.linkID ? proposed : nil }

    var end: Int64 { max(proposedEnd, partition.nextOffset) }

    private var awaitsFollow: Bool { checkpoint == nil && end > 0 }

    var wantsRecords: Bool {
        (topic.state == .mirroring || topic.state == .draining) && source.failure == nil
            && !awaitsFollow && checkpoint?.promotion == nil
            && partition.leaderEpoch == epoch
    }

    var hasBegun: Bool { checkpoint != nil }

    /// `nil` until the source has said where the copy begins.
    var position: SourcePosition? {
        let (checkpoint, end) = (checkpoint, end)
        guard let origin = checkpoint?.origin ?? source.origin else { return nil }
        return SourcePosition(
            partition: partition.id,
            topicID: topic.sourceTopicID,
            offset: max(end, origin),
            lastEpoch: checkpoint?.sourceEpoch ?? -1,
            leaderEpoch: source.leaderEpoch
        )
    }

    var status: MirrorStatus {
        let phase: MirrorStatus.Phase =
            if partition.mirror?.isPromoted == true && hasBegun {
                .promoted
            } else if awaitsFollow {
                topic.state == .promoted ? .promoted : .awaitingFollow
            } else if wantsRecords { hasBegun ? .copying : .starting } else { .stopped }
        var status = MirrorStatus(
            partition: partition.id,
            topicID: partition.topicID,
            linkID: topic.linkID,
            phase: phase
        )
        status.logStart = log.logStartOffset.rawValue
        status.logEnd = log.logEndOffset.rawValue
        status.lastStable = log.lastStableOffset.rawValue
        status.openTransactions = log.producers.transactions.open.count
        status.highestProducerID = highestProducerID
        status.promotedAt = checkpoint?.promotion?.offset
        source.report(to: &status)
        if !wantsRecords { status.delay = nil }
        meter.report(to: &status, at: clock.monotonicNanoseconds)
        return status
    }

    private var highestProducerID: Int64 {
        log.producers.producers.keys.reduce(log.producers.forgottenThrough, max)
    }

    // MARK: Copying

    /// Why the intake's batches must not be appended, although each is well-formed.
    func objection(to intake: MirrorIntake) -> MirrorFailure? {
        let open = log.producers.transactions.open.count
        if open > TransactionState.maxOpen {
            return MirrorFailure(
                .unsupported,
                "\(open) transactions are open; the limit is \(TransactionState.maxOpen)"
            )
        }
        guard let removed = intake.firstRemoved, let checkpoint,
            let limit = partition.configuration.compaction?.deleteRetentionMilliseconds,
            case let behind = clock.wallMilliseconds - max(checkpoint.completeAt, source.completeAt),
            behind > limit
        else { return nil }
        return MirrorFailure(
            .compacted,
            "the source has compacted records from offset \(removed) on, and the link was behind"
                + " for \(behind) ms, longer than delete.retention.ms (\(limit)), so tombstones or"
                + " transaction markers may be missing"
        )
    }

    /// Proposes the batches of a fetch that was sent at `time`, in milliseconds since 1970.
    ///
    /// Unless it throws, `done` is called once they are committed or the term is over.
    func append(
        _ intake: MirrorIntake,
        fetchedAt time: Int64,
        done: @escaping () -> Void
    ) throws(RaftError) {
        guard let first = position?.offset else { preconditionFailure("a fetch without a start") }
        precondition(
            checkpoint?.promotion == nil,
            "\(partition.id) copies \(first) after its promotion"
        )
        // While a partition waits for its first turn, the source's start may still move.
        guard hasBegun || !intake.batches.isEmpty || intake.reachesEnd else { return done() }
        if !hasBegun, first > 0 { CoverageMark.mirrorBeganLate.hit() }
        if intake.firstRemoved != nil { CoverageMark.mirrorCopiedCompacted.hit() }
        var current =
            checkpoint
            ?? MirrorCheckpoint(linkID: topic.linkID, origin: first, start: first, completeAt: time)
        // Before the batches: if only some are committed, this epoch still covers the log's end.
        current.sourceEpoch = intake.lastEpoch ?? current.sourceEpoch
        try save(current)
        guard !intake.batches.isEmpty else { return done() }
        var bytes = 0
        defer {
            meter.add(bytes: bytes, offsets: max(0, end - first), at: clock.monotonicNanoseconds)
        }
        for (index, batch) in intake.batches.enumerated() {
            #if CHRONIK_PLANT
            var batch = batch
            if PlantedMistake.inForce == .abortMarkerNotCopied,
                TransactionMarker(batch)?.outcome == .abort
            {
                batch = .gap(batch.baseOffset..<batch.nextOffset, leaderEpoch: .none)
            }
            #endif
            try propose(batch, done: index == intake.batches.count - 1 ? done : nil)
            bytes += batch.bytes.count
            if !batch.isControl {
                partition.traffic.produced(records: batch.recordCount, bytes: batch.bytes.count)
            }
        }
    }

    /// The source has answered a fetch that was sent at `time`.
    func heard(at time: Int64) {
        source.heard(at: time, logEnd: end)
        followStart()
        guard var current = checkpoint,
            let limit = partition.configuration.compaction?.deleteRetentionMilliseconds,
            source.completeAt - current.completeAt > max(limit / 8, 1_000)
        else { return }
        current.completeAt = source.completeAt
        // What is refused is proposed again after the next fetch.
        try? save(current)
    }

    func followStart() {
        guard let checkpoint else { return }
        let start = min(max(source.start, checkpoint.start), end)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .logStartNotFollowed, start > checkpoint.start { return }
        #endif
        guard start > max(proposedStart, log.logStartOffset.rawValue),
            (try? propose(.deleteRecords(before: start))) != nil
        else { return }
        proposedStart = start
        CoverageMark.mirrorStartFollowed.hit()
    }

    // MARK: Proposals

    private func checkLead() throws(RaftError) {
        guard partition.leaderEpoch == epoch,
            partition.replica.takesProposals(in: Term(UInt64(epoch)))
        else { throw .stopped }
    }

    private func propose(_ command: PartitionCommand) throws(RaftError) {
        try checkLead()
        try partition.replica.propose(RaftPayload(command.encoded()))
    }

    private func save(_ checkpoint: MirrorCheckpoint) throws(RaftError) {
        guard checkpoint != proposed else { return }
        // Within a link, neither the copy's origin nor the offset of its promotion ever moves.
        if let old = self.checkpoint {
            let keepsPromotion = old.promotion.map { $0.offset == checkpoint.promotion?.offset }
            precondition(
                old.origin == checkpoint.origin && keepsPromotion ?? true,
                "\(partition.id): \(checkpoint) after \(old)"
            )
        }
        try propose(.mirror(checkpoint))
        proposed = checkpoint
    }

    /// The batch gets our term as its epoch: a replica recognizes it in its segment by that.
    private func propose(_ batch: RecordBatch, done: (() -> Void)? = nil) throws(RaftError) {
        try checkLead()
        precondition(batch.baseOffset.rawValue == end, "\(batch.baseOffset) after \(end)")
        batch.assign(baseOffset: batch.baseOffset, leaderEpoch: LeaderEpoch(epoch))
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
        proposedEnd = batch.nextOffset.rawValue
    }

    /// Returns once everything that this leader has proposed is applied.
    private func settle() async throws(RaftError) {
        try checkLead()
        _ = try await partition.replica.proposeAndWait(RaftPayload(ByteSlice()))
        try checkLead()
    }

    // MARK: Cut-over

    /// Aborts the open transactions and forgets the source's producers.
    ///
    /// Each step is an entry, so any later leader can go on from wherever this one stops.
    func promote() async throws(RaftError) -> MirrorPromotion {
        while true {
            let isSettled = end == log.logEndOffset.rawValue && proposed == partition.mirror
            if isSettled, case .promoted(let promotion) = checkpoint?.stage { return promotion }
            // Its producers and transactions are this cluster's own.
            if isSettled, awaitsFollow, proposed?.isPromoted != false {
                return MirrorPromotion(offset: end, highestProducerID: -1, aborted: [])
            }
            if isSettled { try proposePromotion() }
            try await settle()
        }
    }

    private func proposePromotion() throws(RaftError) {
        let (open, now) = (log.producers.transactions.open, clock.wallMilliseconds)
        var current =
            checkpoint ?? MirrorCheckpoint(linkID: topic.linkID, origin: end, completeAt: now)
        let promotion =
            current.promotion
            ?? MirrorPromotion(
                offset: end,
                highestProducerID: highestProducerID,
                aborted: open.map {
                    .init(producerID: $0.producerID, firstOffset: $0.firstOffset.rawValue)
                }
            )
        current.stage = .aborting(promotion)
        try save(current)
        CoverageMark.mirrorPromotionProposed.hit()
        for transaction in open {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .openTransactionsKept { continue }
            #endif
            CoverageMark.mirrorTransactionAborted.hit()
            let id = transaction.producerID
            let marker = TransactionMarker(
                producer: ProducerIdentity(id: id, epoch: log.producers.epoch(of: id) ?? 0),
                outcome: .abort,
                coordinatorEpoch: 0
            ).batch(timestamp: now)
            marker.assign(baseOffset: Offset(end), leaderEpoch: .none)
            try propose(marker)
        }
        current.stage = .promoted(promotion)
        try save(current)
    }

    /// Makes a log that was written here the beginning of the link's copy, if it ends at `offset`.
    ///
    /// - Returns: Where its own records end.
    func follow(from offset: Int64, promotedAt time: Int64) async throws(RaftError) -> Int64 {
        try await settle()
        if !hasBegun, end == offset {
            try save(MirrorCheckpoint(linkID: topic.linkID, origin: offset, completeAt: time))
            CoverageMark.mirrorRejoined.hit()
            try await settle()
        }
        return checkpoint?.origin ?? end
    }
}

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

/// Copies one mirrored partition during one term of its leader; confined to the partition's loop.
final class PartitionMirror: @unchecked Sendable {
    // Unchecked: confined to the partition's loop.
    /// The partition's name at the source; the local partition is renamed when its topic is
    /// deleted.
    let id: TopicPartition
    let writer: MirrorWriter
    let lineage: SourceLineage
    private let start: StartFollower
    private(set) var topic: MirrorConfiguration
    private(set) var source = SourceView()
    private let clock: any Clock
    private let clusterClock: ClusterClock
    /// When this leader last appended a batch, or began to lead.
    private var appendedAt: MonotonicTime
    private let retentionCheckMilliseconds: Milliseconds
    private var meter: CopyMeter

    init(
        _ partition: Partition,
        topic: MirrorConfiguration,
        epoch: LeaderEpoch,
        startWarnings: LogLimiter,
        on shard: PartitionShard
    ) {
        id = partition.id
        self.topic = topic
        (clock, clusterClock) = (shard.loop.clock, shard.localNode.clusterClock)
        appendedAt = clock.monotonic
        retentionCheckMilliseconds = shard.expiry.retentionNanoseconds.inMilliseconds
        writer = MirrorWriter(partition, linkID: topic.linkID, epoch: epoch, clock: clock)
        lineage = SourceLineage(writer, published: shard.localNode.published)
        start = StartFollower(writer, lineage, warnings: startWarnings, on: shard)
        meter = CopyMeter(at: clock.monotonic)
        if partition.log.mirror?.stage == .copying { CoverageMark.mirrorResumed.hit() }
    }

    func configure(_ new: MirrorConfiguration) {
        partition.loop.preconditionInEventLoop()
        if new.linkID != topic.linkID {
            (source, writer.linkID) = (SourceView(), new.linkID)
            lineage.forgetSource()
        }
        // A topic that is resumed is tried again.
        if topic.state == .stopped, new.state == .mirroring { source.forgetFailure() }
        // Writers may be waiting.
        if topic.state != .draining, new.state == .draining { source.retryAtOnce() }
        topic = new
    }

    // MARK: Position

    var partition: Partition { writer.partition }

    var end: Offset { writer.end }

    var hasBegun: Bool { writer.hasBegun }

    private var log: PartitionLog { partition.log }

    private var checkpoint: MirrorCheckpoint? { writer.checkpoint }

    var wantsRecords: Bool {
        (topic.state == .mirroring || topic.state == .draining) && source.failure == nil
            && !writer.awaitsFollow && checkpoint?.promotion == nil && writer.leads
    }

    /// The offset at which copying continues; `nil` until the source has reported where it begins.
    var nextOffset: Offset? {
        guard let origin = checkpoint?.origin ?? source.origin else { return nil }
        return max(end, origin, source.resumeAt ?? 0, lineage.history.gap?.upperBound ?? 0)
    }

    /// The offsets that the next fetch compares with the log before copying continues.
    var uncompared: Range<Offset>? { lineage.uncompared(sourceStart: source.start) }

    var position: SourcePosition? {
        nextOffset.map { position(at: uncompared?.lowerBound ?? $0) }
    }

    func position(at offset: Offset) -> SourcePosition {
        // The epoch of our last record need not last until beyond a gap.
        let hasEpoch = nextOffset == end && source.leaderEpoch >= 0
        return SourcePosition(
            partition: id,
            topicID: topic.sourceTopicID,
            offset: offset,
            lastEpoch: hasEpoch ? checkpoint?.sourceEpoch ?? -1 : -1,
            leaderEpoch: source.leaderEpoch
        )
    }

    /// Offsets below the origin were never to be copied.
    private var isOvertaken: Bool {
        hasBegun && nextOffset ?? 0 > max(end, checkpoint?.origin ?? 0)
    }

    private var hasRecords: Bool { max(writer.start, checkpoint?.start ?? end) < end }

    /// The source has diverged, and has yet to show the records that it should have.
    private var isUnconfirmed: Bool {
        lineage.history.mustCompare
            && max(writer.start, checkpoint?.start ?? end) < lineage.commonEnd
    }

    var needsAudit: Bool { lineage.history.doubtBefore > 0 && end >= source.end }

    /// After ``recordContact(at:)``: whether further calls would only record their time, as long as
    /// nothing changes at the source or here.
    var isSettled: Bool {
        hasBegun && end >= source.end && uncompared == nil && !lineage.history.mustCompare
            && lineage.history.doubtBefore == 0 && lineage.isSaved && start.isSettled
            // Each retention check activates the mirror, which then saves that time.
            && completenessInterval ?? .max >= retentionCheckMilliseconds
    }

    /// The interval at which a compacted partition saves when it was last
    /// complete.
    private var completenessInterval: Milliseconds? {
        partition.configuration.compaction.map { max($0.deleteRetentionMilliseconds / 8, 1_000) }
    }

    func status(isHeldBack: Bool) -> MirrorStatus {
        let phase: MirrorStatus.Phase =
            if partition.log.mirror?.isPromoted == true && hasBegun {
                .promoted
            } else if writer.awaitsFollow {
                topic.state == .promoted ? .promoted : .awaitingFollow
            } else if wantsRecords { hasBegun ? .copying : .starting } else { .stopped }
        var status = MirrorStatus(
            partition: id,
            topicID: partition.topicID,
            linkID: topic.linkID,
            phase: phase
        )
        status.logStart = log.visibleStartOffset
        status.logEnd = log.logEndOffset
        status.lastStable = log.lastStableOffset
        status.openTransactions = log.producers.transactions.open.count
        status.highestProducerID = writer.highestProducerID
        status.promotedAt = checkpoint?.promotion?.offset
        status.gap = lineage.history.gap
        status.isBeingVerified =
            wantsRecords && (lineage.history.mustCompare || lineage.history.doubtBefore > 0)
        source.report(to: &status, isHeldBack: isHeldBack, at: clock.monotonic)
        if !wantsRecords { status.delay = nil }
        meter.report(to: &status, at: clock.monotonic)
        status.contents = contents(with: status)
        return status
    }

    private func contents(with status: MirrorStatus) -> MirrorContents {
        var contents = MirrorContents()
        contents.revealsBefore = start.revealable?.upperBound ?? 0
        contents.compactedBefore = CompactionState(log.sections).upTo
        contents.latestAct = log.hidden.entries.last?.act ?? 0
        contents.lostAtSource = lineage.history.lostAtSource
            .map { $0.clamped(to: status.logStart..<Offset.max) }.filter { !$0.isEmpty }
        if partition.configuration.retentionBytes >= 0 {
            contents.retainedBytes = log.projectedBytes(from: status.logStart, to: source.end) ?? 0
        }
        if start.hasOwnRecords || !contents.lostAtSource.isEmpty {
            contents.redundancy = .hasOwnRecords
        } else if status.isSourceEndCurrent, status.delay == nil, !status.isBeingVerified,
            uncompared == nil, log.trimmed == nil
        {
            contents.redundancy = .redundant
        }
        return contents
    }

    /// Makes a log that was written here a mirror; returns where its own records end.
    func follow(from offset: Offset, promotedAt time: WallTime) async throws(RaftError) -> Offset {
        if !hasBegun {
            // The source may have been promoted without the first records.
            lineage.history.hiddenBefore = offset
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .sourceUndoNotFollowed { lineage.history.hiddenBefore = 0 }
            #endif
            lineage.history.lostAtSource = log.mirror?.history.lostAtSource ?? []
        }
        let history = lineage.isStored ? lineage.history : MirrorHistory()
        return try await writer.follow(from: offset, promotedAt: time, history: history)
    }

    // MARK: Copying

    /// Why the intake's batches must not be appended, although each is well-formed.
    func objection(to intake: MirrorIntake) -> MirrorFailure? {
        // A restored source that has none of our records may still end exactly where we do.
        if lineage.isRestored(leaderEpoch: source.leaderEpoch), writer.start < end,
            source.fetchedStart >= end
        {
            return MirrorFailure(
                .restored,
                "the source was restored from a recovery point without offsets \(writer.start) to"
                    + " \(end - 1), so this may be their only copy"
            )
        }
        if isUnconfirmed { return .incomparable }
        let open = log.producers.transactions.open.count
        if open > TransactionState.maxOpen {
            return MirrorFailure(
                .unsupported,
                "\(open) transactions are open; the limit is \(TransactionState.maxOpen)"
            )
        }
        guard let (removed, limit) = hole(in: intake), wasBehind(for: limit) else { return nil }
        let finding =
            "the source has compacted records from offset \(removed) on, and the link was behind"
            + " for longer than delete.retention.ms (\(limit))"
        guard lineage.isStored else {
            return MirrorFailure(
                .compacted,
                "\(finding), so tombstones or transaction markers may be missing",
                remedy: "raise the feature level to 4 and resume the topic, which then checks them"
            )
        }
        // A marker is retained for `limit` after the last record of its transaction.
        let ended = intake.batches.prefix { $0.baseOffset < removed }
            .filter { $0.isControl && !$0.isGap }.map(\.producerID)
        let doubtful = log.producers.transactions.open.first {
            mayBeOlder($0.since, than: limit) && !ended.contains($0.producerID)
        }
        return doubtful.map {
            MirrorFailure(
                .compacted,
                "\(finding), so the marker of the transaction at offset \($0.firstOffset) may be"
                    + " missing"
            )
        }
    }

    /// Returns the intake's first offset without a record, if a tombstone there would matter.
    private func hole(in intake: MirrorIntake) -> (offset: Offset, limit: Milliseconds)? {
        guard let removed = intake.firstRemoved, hasRecords, !isOvertaken,
            let limit = partition.configuration.compaction?.deleteRetentionMilliseconds
        else { return nil }
        return (removed, limit)
    }

    private func wasBehind(for limit: Milliseconds) -> Bool {
        let time = max(checkpoint?.completeAt ?? 0, source.completeAt)
        return hasPassed(limit, since: time, monotonic: source.completeSince ?? appendedAt)
            // After the clock was set back, the elapsed time is unknown.
            || time - clock.wall > limit
    }

    /// Whether any clock shows more than `limit` milliseconds since a moment.
    ///
    /// The system clock can be set back, and the monotonic one stops while a machine is suspended.
    private func hasPassed(
        _ limit: Milliseconds,
        since time: WallTime,
        monotonic: MonotonicTime
    ) -> Bool {
        time < clock.wall - limit
            || Uptime(monotonic.rawValue / 1_000_000) < clock.uptime - limit
    }

    /// Whether any clock shows more than `limit` milliseconds since a transaction began.
    ///
    /// The cluster's time misses a suspension of the machine, so the system clock counts too.
    private func mayBeOlder(_ began: ClusterTime, than limit: Milliseconds) -> Bool {
        began < clusterClock.now - limit
            || hasPassed(limit, since: WallTime(began.rawValue), monotonic: appendedAt)
    }

    /// No clock measures the time since an earlier term reliably, so the audit decides then.
    private func mayLackTombstone(after intake: MirrorIntake) -> Bool {
        guard let limit = hole(in: intake)?.limit else { return false }
        return wasBehind(for: limit) || source.completeSince == nil && lineage.isStored
    }

    /// The end of the offsets that an overtaken copy skips; the source's start may lie in a batch.
    private func endOfGap(in intake: MirrorIntake) -> Offset? {
        guard isOvertaken else { return nil }
        return intake.batches.prefix { $0.isGap && !$0.hasProducer }.last?.nextOffset
    }

    /// An earlier leader may have recorded the gap, and committed a part of it.
    private var startOfGap: Offset {
        lineage.history.gap.flatMap { $0.upperBound > end ? min($0.lowerBound, end) : nil } ?? end
    }

    /// Moves the log start past the existing records if the intake begins with a gap.
    func prepare(for intake: MirrorIntake) async {
        guard wantsRecords, endOfGap(in: intake) != nil, objection(to: intake) == nil else {
            return
        }
        await start.finishMove()
        if wantsRecords { followStart() }
        await start.finishMove()
    }

    /// Returns why copying cannot continue beyond a gap yet.
    func obstacle(to intake: MirrorIntake) -> String? {
        guard let resumed = endOfGap(in: intake) else { return nil }
        guard log.logEndOffset == end else { return "its last records are not committed" }
        guard writer.start >= startOfGap || start.keepsRecords else {
            return "the records that the source has deleted cannot be dropped here yet"
        }
        let open = log.producers.transactions.open.count
        guard open > resumed - end else { return nil }
        return "the source has deleted offsets \(end) to \(resumed - 1), which are too few to abort"
            + " the \(open) transactions that were open before them; it goes on once the source has"
            + " deleted more"
    }

    /// Records the gap, and returns the intake's batches with abort markers at the gap's beginning.
    ///
    /// The markers of the open transactions may have been in the gap, and a producer's next marker
    /// must not decide their outcome. Their records are all below the source's start. If a
    /// transaction is still open, its later records begin a transaction of their own, with the
    /// right outcome.
    private func skip(to resumed: Offset, in intake: MirrorIntake) -> [RecordBatch] {
        CoverageMark.mirrorOvertaken.hit()
        lineage.history.gap = startOfGap..<min(resumed, nextOffset ?? resumed)
        // The last record's epoch is about to be forgotten, and a restore must stay detectable.
        lineage.history.leaderEpoch = max(lineage.history.leaderEpoch, source.leaderEpoch)
        let markers = writer.abortMarkers(timestamp: clock.wall)
        let free = end + Int64(markers.count)
        precondition(
            free <= resumed,
            "\(id): abort markers up to \(free) in a gap up to \(resumed)"
        )
        return markers
            + intake.batches.filter { $0.nextOffset > free }.map {
                $0.baseOffset < free ? .gap(free..<$0.nextOffset, leaderEpoch: .none) : $0
            }
    }

    /// Proposes the batches of a fetch that was sent at `time`.
    ///
    /// Unless it throws, `done` is called once they are committed or the term is over.
    func append(
        _ intake: MirrorIntake,
        fetchedAt time: WallTime,
        done: @escaping () -> Void
    ) throws(RaftError) {
        partition.loop.preconditionInEventLoop()
        guard let first = nextOffset else { preconditionFailure("a fetch without a start") }
        precondition(
            checkpoint?.promotion == nil,
            "\(partition.id) copies \(first) after its promotion"
        )
        precondition(
            !writer.awaitsFollow,
            "\(partition.id) copies behind \(end) offsets of its own"
        )
        // While a partition waits for its first turn, the source's start may still move.
        guard hasBegun || !intake.batches.isEmpty || intake.reachesEnd else { return done() }
        if !hasBegun, first > 0 { CoverageMark.mirrorBeganLate.hit() }
        if intake.firstRemoved != nil { CoverageMark.mirrorCopiedCompacted.hit() }
        var current =
            checkpoint
            ?? MirrorCheckpoint(linkID: topic.linkID, origin: first, start: first, completeAt: time)
        var batches = intake.batches
        if !hasBegun { source.completeSince = clock.monotonic }
        if mayLackTombstone(after: intake) { lineage.history.doubtBefore = intake.end }
        var gap: Range<Offset>?
        if let resumed = endOfGap(in: intake) {
            batches = skip(to: resumed, in: intake)
            gap = startOfGap..<resumed
            (current.sourceEpoch, current.completeAt) = (-1, max(0, time))
            source.completeSince = clock.monotonic
        }
        if lineage.isStored { current.history = lineage.history }
        // Before the batches: if only some are committed, this epoch still covers the log's end.
        current.sourceEpoch = intake.lastEpoch ?? current.sourceEpoch
        try writer.save(current)
        guard !batches.isEmpty else { return done() }
        appendedAt = clock.monotonic
        var bytes = 0
        defer {
            meter.add(bytes: bytes, offsets: max(0, end - first), at: clock.monotonic)
        }
        for (index, batch) in batches.enumerated() {
            #if CHRONIK_PLANT
            var batch = batch
            if PlantedMistake.inForce == .abortMarkerNotCopied,
                TransactionMarker(batch)?.outcome == .abort
            {
                batch = .gap(batch.baseOffset..<batch.nextOffset, leaderEpoch: .none)
            }
            #endif
            try writer.propose(batch, done: index == batches.count - 1 ? done : nil)
            // This must not throw once `done` is registered; if it fails, the next fetch moves the
            // start.
            if let gap, batch.nextOffset == gap.upperBound { try? start.pass(gap) }
            bytes += batch.bytes.count
            if !batch.isControl {
                partition.traffic.produced(records: batch.recordCount, bytes: batch.bytes.count)
            }
        }
    }

    /// Records that the source has responded to a fetch that was sent at `time`.
    func recordContact(at time: WallTime) {
        source.recordContact(at: time, now: clock.monotonic, logEnd: end)
        followStart()
        guard var current = checkpoint, let interval = completenessInterval,
            source.completeAt - current.completeAt > interval
        else { return }
        current.completeAt = source.completeAt
        // A refused proposal is repeated after the next fetch.
        try? writer.save(current)
    }

    /// Notes a response without space for the records to compare; a long backlog causes many of
    /// these.
    func awaitsComparison(at time: WallTime) {
        source.compared(at: time)
        // Reporting a lag above zero is safe, whatever the comparison finds.
        if !lineage.history.mustCompare, source.end > end {
            source.sawEnd(at: time, now: clock.monotonic)
        }
    }

    /// See ``StartFollower/allow(before:)``.
    func allowStart(_ offset: Offset) async {
        guard wantsRecords, !lineage.history.mustCompare else { return }
        await start.allow(before: offset)
    }

    /// Follows the source's start; call it after a fetch has shown that the source continues the
    /// log.
    func followStart() {
        guard !isUnconfirmed else { return }
        if hasBegun { lineage.accept(leaderEpoch: source.leaderEpoch) }
        let sourceStart = source.fetchedStart >= 0 ? source.fetchedStart : source.resumeAt ?? -1
        start.follow(sourceStart, sourceEnd: source.end)
    }
}

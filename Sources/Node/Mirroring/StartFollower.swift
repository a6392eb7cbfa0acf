import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Moves a mirror's log start after its source's, during one term; confined to the partition's loop.
///
/// | the records below the source's start | are |
/// |---|---|
/// | those that the topic's retention explains | deleted, once no ``RecordHold`` needs one |
/// | any others | hidden under an act, once the link's positions have passed them |
/// | back by an undo, or from before a divergence or a rejoin | left to the topic's retention |
///
/// If the source's start goes back, as by an undo there, the hidden records from it on return.
final class StartFollower: @unchecked Sendable {
    // Unchecked: confined to the partition's loop.

    private static let retryInterval = Nanoseconds.seconds(1)

    private let writer: MirrorWriter
    private weak var shard: PartitionShard?
    private let loop: EventLoop
    private let clock: ClusterClock
    private let lineage: SourceLineage
    /// Shared by the loop's mirrors, which mostly fail for the same reason.
    private let warnings: LogLimiter
    private var moving: Task<Void, Never>?
    private var retryAt = MonotonicTime.min
    /// The source's offsets in the last fetch that continued the log.
    private var seen: (start: Offset, end: Offset) = (-1, -1)
    /// No group would need the records below this offset after a failover; see ``allow(before:)``.
    private var allowedStart: Offset = 0

    init(
        _ writer: MirrorWriter,
        _ lineage: SourceLineage,
        warnings: LogLimiter,
        on shard: PartitionShard
    ) {
        self.writer = writer
        self.shard = shard
        (loop, clock) = (shard.loop, shard.localNode.clusterClock)
        self.lineage = lineage
        self.warnings = warnings
    }

    private var partition: Partition { writer.partition }

    private var log: PartitionLog { partition.log }

    private var hasHidden: Bool { log.visibleStartOffset > log.logStartOffset }

    private var history: MirrorHistory {
        get { lineage.history }
        set { lineage.history = newValue }
    }

    /// Applies the source's offsets from a fetch response that continued the log.
    ///
    /// Each fetch calls it until ``isSettled`` holds, so a refused proposal or act is tried again.
    func follow(_ sourceStart: Offset, sourceEnd: Offset) {
        loop.preconditionInEventLoop()
        guard let checkpoint = writer.checkpoint else { return }
        seen = (sourceStart, sourceEnd)
        defer { lineage.save() }
        // Only gap batches lie below the checkpoint's start.
        _ = try? writer.deleteRecords(before: checkpoint.start)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .logStartNotFollowed { return }
        #endif
        guard moving == nil, sourceStart >= 0 else { return }
        observeUndo(sourceStart: sourceStart)
        if let hidden = revealable, sourceStart < hidden.upperBound {
            return reveal(from: max(sourceStart, hidden.lowerBound))
        }
        let target = min(sourceStart, log.logEndOffset)
        guard target > writer.start, loop.clock.monotonic >= retryAt, let shard
        else { return }
        let undoRetention = shard.localNode.published.read { UndoPolicy($0).retention }
        if mustKeep(before: target, undoRetention: undoRetention) {
            retryAt = loop.clock.monotonic + Self.retryInterval
            if !hasHidden { delete(before: min(target, retention(on: shard).segmentStart)) }
        } else if shard.localNode.published.read({ $0.featureLevel < .level4 }) {
            delete(before: target)
        } else if mayMove(on: shard) {
            moving = Task(executorPreference: loop) { [self] in
                await move(to: target, sourceEnd: sourceEnd, on: shard)
                moving = nil
                observeUndo(sourceStart: sourceStart)
                lineage.save()
            }
        }
    }

    /// The hidden offsets that an undo at the source brings back.
    ///
    /// Those before a gap stay hidden, or a consumer would pass the gap without an error.
    var revealable: Range<Offset>? {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .sourceUndoNotFollowed { return nil }
        #endif
        let copied = max(writer.checkpoint?.start ?? 0, history.gap?.upperBound ?? 0)
        let (first, end) = (max(copied, log.hidden.deletedBefore), log.hidden.end)
        guard first < end, shard?.localNode.published.read({ $0.featureLevel >= .level5 }) == true
        else { return nil }
        return first..<end
    }

    private func reveal(from offset: Offset) {
        // The groups go back too, so the next deletion waits for them again.
        allowedStart = min(allowedStart, offset)
        // Saved first, or the next leader could take this for a local undo.
        lineage.save()
        guard (try? writer.propose(.hiding(.revealFrom(offset)))) != nil else { return }
        CoverageMark.mirrorUndoFollowed.hit()
        moving = Task(executorPreference: loop) { [self] in
            try? await writer.settle()
            moving = nil
        }
    }

    /// Whether records below the source's start stay because they may be the only copy.
    var hasOwnRecords: Bool {
        writer.start < min(seen.start, max(history.hiddenBefore, history.divergedAt))
    }

    /// Whether the log's start has followed the source's as far as it can.
    var isSettled: Bool {
        moving == nil && writer.start >= max(seen.start, writer.checkpoint?.start ?? 0)
            && !(0..<(revealable?.upperBound ?? 0)).contains(seen.start)
    }

    func finishMove() async { await moving?.value }

    /// Lets the start follow a deletion at the source up to `offset`, and returns once it has.
    ///
    /// Kafka Streams deletes the input that it has processed. While the outputs are not mirrored, a
    /// failover must process that input again, so only the metadata leader knows when it may be
    /// deleted.
    func allow(before offset: Offset) async {
        await finishMove()
        guard offset > allowedStart else { return }
        (allowedStart, retryAt) = (offset, .min)
        guard let shard, mayMove(on: shard) else { return }
        follow(seen.start, sourceEnd: seen.end)
        await finishMove()
    }

    /// Whether the records stay although the source's start has passed them all.
    var keepsRecords: Bool {
        let undoRetention = shard?.localNode.published.read { UndoPolicy($0).retention } ?? 0
        return mustKeep(before: writer.end, undoRetention: undoRetention)
    }

    /// Moves the start over a gap that has just been proposed, unless records stay before it.
    ///
    /// A consumer at the gap is then out of range, as at the source, instead of passing it unawares.
    func pass(_ gap: Range<Offset>) throws(RaftError) {
        guard gap.contains(writer.start) else { return }
        // A deletion would also delete the hidden records.
        guard hasHidden, let act = log.hidden.entries.last?.act else {
            try writer.deleteRecords(before: gap.upperBound)
            return
        }
        let offsets = writer.start..<gap.upperBound
        try writer.propose(.hiding(.hide(act: act, offsets: offsets)))
    }

    private func observeUndo(sourceStart: Offset) {
        let hidden = hasHidden ? log.visibleStartOffset : 0
        // An undo at the source moves its start back.
        history.hiddenBefore = min(sourceStart, max(history.hiddenBefore, hidden))
        if writer.start >= history.hiddenBefore {
            history.undoneAt = 0
        } else if history.undoneAt == 0 {
            history.undoneAt = max(1, clock.now)
        }
    }

    /// After an undo the operator has as long to repair the source, or to fail over, as for the undo.
    private func mustKeep(before target: Offset, undoRetention: Milliseconds) -> Bool {
        if writer.start < history.divergedAt { return true }
        guard history.undoneAt > 0 else { return false }
        return target <= history.hiddenBefore || !clock.mayExpire(after: undoRetention)
            || clock.now - history.undoneAt < undoRetention
    }

    /// The limits from before any act that has shortened them.
    private func retention(on shard: PartitionShard) -> MirrorRetention {
        var retention = MirrorRetention(of: partition, on: shard)
        if let earlier = partition.configuration.undo.retention {
            (retention.milliseconds, retention.bytes) = (earlier.milliseconds, earlier.bytes)
        }
        return retention
    }

    private func delete(before offset: Offset) {
        if (try? writer.deleteRecords(before: offset)) == true {
            CoverageMark.mirrorStartFollowed.hit()
        }
    }

    private func move(to target: Offset, sourceEnd: Offset, on shard: PartitionShard) async {
        let isExpired = await retention(on: shard).explains(target, sourceEnd: sourceEnd)
        // Records that stayed before a gap would let consumers pass it without an error.
        let isOvertaken = seen.start > log.logEndOffset
        let allowed = isExpired == true ? firstNeeded(on: shard) : limit(on: shard)
        let limit = isOvertaken ? target : min(target, allowed)
        guard limit > writer.start else {
            retryAt = loop.clock.monotonic + Self.retryInterval
            guard !hasHidden, mayMove(on: shard) else { return }
            return delete(before: min(target, retention(on: shard).segmentStart))
        }
        var isSteady = isExpired
        if isExpired == false, partition.configuration.undo.retention != nil {
            isSteady = await MirrorRetention(of: partition, on: shard)
                .explains(target, sourceEnd: sourceEnd)
        }
        if isExpired == true, !hasHidden {
            if mayMove(on: shard) { delete(before: limit) }
            return
        }
        // A deletion would also delete the hidden records, so steady retention extends their act.
        var act = isSteady == true ? latestAct(on: shard) : nil
        var reason = isSteady == nil ? "its log cannot be read" : "the change is not committed"
        if act == nil, isSteady != nil, mayMove(on: shard) {
            do {
                act = try await shard.localNode.deletionActs
                    .act(for: partition.topicID, isMirror: true)
            } catch {
                reason = "the deletion cannot be recorded for undo: \(error.message)"
            }
        }
        if let id = act, id != 0 {
            let (acts, index) = (shard.localNode.deletionActs, partition.id.partition)
            let isSaved = await acts.savePositions(
                in: partition.topicID,
                partition: index,
                below: limit,
                for: id
            )
            if !isSaved { (act, reason) = (nil, "the groups' positions cannot be saved for undo") }
        }
        loop.preconditionInEventLoop()
        if let act, mayMove(on: shard), writer.start < limit {
            if act == 0 { return delete(before: limit) }
            let offsets = writer.start..<limit
            try? writer.propose(.hiding(.hide(act: act, offsets: offsets)))
            try? await writer.settle()
        }
        // The log's start shows whether any of these steps has failed.
        guard writer.start < limit else { return CoverageMark.mirrorStartFollowed.hit() }
        retryAt = loop.clock.monotonic + Self.retryInterval
        if mayMove(on: shard) { warn(because: reason) }
    }

    private func warn(because reason: String) {
        warnings.limited { suppressed in
            Logger("mirror").warning(
                "a mirror cannot follow a deletion at its source yet; see chronik cluster health",
                ["partition": "\(partition.id)", "reason": reason, "suppressed": "\(suppressed)"]
            )
        }
    }

    /// A job that the source has settled is settled here only once its outputs are mirrored.
    private func firstNeeded(on shard: PartitionShard) -> Offset {
        shard.assumeIsolated { $0.features.recordHolds }
            .firstNeeded(in: partition, by: shard.localNode.published.current)
    }

    private func limit(on shard: PartitionShard) -> Offset {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .startOutrunsPositions { return .max }
        #endif
        let link = shard.localNode.published.read { $0.links[writer.linkID] }
        return link?.groups.include.isEmpty == false ? allowedStart : .max
    }

    /// Checked again after each wait.
    ///
    /// During an undo, a new act would hide the records that are about to return.
    private func mayMove(on shard: PartitionShard) -> Bool {
        let acts = shard.localNode.published.read { $0.undo.acts(of: partition.topicID) }
        return writer.leads && writer.checkpoint?.stage == .copying
            && writer.start >= history.divergedAt
            && !acts.contains { $0.movesStart && $0.isUndoing }
    }

    private func latestAct(on shard: PartitionShard) -> Int64? {
        shard.localNode.published.read {
            $0.undo.acts(of: partition.topicID).last { $0.movesStart && $0.state == .kept }?.id
        }
    }
}

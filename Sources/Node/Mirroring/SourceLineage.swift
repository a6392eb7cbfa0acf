import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Tracks whether the source's log is the one that was copied, during one term; confined to the
/// partition's loop.
///
/// Epochs cannot show that, because a source that starts from a copy of its disks reuses them. But
/// such a restart ends the source's connections, so each connection begins with a comparison.
///
/// | after | is compared |
/// |---|---|
/// | a new connection | the last record |
/// | a divergence | every record at an offset that both sides have |
final class SourceLineage {
    private enum Progress {
        /// A full comparison has reached the offset `next`.
        case comparing(next: Offset, endsAlike: Bool)
        case done
    }

    /// A restore raises a Chronik cluster's leader epochs by 100,000, less the elections since its
    /// recovery point; no run of elections comes near that.
    private static let restoreEpochRise: Int64 = 50_000
    /// A smaller rise is not worth an entry.
    private static let recordedEpochRise: Int64 = 1_000

    /// Below feature level 4 the history is only in memory, and ends with the term.
    var history: MirrorHistory
    private let writer: MirrorWriter
    private let published: PublishedImage
    private var progress = Progress.comparing(next: 0, endsAlike: false)

    init(_ writer: MirrorWriter, published: PublishedImage) {
        self.writer = writer
        self.published = published
        history = writer.checkpoint?.history ?? MirrorHistory()
    }

    // MARK: The history

    var isStored: Bool { published.read { $0.featureLevel >= .level4 } }

    /// A refused proposal is repeated after the next fetch.
    func save() {
        guard var checkpoint = writer.checkpoint, checkpoint.history != history,
            checkpoint.promotion == nil, isStored
        else { return }
        checkpoint.history = history
        try? writer.save(checkpoint)
    }

    /// Whether ``save()`` has nothing to propose.
    var isSaved: Bool { writer.checkpoint?.history == history || !isStored }

    func forgetSource() { history = MirrorHistory() }

    private func rise(to leaderEpoch: LeaderEpoch) -> Int64? {
        let known = max(history.leaderEpoch, writer.checkpoint?.sourceEpoch ?? -1)
        return known < 0 ? nil : Int64(leaderEpoch.rawValue) - Int64(known.rawValue)
    }

    /// Whether the source has been restored since it was last found to continue the log.
    func isRestored(leaderEpoch: LeaderEpoch) -> Bool {
        rise(to: leaderEpoch) ?? 0 >= Self.restoreEpochRise
    }

    /// The source has continued the log in this epoch.
    func accept(leaderEpoch: LeaderEpoch) {
        if rise(to: leaderEpoch) ?? .max >= Self.recordedEpochRise {
            history.leaderEpoch = leaderEpoch
        }
        (progress, history.mustCompare) = (.done, false)
    }

    /// If the copying is ever resumed, the source's start says nothing about the records so far.
    func sourceDiverged() {
        (history.divergedAt, history.mustCompare) = (writer.end, true)
        progress = .comparing(next: 0, endsAlike: false)
        save()
    }

    /// Whether a ``LossProbe`` may explain a divergence of the source in this epoch.
    func mayPassLoss(leaderEpoch: LeaderEpoch) -> Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .cachedLossStopsMirror { return false }
        #endif
        return published.read { $0.featureLevel >= .level5 } && leaderEpoch >= 0
            && !isRestored(leaderEpoch: leaderEpoch)
    }

    /// Records that the source has skipped the log's last offsets; those before are compared next.
    func sourceLost(_ offsets: Range<Offset>, leaderEpoch: LeaderEpoch) throws(RaftError) {
        guard var checkpoint = writer.checkpoint else { return }
        (checkpoint.history, checkpoint.sourceEpoch) = (history, -1)
        checkpoint.history.addLoss(offsets, logStart: writer.partition.log.logStartOffset)
        // Without the last record's epoch, this one keeps a restore detectable.
        checkpoint.history.leaderEpoch = max(history.leaderEpoch, leaderEpoch)
        try writer.save(checkpoint)
        (history, progress) = (checkpoint.history, .comparing(next: 0, endsAlike: false))
    }

    // MARK: Comparing

    /// The log's end, without last records that the source has lost.
    var commonEnd: Offset {
        guard let lost = history.lostAtSource.last, lost.upperBound == writer.end else {
            return writer.end
        }
        return lost.lowerBound
    }

    /// Starts a new comparison; a full comparison in progress continues where it is.
    func reconnected() {
        if case .done = progress { progress = .comparing(next: 0, endsAlike: false) }
    }

    /// The first offset from which on the log has nothing but the source's batches.
    var firstCopied: Offset {
        max(writer.start, writer.checkpoint?.start ?? 0, history.gap?.upperBound ?? 0)
    }

    /// Returns the offsets to compare before anything is copied; `nil` if there are none.
    func uncompared(sourceStart: Offset) -> Range<Offset>? {
        guard case .comparing(let next, _) = progress, writer.hasBegun else { return nil }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .overlapNotCompared { return nil }
        #endif
        let (end, first) = (commonEnd, max(firstCopied, sourceStart))
        let from = max(first, history.mustCompare ? next : end - 1)
        return from < end ? from..<end : nil
    }

    /// Takes the comparison of the first of the ``uncompared(sourceStart:)`` offsets.
    func take(_ overlap: RecordOverlap) -> MirrorFailure? {
        guard case .comparing(_, let wasAlike) = progress else { return nil }
        if let offset = overlap.conflict { return .otherRecords(at: offset) }
        let endsAlike = overlap.endsAlike ?? wasAlike
        guard overlap.offsets.upperBound >= commonEnd else {
            progress = .comparing(next: overlap.offsets.upperBound, endsAlike: endsAlike)
            return nil
        }
        if history.mustCompare, !endsAlike {
            progress = .comparing(next: 0, endsAlike: false)
            return .incomparable
        }
        // Compaction at the source explains a missing record, but so does another history.
        if !overlap.missing.isEmpty, writer.partition.configuration.compaction != nil, isStored {
            history.doubtBefore = writer.end
        }
        if history.mustCompare { CoverageMark.mirrorComparedInFull.hit() }
        (progress, history.mustCompare) = (.done, false)
        save()
        return nil
    }

    /// The source sends nothing for the last offset, so it has nothing that could differ.
    func skipLastRecord() { if !history.mustCompare { progress = .done } }
}

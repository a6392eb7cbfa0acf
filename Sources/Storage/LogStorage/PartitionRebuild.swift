import Bytes
import KafkaProtocol
import Platform

/// Writes the files that repair a surveyed partition, as ``StagedFiles``; blocks.
///
/// Files keep their names and formats, so a release that could open the directory still can.
/// Offsets without a batch become gap batches.
package final class PartitionRebuild {
    /// A segment is replaced by exactly one.
    private static let unlimited = LogConfiguration(segmentBytes: .max, indexBytes: .max)

    private let survey: PartitionSurvey
    private let staged: PartitionDirectory
    private let home: SegmentDirectory
    private let now: ClusterTime
    private let features: [any FeatureSection.Type]
    private var checkpoint: Checkpoint
    private var producers = ProducerTable()
    /// Writes the batches that follow the surveyed segments.
    private let tail: SegmentWriter

    package init(
        _ survey: PartitionSurvey,
        staging: StagedFiles,
        features: [any FeatureSection.Type],
        now: ClusterTime
    ) throws {
        self.survey = survey
        self.now = now
        self.features = features
        checkpoint = survey.checkpoint
        try checkpoint.features.open(features)
        staged = PartitionDirectory(path: survey.directory.path, files: staging)
        home = staged.segments(ofSnapshot: survey.checkpoint.snapshotIndex)
        producers.restore(from: survey.checkpoint)
        tail = SegmentWriter(in: home, configuration: LogConfiguration(), created: now)
        try staging.createDirectory(home.path)
    }

    package var latestEpoch: LeaderEpoch { max(checkpoint.epochs.latest, checkpoint.raftTerm) }

    /// Writes the indexes of an intact segment again.
    package func rebuildIndexes(of old: Segment) throws {
        var source = old
        source.files = home.segment(at: old.baseOffset, generation: old.generation)
        source.created = created(old)
        let rebuild = IndexRebuild(
            source,
            epochs: survey.checkpoint.epochs,
            intervalBytes: Self.unlimited.indexIntervalBytes
        )
        while !rebuild.isDone { _ = try rebuild.step() }
        substitute([try rebuild.write()], for: old)
    }

    /// Writes a segment again from the batches that `read` supplies, in order.
    package func rewrite(
        _ old: Segment,
        read: (_ append: (RecordBatch) throws -> Void) throws -> Void
    ) throws {
        let writer = SegmentWriter(
            in: home,
            generation: old.generation,
            configuration: Self.unlimited,
            created: created(old)
        )
        var next = old.baseOffset
        try read { batch in
            try writeGap(from: next, to: batch.baseOffset, writer)
            try writer.append(batch)
            next = batch.nextOffset
        }
        try writeGap(from: next, to: old.nextOffset, writer)
        try writer.seal()
        substitute(writer.segments, for: old)
    }

    private func created(_ segment: Segment) -> ClusterTime {
        survey.checkpointState == .intact ? segment.created : now
    }

    private func substitute(_ new: [Segment], for old: Segment) {
        guard let index = checkpoint.segments.firstIndex(where: { $0.files === old.files }) else {
            preconditionFailure("\(old.files.logPath) is not a segment of the survey")
        }
        checkpoint.segments.replaceSubrange(index...index, with: new)
    }

    /// Appends a batch that begins at or after the log's end.
    package func append(_ batch: RecordBatch) throws {
        try skip(to: batch.baseOffset)
        try tail.append(batch)
        checkpoint.epochs.append(batch.partitionLeaderEpoch, startingAt: batch.baseOffset)
        checkpoint.logEndOffset = batch.nextOffset
        producers.commit(batch, now: now)
    }

    /// Moves the log's end forward without records.
    package func skip(to offset: Offset) throws {
        precondition(offset >= checkpoint.logEndOffset, "\(offset) is before the log's end")
        try writeGap(from: checkpoint.logEndOffset, to: offset, tail)
        checkpoint.logEndOffset = offset
    }

    /// Clears the membership, so that the replica starts with the initial voters that the metadata
    /// names.
    package func forgetMembership() { checkpoint.membership = ByteSlice() }

    /// Moves the log start, as DeleteRecords does.
    package func moveStart(to offset: Offset) {
        let start = min(offset, checkpoint.logEndOffset)
        guard start > checkpoint.logStartOffset else { return }
        checkpoint.logStartOffset = start
        checkpoint.epochs.truncate(before: start)
    }

    /// `logEnd` is the offset after the last record that is known to have existed.
    package func apply(
        _ change: LogChange,
        raftIndex: UInt64,
        term: LeaderEpoch,
        logEnd: Offset
    ) throws(MalformedBytes) {
        switch change {
        case .deleteRecords(let offset):
            checkpoint.remote.deleteRecords(before: min(offset, logEnd), raftIndex: raftIndex)
            moveStart(to: offset)
        case .hiding(var command):
            if case .hide(let act, let offsets) = command {
                command = .hide(act: act, offsets: offsets.clamped(to: .zero..<logEnd))
            }
            checkpoint.sections.hidden.apply(command, raftIndex: raftIndex, logEnd: logEnd)
            guard case let end = checkpoint.sections.hidden.deletedBefore, end > .zero else {
                return
            }
            try apply(.deleteRecords(before: end), raftIndex: raftIndex, term: term, logEnd: logEnd)
        case .uploaded(let upload):
            checkpoint.remote.apply(upload, raftIndex: raftIndex, term: term, logEnd: logEnd)
            moveStart(to: checkpoint.remote.start ?? .zero)
        case .endTiering(let logStart):
            checkpoint.remote.endTiering(raftIndex: raftIndex)
            moveStart(to: logStart)
        case .feature(let entry): _ = checkpoint.features.apply(entry, producers: &producers)
        case .restored(let epoch): checkpoint.sections.restoreEpoch = epoch
        case .restore(let saved):
            guard checkpoint.logEndOffset == .zero else { return }
            checkpoint.logStartOffset = saved.offsets.lowerBound
            checkpoint.logEndOffset = saved.offsets.upperBound
            checkpoint.epochs = saved.state.epochs
            producers.restore(from: saved.state)
            checkpoint.features = saved.state.features
            try checkpoint.features.open(features)
            guard raftIndex > checkpoint.remote.raftIndex else { return }
            checkpoint.remote.restore(saved.extents, raftIndex: raftIndex)
            checkpoint.sections = saved.state.sections
        }
    }

    /// Adopts a recovery point's extents for the offsets that this log has uploaded.
    ///
    /// The objects that the log names may since have been replaced and collected. A compacted log
    /// keeps its own extents, because the point may lack a value that was superseded by a record
    /// that this log lacks.
    package func adoptExtents(of saved: PartitionManifest) {
        let remote = checkpoint.remote
        guard let start = remote.start, checkpoint.sections[.compaction] == nil,
            saved.state.sections[.compaction] == nil
        else { return }
        let extents = saved.extents.compactMap { $0.clamped(to: start..<remote.end) }.prefix {
            $0.content != nil
        }
        // Logs with the same epoch at an offset are the same up to it.
        guard let end = extents.last?.offsets.upperBound,
            saved.state.epochs.epoch(at: end - 1) == checkpoint.epochs.epoch(at: end - 1)
        else { return }
        let upload = UploadCommand(term: latestEpoch, logStart: start, extents: Array(extents))
        checkpoint.remote.apply(
            upload,
            raftIndex: remote.raftIndex &+ 1,
            term: upload.term,
            logEnd: checkpoint.logEndOffset
        )
    }

    /// Writes the checkpoint as of a Raft entry, and `partition.metadata` unless it is already
    /// correct.
    package func finish(topicID: String, raftIndex: UInt64, raftTerm: LeaderEpoch) throws {
        try tail.seal()
        if !tail.segments.isEmpty, checkpoint.segments.last?.offsets.isEmpty == true {
            checkpoint.segments.removeLast()
        }
        checkpoint.segments += tail.segments
        producers.store(in: &checkpoint)
        let stored = survey.checkpointState == .intact ? survey.checkpoint : Checkpoint()
        try checkpoint.transactions.aborted.writeFiles(
            in: home,
            beyond: stored.transactions.aborted
        )
        (checkpoint.raftIndex, checkpoint.raftTerm) = (raftIndex, raftTerm)
        checkpoint.remote.rewind(to: raftIndex)
        checkpoint.sections.hidden.rewind(to: raftIndex, logEnd: checkpoint.logEndOffset)
        try checkpoint.write(to: staged, format: .initial)
        if try survey.directory.storedTopicID() != topicID {
            try ClaimedDirectory(staged, topicID: topicID).make()
        }
    }

    /// Covers lost offsets with gap batches.
    ///
    /// Abort markers among them are written again: without its marker, an aborted transaction would
    /// hide the producer's later ones from a consumer.
    private func writeGap(from start: Offset, to end: Offset, _ writer: SegmentWriter) throws {
        guard start < end else { return }
        var next = start
        for aborted in producers.transactions.aborted.overlapping(start..<end)
        where aborted.markerOffset < end {
            let offset = aborted.markerOffset
            let producer = ProducerIdentity(id: aborted.producerID, epoch: 0)
            let marker = TransactionMarker(
                producer: producer,
                outcome: .abort,
                coordinatorEpoch: -1
            )
            .batch(timestamp: RecordBatch.noTimestamp)
            marker.assign(baseOffset: offset, leaderEpoch: checkpoint.epochs.epoch(at: offset))
            try writeGapBatches(from: next, to: offset, writer)
            try writer.append(marker)
            next = marker.nextOffset
        }
        try writeGapBatches(from: next, to: end, writer)
    }

    private func writeGapBatches(from start: Offset, to end: Offset, _ writer: SegmentWriter) throws
    {
        var next = start
        while next < end {
            let upTo = next + min(end - next, RecordBatch.longestGap)
            let epoch = checkpoint.epochs.epoch(at: upTo - 1)
            try writer.append(.gap(next..<upTo, leaderEpoch: epoch))
            next = upTo
        }
    }
}

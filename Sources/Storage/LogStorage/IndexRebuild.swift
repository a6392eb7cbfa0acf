import Bytes
import KafkaProtocol
import Platform

/// Builds both indexes of a sealed segment from its batches, in bounded steps; blocks.
package final class IndexRebuild: @unchecked Sendable {
    // Unchecked: used by one worker at a time.
    private let survey: SegmentSurvey
    private var builder: SegmentIndexBuilder
    private var rebuilt: Segment

    package init(_ segment: Segment, epochs: LeaderEpochs, intervalBytes: Int) {
        survey = SegmentSurvey(segment, epochs: epochs)
        builder = SegmentIndexBuilder(intervalBytes: intervalBytes)
        rebuilt = Segment(files: segment.files, created: segment.created)
    }

    package var isDone: Bool { survey.isDone }

    /// Returns the bytes read.
    ///
    /// - Throws: `FileError`, or ``SegmentDamage`` when the batches themselves are damaged.
    package func step() throws -> Int {
        let before = survey.bytesRead
        while let finding = try survey.next(readingUpTo: before + SegmentSurvey.stepBytes) {
            switch finding {
            case .batch(let batch): builder.add(batch, to: &rebuilt)
            case .damaged(let range): throw SegmentDamage(range, of: survey.segment)
            }
        }
        return survey.bytesRead - before
    }

    /// Replaces the index files durably; returns the segment for ``PartitionLog/replaceIndexes(of:)``.
    package func write() throws -> Segment {
        precondition(isDone, "indexes of a part of \(rebuilt.files.logPath)")
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .rebuiltIndexNotWritten { return rebuilt }
        #endif
        let files = rebuilt.files
        try files.directory.files.replaceAtomically(files.indexPath, with: ByteSlice(builder.index))
        try files.directory.files.replaceAtomically(
            files.timeIndexPath,
            with: ByteSlice(builder.timeIndex)
        )
        files.setUnwrittenIndexes(UnwrittenIndexes())
        files.close()
        return rebuilt
    }
}

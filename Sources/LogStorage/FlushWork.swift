import Bytes
import KafkaProtocol
package import Platform

/// What one partition has to write: captured on its loop, performed in a ``FlushRound``.
package struct FlushWork: Sendable {
    let directory: ClaimedDirectory
    /// The state to vouch for, with the segments as they are before this flush.
    let checkpoint: Checkpoint
    /// The aborted transactions of the last checkpoint, whose files exist.
    let storedAborted: AbortedIndex
    var batches: [RecordBatch] = []
    /// Whether the batches begin a new segment, whatever the newest could still take.
    var sealsNewest = false
    var end: SegmentWriter.SegmentEnd?
    /// Files to remove once a durable checkpoint does not name them.
    let retired: [SegmentFiles]
    let configuration: LogConfiguration
    let format: LogFormat
    /// After a failure, so that one bad file does not fail the syncs of other partitions again.
    let syncsAlone: Bool
    let now: Int64

    /// Everything but the new checkpoint's name.
    struct Staged {
        let checkpoint: Checkpoint
        let appended: [Segment]
        let end: SegmentWriter.SegmentEnd?
        /// The files of the new segments.
        let begun: [SegmentFiles]
    }

    package var byteCount: Int { batches.reduce(0) { $0 + $1.bytes.count } }

    private var home: SegmentDirectory {
        directory.place.segments(ofSnapshot: checkpoint.snapshotIndex)
    }

    /// Writes the batches, and the checkpoint under its temporary name.
    ///
    /// After an error the segments are as they were at the last checkpoint.
    func stage(_ scope: SyncScope) throws(FileError) -> Staged {
        try directory.stage(scope)
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .retiredBeforeCheckpoint {
            _ = removeRetired(beside: checkpoint)
        }
        #endif
        let writer = SegmentWriter(
            in: home,
            configuration: configuration,
            scope: scope,
            created: now
        )
        do {
            let end = try write(with: writer)
            try checkpoint.transactions.aborted.writeFiles(in: home, beyond: storedAborted, scope)
            var written = checkpoint
            written.segments = SegmentManifest.appending(writer.segments, to: checkpoint.segments)
            try written.stage(in: directory.place, format: format, reusingFile: !syncsAlone, scope)
            return Staged(
                checkpoint: written,
                appended: writer.segments,
                end: end,
                begun: writer.begun
            )
        } catch {
            CoverageMark.segmentNotWritten.hit()
            // The next attempt may roll at other offsets, and nothing would explain these files.
            writer.abandon()
            // Other partitions need what is left of the disk for their checkpoints.
            if error.reason == .noSpace, let newest = checkpoint.segments.last {
                SegmentWriter.trim(newest)
            }
            throw error
        }
    }

    private func write(with writer: SegmentWriter) throws(FileError) -> SegmentWriter.SegmentEnd? {
        guard !batches.isEmpty else { return end }
        try writer.requireFreeSpace(byteCount)
        if let newest = checkpoint.segments.last {
            try writer.resume(newest, at: end)
            let isOld = abs(now - newest.created) > configuration.segmentMilliseconds
            if newest.size > 0, sealsNewest || isOld {
                CoverageMark.segmentRolled.hit()
                try writer.seal()
            }
        }
        for batch in batches { try writer.append(batch) }
        // Release 0.1.0 cannot rebuild an index.
        return try writer.finish(syncingIndexes: format == .initial)
    }

    /// Removes the retired files that `checkpoint`, which is durable, does not name.
    func removeRetired(beside checkpoint: Checkpoint) -> (left: [SegmentFiles], error: FileError?) {
        let first = checkpoint.transactions.aborted.chunks.first?.file.lastMarker ?? Offset(.max)
        for file in storedAborted.files where file.lastMarker < first {
            // What stays is a leftover, which the next start removes.
            try? directory.files.remove(file.path(in: home))
        }
        guard !retired.isEmpty else { return ([], nil) }
        let named = Set(checkpoint.segments.map { ObjectIdentifier($0.files) })
        var left: [SegmentFiles] = []
        var failure: FileError?
        for files in retired {
            guard !named.contains(ObjectIdentifier(files)) else {
                left.append(files)
                continue
            }
            do { try files.remove() } catch {
                left.append(files)
                failure = error
            }
        }
        return (left, failure)
    }
}

/// What came of a flush; give it back to the log it came from.
package struct FlushResult: Sendable {
    /// `nil` if the segments are as they were at the last checkpoint.
    ///
    /// With an ``error``, either checkpoint may be the one a power cut leaves, so what this one
    /// vouches for must stay.
    var written: FlushWork.Staged?
    var error: FileError?
    /// Retired files that are still there.
    var retired: [SegmentFiles]
    /// Why some of those could not be removed; the next flush tries again.
    package internal(set) var removalError: FileError?
}

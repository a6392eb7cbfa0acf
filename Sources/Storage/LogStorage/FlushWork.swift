import Bytes
import KafkaProtocol
import Platform

/// The work of one partition's flush: captured on its loop, and performed in a ``FlushRound``.
package struct FlushWork: Sendable {
    let directory: ClaimedDirectory
    /// The checkpoint to write, with the segments as they are before this flush.
    let checkpoint: Checkpoint
    /// The last checkpoint, whose files exist.
    let stored: Checkpoint
    var batches: [RecordBatch] = []
    /// For each batch, the segment that ends with it if a direct write has already written it.
    ///
    /// The list ends after the last batch that can be in place, so that thousands of small batches
    /// cost the loop nothing.
    var places: [Segment?] = []
    var remains: WrittenAhead.Remains?
    /// Whether live batches may lie beyond the newest segment's size.
    var hasWrittenAhead = false
    /// Whether the batches begin a new segment, whatever the newest could still take.
    var sealsNewest = false
    /// Whether direct writes may run concurrently, so that the flush must not write a batch.
    var onlyAdopts = false
    var cache = PageCacheUse.bypass
    var end: SegmentWriter.SegmentEnd?
    /// Files to remove once a durable checkpoint does not name them.
    let retired: [SegmentFiles]
    let configuration: LogConfiguration
    let format: LogFormat
    /// Set after a failure, so that one bad file does not fail the syncs of other partitions again.
    let syncsAlone: Bool
    let now: ClusterTime

    /// A flush that is complete except for renaming the new checkpoint.
    struct Staged {
        let checkpoint: Checkpoint
        let appended: [Segment]
        let end: SegmentWriter.SegmentEnd?
        /// The files of the new segments, excluding adopted ones.
        let begun: [SegmentFiles]
        /// The disk has no space for the checkpoint, which has no temporary file therefore.
        var needsReserve = false
    }

    /// Bytes of the batches that are not in place yet.
    package var byteCount: Int { byteCount(without: places) }

    private func byteCount(without places: [Segment?]) -> Int {
        var bytes = 0
        for index in batches.indices where index >= places.count || places[index] == nil {
            bytes += batches[index].bytes.count
        }
        return bytes
    }

    private var storedAborted: AbortedIndex { stored.transactions.aborted }

    private var home: SegmentDirectory {
        directory.place.segments(ofSnapshot: checkpoint.snapshotIndex)
    }

    /// Removes the ``remains``, and the files that have lost directly written batches.
    ///
    /// The result records the progress, because the flush may give their names to new files.
    func prepare(_ result: inout FlushResult) throws(FileError) {
        try remains?.remove(from: home)
        result.hasRemovedRemains = remains != nil
        var checked: SegmentFiles?
        for case let segment? in places.reversed() where segment.files !== checked {
            checked = segment.files
            guard try size(of: segment.files) < segment.size else { continue }
            guard !onlyAdopts else {
                // The next flush is exclusive, and writes the batches from memory.
                throw FileError(
                    .notFound,
                    operation: "adopt batches of",
                    path: segment.files.logPath
                )
            }
            result.lost.append(segment.files)
            directory.requireMaking()
            // A file that remains is overwritten, or is a leftover.
            if segment.files !== checkpoint.segments.last?.files { try? segment.files.remove() }
        }
    }

    private func size(of files: SegmentFiles) throws(FileError) -> Int {
        do {
            return try directory.files.open(files.logPath, .read).size()
        } catch {
            guard error.reason == .notFound else { throw error }
            return 0
        }
    }

    /// Writes the batches, and the checkpoint under its temporary name.
    ///
    /// Batches in place are adopted, unless their file is `lost`. After an error the segments are
    /// as they were at the last checkpoint, and the batches that are written ahead are intact.
    func stage(
        _ scope: SyncScope,
        pacer: WritePacer?,
        lost: [SegmentFiles]
    ) throws(FileError) -> Staged {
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
            pacer: pacer,
            cache: cache,
            spares: directory.spares,
            created: now
        )
        do {
            let end = try write(with: writer, scope, lost: lost)
            try checkpoint.transactions.aborted.writeFiles(in: home, beyond: storedAborted, scope)
            var written = checkpoint
            written.segments = SegmentManifest.appending(writer.segments, to: checkpoint.segments)
            let needsReserve = try !stage(&written, scope)
            return Staged(
                checkpoint: written,
                appended: writer.segments,
                end: end,
                begun: writer.begun,
                needsReserve: needsReserve
            )
        } catch {
            CoverageMark.segmentNotWritten.hit()
            // The next attempt may roll at other offsets, and nothing would explain these files.
            writer.abandon()
            // Other partitions need the remaining disk space for their checkpoints.
            if error.reason == .noSpace, !hasWrittenAhead, let newest = checkpoint.segments.last {
                SegmentWriter.trim(newest)
            }
            throw error
        }
    }

    /// Returns false if the disk is full, and the ``CheckpointReserve`` can take the checkpoint.
    private func stage(_ written: inout Checkpoint, _ scope: SyncScope) throws(FileError) -> Bool {
        let place = directory.place
        do {
            written.extentFiles = nil
            if format >= .level3 {
                written.extentFiles = try ExtentFiles(
                    writing: written.remote,
                    after: stored,
                    in: home
                )
            }
            try written.stage(in: place, format: format, reusingFile: !syncsAlone, scope)
            return true
        } catch {
            guard error.reason == .noSpace, let reserve = place.reserve,
                reserve.canReplace(in: place, bytes: written.encoded(format).count, for: purpose)
            else { throw error }
            return false
        }
    }

    private var purpose: CheckpointReserve.Purpose {
        !retired.isEmpty ? .removal : places.isEmpty ? .other : .adoption
    }

    /// Makes the staged checkpoint the current one; all that it names must be durable.
    func publish(_ staged: Staged, on volume: (any Volume)?, _ scope: SyncScope) throws(FileError) {
        let place = directory.place
        guard staged.needsReserve, let reserve = place.reserve else {
            return try Checkpoint.publish(in: place, on: volume, scope)
        }
        try reserve.replace(in: place, with: staged.checkpoint, format, for: purpose)
    }

    private func write(
        with writer: SegmentWriter,
        _ scope: SyncScope,
        lost: [SegmentFiles]
    ) throws(FileError) -> SegmentWriter.SegmentEnd? {
        let places = places.map { place in
            lost.contains { $0 === place?.files } ? nil : place
        }
        let count = byteCount(without: places)
        if count > 0 { try writer.requireFreeSpace(count) }
        let newest = checkpoint.segments.last
        // The segment that the next batch follows, while the writer has none open.
        var last = newest.map { AdoptedIndexes(after: $0) }
        for (index, batch) in batches.enumerated() {
            if index < places.count, let place = places[index] {
                if last?.segment.files !== place.files {
                    // After a restart a flush may have written and padded the segment before it.
                    if let last { SegmentWriter.trim(last.segment) }
                    try last?.write(sealing: true, scope)
                    last = AdoptedIndexes(
                        after: Segment(files: place.files, created: place.created)
                    )
                }
                try writer.adopt(place)
                last?.add(batch, endOf: place)
                continue
            }
            if let last = last.take() {
                try last.write(sealing: false, scope)
                let isSealed = sealsNewest && last.segment.files === newest?.files
                try writer.resume(last.segment, at: end, sealing: isSealed)
            }
            try writer.append(batch)
        }
        try last?.write(sealing: false, scope)
        guard count > 0 else { return end }
        // Release 0.1.0 cannot rebuild an index.
        return try writer.finish(syncingIndexes: format == .initial)
    }

    /// Removes the retired files that `checkpoint`, which is durable, does not name.
    func removeRetired(beside checkpoint: Checkpoint) -> (left: [SegmentFiles], error: FileError?) {
        // An index or extent file that remains is a leftover, which the next startup removes.
        let first = checkpoint.transactions.aborted.chunks.first?.file.lastMarker ?? Offset(.max)
        for file in storedAborted.files where file.lastMarker < first {
            try? directory.files.remove(file.path(in: home))
        }
        let current = Set(checkpoint.extentPaths(in: home))
        for path in stored.extentPaths(in: home) where !current.contains(path) {
            try? directory.files.remove(path)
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
            do {
                if let spares = directory.spares {
                    try spares.retire(files, beside: checkpoint, configuration, now: now)
                } else {
                    try files.remove()
                }
            } catch {
                left.append(files)
                failure = error
            }
        }
        return (left, failure)
    }
}

/// The result of a flush; pass it to the log that began the flush.
package struct FlushResult: Sendable {
    /// The flush's output; `nil` if the segments are as they were at the last checkpoint.
    ///
    /// With an ``error``, a power cut may leave either checkpoint, so the data that the new one
    /// names must be kept.
    var written: FlushWork.Staged?
    package internal(set) var error: FileError?
    /// Retired files that are still there.
    var retired: [SegmentFiles]
    var hasRemovedRemains = false
    /// Files that were to be adopted, and are missing or short.
    var lost: [SegmentFiles] = []
    /// Why some of the retired files could not be removed; the next flush tries again.
    package internal(set) var removalError: FileError?
}

import Bytes
import KafkaProtocol
import Platform

/// Writes the batches that a log's segments lack, committed or not, where a flush would put them.
///
/// It writes no checkpoint and no index: the batches join the log's ``WrittenAhead``. It is captured
/// on the partition's loop, and performed on a worker.
package struct DirectWrite: Sendable {
    /// After ample free space was found, it is not checked again for this long.
    private static let spaceCheckInterval: Milliseconds = 50

    let directory: ClaimedDirectory
    private let home: SegmentDirectory
    private let batches: [RecordBatch]
    /// The segment that the batches follow, and whether they must begin a new one.
    private let last: Segment?
    private let sealsLast: Bool
    private let end: SegmentWriter.SegmentEnd?
    private let remains: WrittenAhead.Remains?
    private let configuration: LogConfiguration
    /// Free space that must be left afterwards.
    private let reserveBytes: Int
    /// Whether the bytes stay in the page cache.
    private let keeps: Bool
    private let ampleSpaceAt: ClusterTime?
    private let now: ClusterTime

    init(
        _ batches: [RecordBatch],
        to log: PartitionLog,
        reserveBytes: Int,
        keeps: Bool,
        now: ClusterTime
    ) {
        let newest = log.segments.last
        (directory, home, configuration) = (log.directory, log.home, log.configuration)
        (self.batches, self.reserveBytes, self.now) = (batches, reserveBytes, now)
        self.keeps = keeps
        (end, ampleSpaceAt) = (log.writers.end, log.writers.ampleSpaceAt)
        last = log.writtenAhead.lastSegment(or: newest)
        remains = log.writtenAhead.remains(newest: newest)
        // Startup would not recognize a rewritten segment that no checkpoint names yet.
        let isUnnamed =
            !log.hasWrittenAhead && newest?.files !== log.checkpoint.segments.last?.files
        sealsLast = isUnnamed || last.map(log.manifest.isSealed) == true
    }

    package var byteCount: Int { batches.reduce(0) { $0 + $1.bytes.count } }

    /// Blocks; if it succeeds, the batches are durable and so are the names of their files.
    package func perform() -> DirectWriteResult {
        let disk = directory.place.disk
        let start = disk?.clock.monotonic ?? 0
        let writer = makeWriter(ownScope, isBuffered: disk?.buffersAppends == true)
        let result = perform(with: writer)
        if result.error == nil, let mode = writer.mode {
            writer.dropCache()
            disk?.count(mode)
            // A kept write ignores the mode that is on trial, and pays for new pages.
            if !keeps { disk?.measure(mode, bytes: byteCount, since: start) }
        }
        return result
    }

    func makeWriter(_ scope: SyncScope, isBuffered: Bool) -> SegmentWriter {
        SegmentWriter(
            in: home,
            configuration: configuration,
            scope: scope,
            role: .directWrite,
            cache: keeps ? .keep : isBuffered ? .passThrough : .bypass,
            spares: directory.spares,
            created: now
        )
    }

    /// Blocks; the batches are then as durable as the writer's scope makes them.
    func perform(with writer: SegmentWriter) -> DirectWriteResult {
        var result = DirectWriteResult(homePath: home.path, end: end)
        guard !batches.isEmpty else { return result }
        do throws(FileError) {
            guard try hasSpace(&result) else {
                result.error = .lowOnSpace
                return result
            }
            try directory.stage(writer.scope)
            try remains?.remove(from: home)
            result.hasRemovedRemains = remains != nil
            (result.written, result.end) = try write(with: writer)
        } catch {
            result.error = .file(error)
        }
        return result
    }

    private func hasSpace(_ result: inout DirectWriteResult) throws(FileError) -> Bool {
        if let ampleSpaceAt, abs(now - ampleSpaceAt) < Self.spaceCheckInterval {
            result.ampleSpaceAt = ampleSpaceAt
            return true
        }
        let left = try availableBytes(home.path) - byteCount - reserveBytes
        if left >= SegmentDisk.ampleBytes { result.ampleSpaceAt = now }
        return left >= 0
    }

    /// The free space at the nearest existing parent, since the directory is created only once
    /// there is space.
    private func availableBytes(_ path: String) throws(FileError) -> Int {
        do {
            return try home.files.availableBytes(path)
        } catch {
            let parent = FileSystem.parent(of: path)
            guard error.reason == .notFound, parent.utf8.count < path.utf8.count else {
                throw error
            }
            return try availableBytes(parent)
        }
    }

    private func write(
        with writer: SegmentWriter
    ) throws(FileError) -> ([WrittenAhead.Batch], SegmentWriter.SegmentEnd?) {
        var written: [WrittenAhead.Batch] = []
        written.reserveCapacity(batches.count)
        do {
            if let last { try writer.resume(last, at: end, sealing: sealsLast) }
            for batch in batches {
                written.append(WrittenAhead.Batch(batch, endOf: try writer.append(batch)))
            }
            return (written, try writer.finish())
        } catch {
            undo(writer)
            throw error
        }
    }

    /// Removes what the writer has written, after a failed write or sync.
    func undo(_ writer: SegmentWriter) {
        CoverageMark.segmentNotWritten.hit()
        writer.abandon()
        // Trim the segment, since no live batch lies beyond `last`. The write-ahead log may need the
        // space, and after a failed sync the page cache marks bytes as clean that the disk does not
        // have.
        guard let last else { return }
        last.files.closeForAppending()
        SegmentWriter.trim(last)
    }

    private var ownScope: SyncScope {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .referenceBeforeSync { return .deferred(DeferredSyncs()) }
        #endif
        return .file
    }
}

/// The result of a direct write; pass it to the log that began the write.
package struct DirectWriteResult: Sendable {
    let homePath: String
    var end: SegmentWriter.SegmentEnd?
    var written: [WrittenAhead.Batch] = []
    var hasRemovedRemains = false
    var ampleSpaceAt: ClusterTime?
    package internal(set) var error: DirectWriteError?
}

/// Why the entries of a direct write must go through the write-ahead log.
package enum DirectWriteError: Error, Equatable {
    /// Nothing was written.
    case lowOnSpace
    /// The log begins no other direct write until a flush has succeeded.
    case file(FileError)
}

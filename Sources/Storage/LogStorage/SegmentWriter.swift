import Bytes
import KafkaProtocol
import Platform

/// Writes batches into segments, for a flush, a direct write, a rewrite or a snapshot; blocks.
///
/// Indexes can be rebuilt, so they are complete and synced only when their segment is sealed.
final class SegmentWriter {
    /// The state that a later writer needs to continue a segment without reading it.
    struct SegmentEnd: Sendable {
        fileprivate let files: SegmentFiles
        fileprivate let size: Int
        /// The bytes of the unfinished last block; `nil` after a buffered write.
        fileprivate let partialBlock: [UInt8]?
        fileprivate let bytesSinceIndexEntry: Int
    }

    enum Role: Equatable {
        /// Writes batches and their indexes.
        case complete
        /// Leaves the indexes to the flush that adopts, and the file open for the next write.
        case directWrite
    }

    /// The same size as the write-ahead log's writes, so that on a busy disk the two take turns.
    static let bufferBytes = 2 << 20
    /// The disk space reserved for checkpoints, so that retention can free space on a full disk.
    private static let reserveBytes = 1 << 20

    /// The creation time for new segments.
    var created: ClusterTime
    /// The segments that are finished, oldest first; a continued one is the first.
    private(set) var segments: [Segment] = []
    /// The files of all segments that this writer began, to be removed if its work is dropped.
    private(set) var begun: [SegmentFiles] = []
    /// How the last segment was written, once the writer has finished.
    private(set) var mode: SegmentWriteMode?
    /// The positions of the last segment's new bytes, once the writer has finished.
    private var appended = 0..<0

    private let directory: SegmentDirectory
    private let generation: UInt32
    private let configuration: LogConfiguration
    let scope: SyncScope
    private let pacer: WritePacer?
    private let role: Role
    private let cache: PageCacheUse
    private let spares: SpareSegments?
    private var open: OpenSegment?

    init(
        in directory: SegmentDirectory,
        generation: UInt32 = 0,
        configuration: LogConfiguration,
        scope: SyncScope = .file,
        pacer: WritePacer? = nil,
        role: Role = .complete,
        cache: PageCacheUse = .bypass,
        spares: SpareSegments? = nil,
        created: ClusterTime
    ) {
        self.directory = directory
        self.generation = generation
        self.configuration = configuration
        self.scope = scope
        self.pacer = pacer
        self.role = role
        self.cache = cache
        self.spares = spares
        self.created = created
    }

    /// Continues a log's last segment, or seals it if that is asked for or it is too old.
    func resume(_ segment: Segment, at end: SegmentEnd?, sealing: Bool) throws(FileError) {
        try resume(segment, at: end)
        let isOld = abs(created - segment.created) > configuration.segmentMilliseconds
        guard segment.size > 0, sealing || isOld else { return }
        CoverageMark.segmentRolled.hit()
        try seal()
    }

    /// Seals the current segment, and continues with a segment whose batches are already durable.
    func adopt(_ segment: Segment) throws(FileError) {
        try seal()
        record(segment)
    }

    private func record(_ segment: Segment) {
        if segments.last?.files === segment.files { segments.removeLast() }
        segments.append(segment)
    }

    /// Continues an existing segment, unless its file is missing or short, which is left to repair.
    func resume(_ segment: Segment, at end: SegmentEnd?) throws(FileError) {
        let known = end.flatMap { $0.files === segment.files && $0.size == segment.size ? $0 : nil }
        let found: (any SegmentOutput)?
        do {
            found = try output(continuing: segment, partialBlock: known?.partialBlock)
        } catch {
            guard error.reason == .notFound else { throw error }
            return
        }
        guard let found else { return }
        open = OpenSegment(
            segment,
            output: found,
            indexes: SegmentIndexBuilder(
                intervalBytes: configuration.indexIntervalBytes,
                bytesSinceEntry: known?.bytesSinceIndexEntry ?? 0
            )
        )
    }

    /// A flush copies its batches even for the page cache, since it writes them in paced pieces.
    private var writesWithoutCopy: Bool { role == .directWrite && cache != .bypass }

    /// A lone write overwrites a reused file directly unless its bytes are to stay in the page cache,
    /// but a round must not wait for each file.
    private var isAlignedOutputDirect: Bool {
        if case .file = scope, cache == .passThrough { return true }
        return cache == .bypass
    }

    private func alignedOutput(
        _ log: File,
        ofSize size: Int,
        at position: Int = 0,
        partialBlock: [UInt8] = []
    ) -> AlignedOutput {
        AlignedOutput(
            log,
            ofSize: size,
            at: position,
            partialBlock: partialBlock,
            isDirect: isAlignedOutputDirect,
            pacer: pacer
        )
    }

    private func output(
        continuing segment: Segment,
        partialBlock known: [UInt8]?
    ) throws(FileError) -> (any SegmentOutput)? {
        // Through the page cache, an unaligned write over old bytes would first read them.
        if writesWithoutCopy, segment.files.oldBytes == nil {
            let log = try segment.files.logForAppending(direct: false)
            if (segment.size...AlignedOutput.padded(segment.size)).contains(try log.size()) {
                return BufferedOutput(log, at: segment.size)
            }
        }
        let files = directory.files
        let log =
            try role == .complete
            ? files.open(segment.files.logPath, .readWrite, direct: isAlignedOutputDirect)
            : segment.files.logForAppending(direct: isAlignedOutputDirect)
        var size = try log.size()
        guard size >= segment.size else { return nil }
        // A startup that found damage has left these bytes, which may be old bytes of a reused
        // file.
        if size > AlignedOutput.padded(segment.size), segment.files.oldBytes == nil {
            size = segment.size
            try log.truncate(to: size)
            try log.sync()
        }
        var block = known ?? []
        let count = segment.size % FileSystem.directAlignment
        if known == nil, count > 0 {
            do {
                block = try files.open(segment.files.logPath, .read)
                    .read(count, at: segment.size - count).array
            } catch {
                guard SegmentDamage.isDamage(error) else { throw error }
                Self.trim(segment)
                return nil
            }
        }
        return alignedOutput(log, ofSize: size, at: segment.size, partialBlock: block)
    }

    private func output(beginning segment: SegmentFiles) throws(FileError) -> any SegmentOutput {
        let (files, path) = (directory.files, segment.logPath)
        let isReused = try spares?.take(for: segment) == true
        // A failed attempt may have left a size file, which would hide this file's batches.
        if !isReused, spares != nil, files.exists(segment.reusedSizePath) {
            try files.remove(segment.reusedSizePath)
        }
        if writesWithoutCopy, !isReused {
            return BufferedOutput(try files.open(path, .replace), at: 0)
        }
        let log = try files.open(
            path,
            isReused ? .readWrite : .replace,
            direct: isAlignedOutputDirect
        )
        return alignedOutput(log, ofSize: try log.size())
    }

    /// Appends a batch, to a new segment where the current one cannot take it.
    ///
    /// - Returns: The segment that now ends with it.
    @discardableResult
    func append(_ batch: RecordBatch) throws(FileError) -> Segment {
        if let segment = open?.segment, segment.size > 0, !fits(batch, segment) {
            CoverageMark.segmentRolled.hit()
            try seal()
        }
        let current: OpenSegment
        if let open { current = open } else { current = try begin(at: batch.baseOffset) }
        try current.append(batch)
        return current.segment
    }

    private func fits(_ batch: RecordBatch, _ segment: Segment) -> Bool {
        segment.size + batch.bytes.count <= configuration.segmentBytes
            && (segment.indexEntries + 1) * SegmentIndex.entryBytes <= configuration.indexBytes
            && SegmentIndexBuilder.reaches(batch, from: segment)
    }

    private func begin(at offset: Offset) throws(FileError) -> OpenSegment {
        let files = directory.segment(at: offset, generation: generation)
        begun.append(files)
        let segment = OpenSegment(
            Segment(files: files, created: created),
            output: try output(beginning: files),
            indexes: SegmentIndexBuilder(intervalBytes: configuration.indexIntervalBytes)
        )
        open = segment
        return segment
    }

    /// Finishes the current segment, and truncates it to its batches; the next append begins a new
    /// one.
    func seal() throws(FileError) {
        guard let current = open else { return }
        _ = try current.output.writeRest()
        try current.output.file.truncate(to: current.segment.size)
        try scope.sync(current.output.file)
        current.segment.files.oldBytes = nil
        current.segment.files.closeForAppending()
        if role == .complete { try current.writeIndexes(syncing: scope) }
        record(current.segment)
        open = nil
    }

    /// Writes the remaining bytes, and makes all batches as durable as the scope specifies.
    ///
    /// - Returns: The end of the last segment, if that is not sealed.
    @discardableResult
    func finish(syncingIndexes: Bool = false) throws(FileError) -> SegmentEnd? {
        var end: SegmentEnd?
        if let current = open {
            end = SegmentEnd(
                files: current.segment.files,
                size: current.segment.size,
                partialBlock: try current.output.writeRest(),
                bytesSinceIndexEntry: current.indexes.bytesSinceEntry
            )
            if role == .complete { try current.writeIndexes(syncing: syncingIndexes ? scope : nil) }
            mode = current.output.mode
            appended = current.before.size..<current.segment.size
            record(current.segment)
            open = nil
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .checkpointBeforeSync { return end }
            if PlantedMistake.inForce == .bufferedNotSynced, mode == .buffered { return end }
            #endif
            try scope.syncLater(current.output.file)
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .reusedNameNotSynced, begun.last?.oldBytes != nil {
            return end
        }
        #endif
        if !begun.isEmpty { try scope.syncDirectoryLater(directory.path, directory.files) }
        return end
    }

    /// Drops the new bytes from the page cache unless they are to stay; call it after their sync.
    func dropCache() {
        let units = PageCache.units(completedBy: appended)
        guard cache == .passThrough, !units.isEmpty else { return }
        try? segments.last?.files.log().dropCache(units)
    }

    /// Allocates the next 2 MiB of the last segment whenever it has grown by that much.
    ///
    /// Otherwise each small append allocates by itself, which costs the disk another write or two, and
    /// scatters the file. Sealing or trimming frees what is left.
    func allocateAhead() {
        let units = PageCache.units(completedBy: appended)
        guard !units.isEmpty else { return }
        try? segments.last?.files.logForAppending(direct: false)
            .adviseAppends(units.upperBound..<units.upperBound + PageCache.unitBytes)
    }

    /// Fails unless `bytes` can be written without using the reserve for checkpoints.
    func requireFreeSpace(_ bytes: Int) throws(FileError) {
        guard try directory.files.availableBytes(directory.path) >= bytes + Self.reserveBytes else {
            throw FileError(.noSpace, operation: "write segments in", path: directory.path)
        }
    }

    /// Removes the segments that this writer began, which no checkpoint may name.
    func abandon() {
        // Their space is free only once no descriptor is open.
        (open, appended) = (nil, 0..<0)
        // The write reports its own error. A file that remains is overwritten, or is a leftover.
        for files in begun { try? files.remove() }
    }

    /// Cuts padding and old bytes off a segment, so that its file holds nothing but batches.
    ///
    /// It may fail silently: a reader stops at the segment's size, and a writer that resumes the
    /// segment truncates or overwrites the rest.
    static func trim(_ segment: Segment) { try? truncate(segment) }

    /// Like ``trim(_:)``, for bytes that must not stay; a missing file is left to repair.
    static func truncate(_ segment: Segment) throws(FileError) {
        do {
            let file = try segment.files.directory.files.open(segment.files.logPath, .readWrite)
            let size = try file.size()
            // Truncating to the same size frees the blocks that were allocated ahead.
            if size > segment.size || size == segment.size && size >= PageCache.unitBytes {
                try file.truncate(to: segment.size)
            }
            segment.files.oldBytes = nil
        } catch {
            guard error.reason == .notFound else { throw error }
        }
    }
}

/// The segment that a writer appends to.
private final class OpenSegment {
    let output: any SegmentOutput
    private(set) var segment: Segment
    private(set) var indexes: SegmentIndexBuilder
    let before: Segment

    init(_ segment: Segment, output: any SegmentOutput, indexes: SegmentIndexBuilder) {
        self.segment = segment
        self.output = output
        self.indexes = indexes
        before = segment
    }

    func append(_ batch: RecordBatch) throws(FileError) {
        try output.append(batch.bytes)
        indexes.add(batch, to: &segment)
    }

    func writeIndexes(syncing scope: SyncScope?) throws(FileError) {
        try indexes.store(after: before, size: segment.size, syncing: scope)
    }
}

extension File {
    func write(_ bytes: ByteSlice, at offset: Int) throws(FileError) {
        try bytes.withUnsafeBytes { (buffer) throws(FileError) in try write(buffer, at: offset) }
    }
}

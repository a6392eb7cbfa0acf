import KafkaProtocol
import Platform
import Synchronization

/// A directory that holds segments.
package struct SegmentDirectory: Sendable {
    package let path: String
    package let files: FileSystem
    let openFiles: OpenFileCache

    package func segment(at baseOffset: Offset, generation: UInt32 = 0) -> SegmentFiles {
        SegmentFiles(in: self, baseOffset: baseOffset, generation: generation)
    }

    /// The path, without a suffix, of a file that is named after an offset.
    func stem(of offset: Offset) -> String {
        let digits = String(offset.rawValue)
        return path + "/" + String(repeating: "0", count: 20 - digits.count) + digits
    }
}

/// The three files of a segment, opened for reading through the node's ``OpenFileCache``.
///
/// They are named `<base offset, 20 digits>.log`, `.index` and `.timeindex`; from generation 1 on,
/// `<base offset>.<generation>.log` and so on, which Kafka's DumpLogSegments still accepts.
package final class SegmentFiles: Sendable {
    private struct State {
        /// The positions of the batches that sequential readers will want next.
        var hints: [(offset: Offset, position: Int)] = []
        /// The number of snapshots that are reading the files.
        var pins = 0
        var isRemovalDue = false
        var isIndexDamaged = false
        var unwrittenIndexes = UnwrittenIndexes()
        var resumePoints: [SegmentIndex.Location] = []
        weak var lease: File?
        /// After `sendfile`, a socket refers to the log's cached pages for an unknown time.
        var wasSent = false
        var isRemoved = false
        var hasReusedSize = false
        var oldBytes: SpareBudget.Reservation?
    }

    private static let hintsKept = 16

    package let baseOffset: Offset
    package let generation: UInt32
    package let directory: SegmentDirectory
    private let state = Mutex(State())

    fileprivate init(in directory: SegmentDirectory, baseOffset: Offset, generation: UInt32) {
        self.directory = directory
        self.baseOffset = baseOffset
        self.generation = generation
    }

    deinit { close() }

    private var stem: String {
        directory.stem(of: baseOffset) + (generation == 0 ? "" : ".\(generation)")
    }

    package var logPath: String { stem + ".log" }
    package var indexPath: String { stem + ".index" }
    package var timeIndexPath: String { stem + ".timeindex" }
    var reusedSizePath: String { stem + ReusedSize.suffix }

    func path(of kind: IndexKind) -> String { kind == .offsets ? indexPath : timeIndexPath }

    // MARK: Reading

    func log() throws(FileError) -> File { try open(.log, logPath) }

    /// The log file opened for aligned reads that bypass the page cache.
    func directLog() throws(FileError) -> File { try open(.directLog, logPath) }

    func index(_ kind: IndexKind) throws(FileError) -> File {
        try open(kind == .offsets ? .index : .timeIndex, path(of: kind))
    }

    /// Leases the log file to a response, which may hold it for long; `nil` while too many files
    /// are leased.
    func leaseLog() throws(FileError) -> File? {
        if let lease = state.withLock({ $0.lease }) { return lease }
        let isRemoved = state.withLock { state in
            state.wasSent = true
            return state.isRemoved
        }
        guard !isRemoved else { return nil }
        let lease = directory.openFiles.lease(try log())
        state.withLock { $0.lease = lease }
        return lease
    }

    /// Closes the cached descriptors, so that the next read opens the files by their names.
    package func close() { directory.openFiles.close(ObjectIdentifier(self)) }

    private func open(
        _ kind: OpenFileCache.Kind,
        _ path: @autoclosure () -> String
    ) throws(FileError) -> File {
        try directory.openFiles.file(kind, of: ObjectIdentifier(self)) { () throws(FileError) in
            let file = try directory.files.open(path(), .read, direct: kind == .directLog)
            if kind == .log { file.adviseSequentialReads() }
            return file
        }
    }

    /// Whether a read found an index file missing, short or wrong.
    package var isIndexDamaged: Bool {
        get { state.withLock { $0.isIndexDamaged } }
        set { state.withLock { $0.isIndexDamaged = newValue } }
    }

    /// Where the batches after each known damaged range begin, in order.
    var resumePoints: [SegmentIndex.Location] {
        get { state.withLock { $0.resumePoints } }
        set { state.withLock { $0.resumePoints = newValue } }
    }

    func hint(for offset: Offset) -> Int? {
        state.withLock { $0.hints.first { $0.offset == offset }?.position }
    }

    func setHint(_ offset: Offset, _ position: Int) {
        state.withLock { state in
            state.hints.removeAll { $0.offset == offset }
            if state.hints.count == Self.hintsKept { state.hints.removeFirst() }
            state.hints.append((offset, position))
        }
    }

    // MARK: Writing

    /// The log file, kept open between direct writes; it is reopened if it may have been unlinked.
    func logForAppending(direct: Bool) throws(FileError) -> File {
        func cached() throws(FileError) -> File {
            let kind: OpenFileCache.Kind = direct ? .directAppend : .append
            return try directory.openFiles.file(kind, of: ObjectIdentifier(self)) {
                () throws(FileError) in
                try directory.files.open(logPath, .readWrite, direct: direct)
            }
        }
        let file = try cached()
        if file.linkCount() == 1 { return file }
        closeForAppending()
        return try cached()
    }

    func closeForAppending() {
        directory.openFiles.close(ObjectIdentifier(self), kinds: [.append, .directAppend])
    }

    var unwrittenIndexes: UnwrittenIndexes { state.withLock { $0.unwrittenIndexes } }

    /// Called by the worker that writes the indexes; keeps `writesAtOnce`, which the loop may have
    /// set meanwhile.
    func setUnwrittenIndexes(_ new: UnwrittenIndexes) {
        state.withLock { state in
            let writesAtOnce = state.unwrittenIndexes.writesAtOnce
            state.unwrittenIndexes = new
            state.unwrittenIndexes.writesAtOnce = writesAtOnce
        }
    }

    /// - Returns: Whether entries are waiting.
    func writeIndexesAtOnce() -> Bool {
        state.withLock { state in
            state.unwrittenIndexes.writesAtOnce = true
            return state.unwrittenIndexes.byteCount > 0
        }
    }

    /// Set while the log file may still end with the bytes of a dropped segment
    /// (``SpareSegments``).
    var oldBytes: SpareBudget.Reservation? {
        get { state.withLock { $0.oldBytes } }
        set { state.withLock { $0.oldBytes = newValue } }
    }

    var hasReusedSize: Bool {
        get { state.withLock { $0.hasReusedSize } }
        set { state.withLock { $0.hasReusedSize = newValue } }
    }

    // MARK: Removing

    /// Defers any removal of the files until ``unpin()``.
    func pin() { state.withLock { $0.pins += 1 } }

    func unpin() throws(FileError) {
        let isDue = state.withLock { state in
            state.pins -= 1
            return state.pins == 0 && state.isRemovalDue
        }
        if isDue { try remove() }
    }

    func remove() throws(FileError) {
        try remove { (path, _) throws(FileError) in try directory.files.remove(path) }
    }

    /// Removes the files; `removeLog` must remove or rename the log file, and is not called while
    /// they are pinned.
    func remove(
        with removeLog: (_ path: String, _ wasSent: Bool) throws(FileError) -> Void
    ) throws(FileError) {
        let (isPinned, wasSent) = state.withLock { state in
            state.isRemovalDue = state.pins > 0
            state.isRemoved = true
            return (state.isRemovalDue, state.wasSent)
        }
        guard !isPinned else { return }
        for path in [indexPath, timeIndexPath] where directory.files.exists(path) {
            try directory.files.remove(path)
        }
        if directory.files.exists(logPath) { try removeLog(logPath, wasSent) }
        if hasReusedSize, directory.files.exists(reusedSizePath) {
            try directory.files.remove(reusedSizePath)
        }
        oldBytes = nil
        // Their space is free only once no descriptor is open.
        close()
    }

    /// Creates hard links to the files in another directory.
    func linked(into other: SegmentDirectory) throws(FileError) -> SegmentFiles {
        let there = other.segment(at: baseOffset, generation: generation)
        // The file may still be being sent under its first name.
        there.state.withLock { $0.wasSent = true }
        there.setUnwrittenIndexes(unwrittenIndexes)
        try directory.files.link(logPath, to: there.logPath)
        try directory.files.link(indexPath, to: there.indexPath)
        try directory.files.link(timeIndexPath, to: there.timeIndexPath)
        return there
    }
}

import Bytes
import KafkaProtocol
import Platform
import Synchronization

/// The files of one log's dropped segments, which its next segments overwrite; blocks.
///
/// A spare never leaves its log's directory. So its batches have lower offsets than any that a
/// reader of the new segment accepts, it is deleted with its topic, and startup removes it like any
/// `.tmp` file (docs/decisions/0060-large-batches-are-written-once.md).
final class SpareSegments: Sendable {
    private struct Spare {
        let path: String
        let reservation: SpareBudget.Reservation
    }

    static let suffix = ".spare.tmp"
    private static let mostFiles = 16

    private let disk: SegmentDisk
    private let files: FileSystem
    /// Oldest first.
    private let spares = Mutex<[Spare]>([])

    init(on disk: SegmentDisk, files: FileSystem) {
        self.disk = disk
        self.files = files
    }

    fileprivate var isEmpty: Bool { spares.withLock { $0.isEmpty } }

    /// Removes a segment that the durable `checkpoint` does not name, and may keep its file.
    func retire(
        _ segment: SegmentFiles,
        beside checkpoint: Checkpoint,
        _ configuration: LogConfiguration,
        now: ClusterTime
    ) throws(FileError) {
        try segment.remove { (path, wasSent) throws(FileError) in
            // After any error the file is not reused, and its removal reports a lasting one.
            let free = (try? files.availableBytes(segment.directory.path)) ?? 0
            disk.spareBudget.observe(freeBytes: free)
            guard free >= SegmentDisk.ampleBytes, let file = try? files.open(path, .readWrite),
                let size = try? file.size()
            else { return try files.remove(path) }
            guard !wasSent, !configuration.isCompacted, size <= configuration.segmentBytes,
                isNeededSoon(segment, by: checkpoint.segments, now: now),
                disk.reusesFile(ofBytes: size), spares.withLock({ $0.count }) < Self.mostFiles,
                let reservation = disk.spareBudget.reserve(size)
            else {
                try files.remove(path)
                return disk.reclaimer.free(file, wasSent: wasSent)
            }
            let name = segment.directory.stem(of: segment.baseOffset) + Self.suffix
            try files.rename(path, to: name)
            spares.withLock { $0.append(Spare(path: name, reservation: reservation)) }
        }
    }

    /// Whether retention dropped the segment, from a log that fills one before a spare expires.
    private func isNeededSoon(
        _ dropped: SegmentFiles,
        by segments: [Segment],
        now: ClusterTime
    ) -> Bool {
        guard let recent = segments.suffix(2).first else { return false }
        let age: Milliseconds = disk.settings.spareLifetime.inMilliseconds / 2
        return dropped.generation == 0 && dropped.baseOffset < segments[0].baseOffset
            && recent.created >= now - age
    }

    /// Gives a spare the name of a new segment, not yet durably; false if there is none to take.
    func take(for segment: SegmentFiles) throws(FileError) -> Bool {
        guard let spare = spares.withLock({ $0.popLast() }) else { return false }
        var isTaken = false
        defer { if !isTaken { remove(spare) } }
        // No reader knows a spare's name, so none can open it after this check.
        guard spare.reservation.isFresh,
            FileSystem.parent(of: spare.path) == segment.directory.path,
            let file = try? files.open(spare.path, .readWrite, direct: true),
            file.linkCount() == 1, file.isOnlyHandle()
        else { return false }
        // Under its new name the file never begins with an old batch.
        let block = FileSystem.directAlignment
        let zeros = ByteStorage(capacity: block, alignment: block)
        zeros.start.initializeMemory(as: UInt8.self, repeating: 0, count: block)
        try file.write(zeros.slice(0..<block), at: 0)
        try file.sync()
        segment.hasReusedSize = true
        try ReusedSize.write(0, of: segment)
        try files.syncDirectory(segment.directory.path)
        try files.rename(spare.path, to: segment.logPath)
        isTaken = true
        segment.oldBytes = spare.reservation
        disk.reusedFiles.increment()
        return true
    }

    /// Removes the expired spares, or all, from the list without blocking; returns the work that
    /// deletes them.
    fileprivate func expire(all: Bool) -> (@Sendable () -> Void)? {
        let expired = spares.withLock { spares -> [Spare] in
            let old = Array(spares.prefix { all || !$0.reservation.isFresh })
            spares.removeFirst(old.count)
            return old
        }
        guard !expired.isEmpty else { return nil }
        CoverageMark.spareExpired.hit()
        return { [self] in for spare in expired { remove(spare) } }
    }

    /// Deletes a spare; a file that remains is a leftover, which the next startup removes.
    private func remove(_ spare: Spare) {
        let file = try? files.open(spare.path, .readWrite)
        try? files.remove(spare.path)
        if let file { disk.reclaimer.free(file) }
    }
}

extension PartitionLog {
    /// Whether bytes of dropped segments are in spare files, or after the last batch.
    package var hasSpares: Bool {
        directory.spares?.isEmpty == false
            || writtenAhead.lastSegment(or: segments.last)?.files.oldBytes != nil
    }

    /// Returns work that removes the expired spares, or all, and likewise the old bytes after the
    /// last batch.
    ///
    /// It must run on the worker before any flush or direct write that is begun later.
    package func releaseSpares(all: Bool) -> [@Sendable () -> Void] {
        var work: [@Sendable () -> Void] = []
        if let removal = directory.spares?.expire(all: all) { work.append(removal) }
        guard let last = writtenAhead.lastSegment(or: segments.last),
            let old = last.files.oldBytes, all || old.isExpired
        else { return work }
        CoverageMark.oldBytesExpired.hit()
        if mayFlush { work.append { SegmentWriter.trim(last) } } else { requireTrim() }
        return work
    }
}

import Platform

/// Keeps a round of flushes or a rewrite from delaying the write-ahead log; blocks.
///
/// A WAL sync waits for everything that the disk has queued or cached. So the work writes small
/// pieces, and flushes the disk's cache between them by syncing an unchanged file. Syncing the
/// growing segment would also commit the file system's journal, which would be pure cost on a disk
/// without a volatile cache. Only files that are written through the page cache need their own sync.
final class WritePacer {
    static let writeBytes = 256 << 10
    private static let cachedBytes = 512 << 10

    private let directories: [PartitionDirectory]
    private var unsyncedBytes = 0
    /// The unchanged file to sync; `nil` while none of the directories exists.
    private lazy var unchanged = directories.reduce(File?.none) { found, directory in
        found ?? (try? directory.files.open(directory.identityPath, .read))
    }

    init(for directories: [PartitionDirectory]) { self.directories = directories }

    /// Call it before each write that bypasses the page cache.
    func willWrite(_ count: Int, to file: File) throws(FileError) {
        if unsyncedBytes >= Self.cachedBytes {
            unsyncedBytes = 0
            try (unchanged ?? file).sync()
        }
        unsyncedBytes += count
    }

    /// Call it after each write through the page cache.
    ///
    /// It syncs only that file, whose write-back began last. A sync of an earlier file would take the
    /// error that is meant for that file's partition.
    func didWriteToCache(_ count: Int, of file: File) throws(FileError) {
        unsyncedBytes += count
        guard unsyncedBytes >= Self.cachedBytes else { return }
        unsyncedBytes = 0
        try file.sync()
    }
}

import Platform

/// Keeps a round of flushes from holding up the write-ahead log; blocks.
///
/// A sync of that log waits for all that the disk has queued or cached. So the round writes small
/// pieces, and has the disk empty its cache between them. For that it syncs a file that has not changed:
/// syncing the growing segment would also commit the file system's journal, and a disk without a
/// volatile cache would pay for that with nothing to gain.
final class FlushPacer {
    static let writeBytes = 256 << 10
    private static let cachedBytes = 512 << 10

    private let directories: [PartitionDirectory]
    private var unsyncedBytes = 0
    /// `nil` while no partition of the round has a directory.
    private lazy var unchanged = directories.reduce(File?.none) { found, directory in
        found ?? (try? directory.files.open(directory.identityPath, .read))
    }

    init(for directories: [PartitionDirectory]) { self.directories = directories }

    /// Precedes each write, which goes past the page cache.
    func willWrite(_ count: Int, to file: File) throws(FileError) {
        if unsyncedBytes >= Self.cachedBytes {
            unsyncedBytes = 0
            try (unchanged ?? file).sync()
        }
        unsyncedBytes += count
    }
}

import Platform

/// How a writer's output becomes durable.
enum SyncScope {
    /// Each file and directory is synced by itself, at once.
    case file
    /// Like `file`, but the syncs that end a write wait until its round has written all partitions.
    ///
    /// On a file system with a journal, the first sync then commits the journal for all of them.
    case deferred(DeferredSyncs)
    /// Nothing is synced until the owner syncs the whole volume, for many writers together.
    case volume(any Volume)

    func sync(_ file: File) throws(FileError) {
        if case .volume = self { return }
        try file.sync()
    }

    func syncDirectory(_ path: String, _ files: FileSystem) throws(FileError) {
        if case .volume = self { return }
        try files.syncDirectory(path)
    }

    /// Syncs a file that need not be durable before the round's next step.
    func syncLater(_ file: File) throws(FileError) {
        guard case .deferred(let syncs) = self else { return try sync(file) }
        syncs.files.append(file)
    }

    func syncDirectoryLater(_ path: String, _ files: FileSystem) throws(FileError) {
        guard case .deferred(let syncs) = self else { return try syncDirectory(path, files) }
        syncs.directories.append(path)
    }
}

extension FileSystem {
    /// The bytes that a disk writes in about the time of one file's sync.
    private static let bytesPerSync = 256 << 10
    /// The write-ahead log's commits wait behind these bytes too, but not behind many small syncs.
    private static let mostDirtyBytes = 32 << 20

    /// Whether one sync of the volume is expected to end before that many syncs of files.
    ///
    /// It also writes all that other programs have left in the page cache. Our own bytes do not
    /// count, since their write-back begins at once.
    func isVolumeSyncQuicker(thanSyncsOf files: Int) -> Bool {
        dirtyBytes().map { $0 <= min(files * Self.bytesPerSync, Self.mostDirtyBytes) } ?? true
    }
}

/// The files and directories that one partition of a round has yet to sync.
final class DeferredSyncs {
    /// The most partitions of a round that keep their files open until their syncs.
    static let mostPartitions = 32

    fileprivate var files: [File] = []
    fileprivate var directories: [String] = []

    /// Blocks.
    func perform(on system: FileSystem) throws(FileError) {
        defer { (files, directories) = ([], []) }
        for file in files { try file.sync() }
        for path in directories { try system.syncDirectory(path) }
    }
}

import Platform

/// How a writer's output becomes durable.
enum SyncScope {
    /// Each file and directory is synced by itself, at once.
    case file
    /// Like `file`, but the syncs that end a flush wait until its round has written all partitions.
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

/// The files and directories that one partition of a round has yet to sync.
final class DeferredSyncs {
    fileprivate var files: [File] = []
    fileprivate var directories: [String] = []

    /// Blocks.
    func perform(on system: FileSystem) throws(FileError) {
        defer { (files, directories) = ([], []) }
        for file in files { try file.sync() }
        for path in directories { try system.syncDirectory(path) }
    }
}

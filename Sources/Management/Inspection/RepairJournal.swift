import Bytes
import LogStorage
import NodeCore
import Platform

/// The file changes of a repair, which are applied atomically.
///
/// New files are first written beside their targets, and the originals are linked into the
/// quarantine. Writing the journal commits the repair: no node starts while it exists, and carrying
/// it out again after a crash is harmless.
struct RepairJournal {
    /// The paths to replace, then those to remove.
    private static let layout = Layout.pair(paths, paths).version(1).checksummed
    private static let paths = Layout.list(.shortText)
    private static let maxBytes = 256 << 20

    /// Relative to the data directory; each has a staged file until it is replaced.
    private var replaced: [String]
    private var removed: [String]
    private let directory: String
    private let files: FileSystem

    private var path: String { directory + "/" + DirectoryLayout.repairJournalName }

    init(in directory: String, _ files: FileSystem, replacing: [String], removing: [String]) {
        self.directory = directory
        self.files = files
        let relative = { (path: String) in String(path.dropFirst(directory.count + 1)) }
        replaced = replacing.map(relative)
        removed = removing.map(relative)
    }

    /// The journal of an interrupted repair, if there is one.
    static func read(in directory: String, _ files: FileSystem) throws -> RepairJournal? {
        var journal = RepairJournal(in: directory, files, replacing: [], removing: [])
        guard files.exists(journal.path) else { return nil }
        let bytes = try files.readAll(journal.path, limit: maxBytes)
        do throws(MalformedBytes) {
            (journal.replaced, journal.removed) = try layout.decode(bytes)
        } catch {
            throw InspectionError(
                "\(journal.path) is damaged; move it out of the directory and repair again"
            )
        }
        return journal
    }

    /// Stages new files by `stage`, which returns the files to remove without a replacement, and
    /// commits.
    ///
    /// - Returns: The quarantine entries with the original files.
    static func apply(
        in path: String,
        _ files: FileSystem,
        stage: (StagedFiles) throws -> [String]
    ) throws -> [String] {
        let staging = StagedFiles(files)
        let changes: RepairJournal
        let entries: [String]
        do {
            var removed = try stage(staging)
            // An interrupted attempt may have left staged files, which this one has written again.
            let reused = Set(staging.targets + staging.targets.map(StagedFiles.path(for:)))
            removed.removeAll(where: reused.contains)
            entries = try preserve(
                (staging.targets + removed).filter(files.exists),
                in: path,
                files
            )
            changes = RepairJournal(in: path, files, replacing: staging.targets, removing: removed)
        } catch {
            staging.discard()
            throw error
        }
        try changes.commit()
        try changes.carryOut()
        return entries
    }

    private static func preserve(
        _ paths: [String],
        in path: String,
        _ files: FileSystem
    ) throws(FileError) -> [String] {
        guard !paths.isEmpty else { return [] }
        let quarantine = Quarantine(dataDirectory: path, files: files)
        do {
            return [try quarantine.preserve(paths)]
        } catch {
            guard case .other = error.reason else { throw error }
        }
        // `topics` and `wal` may be separate volumes, and a quarantine entry is on one volume.
        let volumes = Dictionary(grouping: paths) {
            String($0.dropFirst(path.count + 1).prefix { $0 != "/" })
        }
        var entries: [String] = []
        for (_, paths) in volumes.sorted(by: { $0.key < $1.key }) {
            entries.append(try quarantine.preserve(paths))
        }
        return entries
    }

    func commit() throws(FileError) {
        try syncParents(of: replaced)
        try files.replaceAtomically(path, with: Self.layout.encode((replaced, removed)))
    }

    func carryOut() throws(FileError) {
        // A process that was killed may have left the journal under a name that is not durable.
        try files.syncDirectory(directory)
        for name in removed { try files.removeTree(directory + "/" + name) }
        for name in replaced {
            let target = directory + "/" + name
            let staged = StagedFiles.path(for: target)
            if files.exists(staged) { try files.rename(staged, to: target) }
        }
        try syncParents(of: replaced + removed)
        try files.remove(path)
        try files.syncDirectory(directory)
    }

    private func syncParents(of names: [String]) throws(FileError) {
        let parents = Set(names.map { FileSystem.parent(of: directory + "/" + $0) })
        for parent in parents.sorted() { try files.syncDirectory(parent) }
    }
}

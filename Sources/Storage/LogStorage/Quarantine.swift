import Glibc
import Platform
import Synchronization

/// Keeps files that a node can neither use nor explain, in `quarantine/` of its data directory.
///
/// Each move creates one numbered entry, below which files keep their paths:
/// `quarantine/0003/topics/t-0/checkpoint`. If `topics` or `wal` is a separate volume, its files go
/// to a `quarantine` inside that directory, so nothing is copied.
///
/// Only an operator deletes entries, or purges their topic. While the entries take more than a
/// quarter of the volume, further moves are refused. Every method blocks.
package final class Quarantine: Sendable {
    package static let directoryName = "quarantine"
    /// The entries may take at most 1 / `volumeShare` of their volume.
    private static let volumeShare = 4

    private let dataDirectory: String
    private let files: FileSystem
    /// Held while an entry's number is chosen.
    private let numbering = Mutex(())
    private let measuredBytes = Atomic(0)
    private let fullest = Mutex<(used: Int, max: Int)?>(nil)

    package init(dataDirectory: String, files: FileSystem) {
        self.dataDirectory = dataDirectory
        self.files = files
    }

    /// The size of all entries at the last ``measure()`` or move; does not block.
    package var bytes: Int { measuredBytes.load(ordering: .relaxed) }

    /// Like ``bytes``, for the volume that is closest to its limit; `nil` without entries.
    package var usage: (used: Int, max: Int)? { fullest.withLock { $0 } }

    /// The directories that may hold entries.
    package var roots: [String] {
        ["", "/topics", "/wal"].map { "\(dataDirectory)\($0)/\(Self.directoryName)" }
    }

    /// Updates ``bytes``, which falls when an operator deletes entries.
    package func measure() {
        let sizes = roots.map(size)
        measuredBytes.store(sizes.reduce(0, +), ordering: .relaxed)
        var usages: [(used: Int, max: Int)] = []
        for (root, size) in zip(roots, sizes) where size > 0 {
            if let limit = try? limit(of: root) { usages.append((size, limit)) }
        }
        let share = { (usage: (used: Int, max: Int)) in Double(usage.used) / Double(usage.max) }
        let found = usages.max { share($0) < share($1) }
        fullest.withLock { $0 = found }
    }

    /// Moves files and directories of one volume into a new entry, and returns its path.
    ///
    /// After a crash each file is in its old place, in the entry, or in both.
    @discardableResult
    package func move(_ paths: [String]) throws(FileError) -> String {
        let entry = try preserve(paths)
        for path in paths { try files.removeTree(path) }
        for parent in Set(paths.map(FileSystem.parent)).sorted() where files.exists(parent) {
            try files.syncDirectory(parent)
        }
        return entry
    }

    /// Hard-links the paths durably into a new entry; the caller removes the originals, in any
    /// order.
    package func preserve(_ paths: [String]) throws(FileError) -> String {
        defer { measure() }
        do {
            return try link(paths, under: dataDirectory)
        } catch {
            guard error.reason == .other(errno: EXDEV),
                let volume = paths.first.flatMap({ relative($0).split(separator: "/").first })
            else { throw error }
            return try link(paths, under: "\(dataDirectory)/\(volume)")
        }
    }

    /// The newest entry with this directory, if it links all of the directory's files that have the
    /// suffix.
    ///
    /// Two files count as the same if they have the same size, and the same link count above one.
    package func entry(linking directory: String, filesEndingWith suffix: String) -> String? {
        let entries = roots.flatMap { root in
            ((try? files.list(root)) ?? []).compactMap { name in
                UInt32(name).map { (number: $0, path: "\(root)/\(name)") }
            }
        }
        let newest = entries.filter { files.exists("\($0.path)/\(relative(directory))") }
            .max { $0.number < $1.number }
        guard let entry = newest?.path, let names = try? files.list(directory) else { return nil }
        let linksAll = names.filter { $0.hasSuffix(suffix) }.allSatisfy { name in
            let path = "\(directory)/\(name)"
            guard let file = try? files.open(path, .read), let count = file.linkCount(), count > 1,
                let link = try? files.open("\(entry)/\(relative(path))", .read),
                let size = try? file.size()
            else { return false }
            return link.linkCount() == count && (try? link.size()) == size
        }
        return linksAll ? entry : nil
    }

    private func relative(_ path: String) -> Substring {
        precondition(path.hasPrefix(dataDirectory + "/"), "\(path) is outside \(dataDirectory)")
        return path.dropFirst(dataDirectory.count + 1)
    }

    private func link(_ paths: [String], under parent: String) throws(FileError) -> String {
        let entry = try makeEntry(in: "\(parent)/\(Self.directoryName)")
        do {
            var directories: Set<String> = []
            for path in paths { try link(path, to: "\(entry)/\(relative(path))", &directories) }
            for directory in directories.sorted() { try files.syncDirectory(directory) }
        } catch {
            // The originals are all in place.
            try? files.removeTree(entry)
            throw error
        }
        return entry
    }

    private func link(
        _ path: String,
        to target: String,
        _ directories: inout Set<String>
    ) throws(FileError) {
        guard files.exists(path) else { return }
        // Anything that cannot be listed is taken for a file; linking a directory then throws.
        if let names = try? files.list(path) {
            for name in names { try link("\(path)/\(name)", to: "\(target)/\(name)", &directories) }
            return
        }
        let directory = FileSystem.parent(of: target)
        if directories.insert(directory).inserted { try files.createDirectory(directory) }
        try files.link(path, to: target)
    }

    private func makeEntry(in root: String) throws(FileError) -> String {
        try files.createDirectory(root)
        let limit = try limit(of: root)
        guard size(of: root) <= limit else {
            throw FileError(
                .tooLarge,
                operation: "delete old entries to make space in the quarantine",
                path: root
            )
        }
        return try numbering.withLock { (_) throws(FileError) in
            let last = try files.list(root).compactMap { UInt32($0) }.max() ?? 0
            let digits = String(UInt64(last) + 1)
            let entry =
                "\(root)/\(String(repeating: "0", count: max(0, 4 - digits.count)))\(digits)"
            try files.createDirectory(entry)
            return entry
        }
    }

    private func limit(of root: String) throws(FileError) -> Int {
        try files.totalBytes(root) / Self.volumeShare
    }

    /// A lower bound: an operator may be deleting entries, and one that cannot be read must not
    /// prevent the move that lets a partition start.
    private func size(of path: String) -> Int {
        guard files.exists(path) else { return 0 }
        guard let names = try? files.list(path) else {
            return (try? files.open(path, .read).size()) ?? 0
        }
        return names.reduce(0) { $0 + size(of: "\(path)/\($1)") }
    }
}

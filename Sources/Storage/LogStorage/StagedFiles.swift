import Platform

/// A file system that writes each file next to its target, under a staged name.
///
/// Existing files can be read through it, but not changed, and ``exists(_:)`` ignores them. The
/// owner later renames the staged files.
package final class StagedFiles: FileSystem, @unchecked Sendable {
    // Unchecked: used on one thread.
    private let base: FileSystem
    private var staged: Set<String> = []

    package init(_ base: FileSystem) {
        self.base = base
        super.init()
    }

    package static func path(for target: String) -> String { target + ".repaired" }

    /// The target paths of the files that were written, sorted.
    package var targets: [String] { staged.sorted() }

    /// Removes the staged files, as far as that is possible.
    package func discard() {
        for target in targets { try? base.remove(Self.path(for: target)) }
        staged = []
    }

    package override func open(_ path: String, _ mode: Mode, direct: Bool) throws(FileError) -> File
    {
        if mode == .replace { staged.insert(path) }
        guard staged.contains(path) else {
            if mode == .read { return try base.open(path, .read, direct: direct) }
            throw FileError(.notFound, operation: "open the staged", path: path)
        }
        return try base.open(Self.path(for: path), mode, direct: direct)
    }

    package override func exists(_ path: String) -> Bool { staged.contains(path) }

    package override func rename(_ from: String, to: String) throws(FileError) {
        try base.rename(Self.path(for: from), to: Self.path(for: to))
        staged.remove(from)
        staged.insert(to)
    }

    package override func createDirectory(_ path: String) throws(FileError) {
        try base.createDirectory(path)
        // A killed attempt may have left the directory under a name that is not durable.
        try base.syncName(of: path)
    }

    package override func syncDirectory(_ path: String) throws(FileError) {
        try base.syncDirectory(path)
    }
}

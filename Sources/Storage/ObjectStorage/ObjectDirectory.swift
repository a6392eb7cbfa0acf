import Bytes
import Glibc
import Platform

/// The blocking file operations of ``DirectoryObjectStore``.
///
/// A key is a path below the root. An object is written and synced in `.staging`, and then renamed
/// into place, or linked if it must be absent, which is atomic between processes too. The root is
/// never created here, because a missing root means that its volume is missing.
struct ObjectDirectory: Sendable {
    /// A name that is unique among all writers, and dated, so that any writer can remove the files
    /// of a crash.
    struct StagingName {
        let milliseconds: WallTime
        let random: UInt64
    }

    private static let stagingLifetimeMilliseconds: Milliseconds = 3_600_000
    /// The limit on the path components of a key, which also ends a cycle of symbolic links.
    private static let maxDepth = 16

    let root: String
    let url: String
    let files: FileSystem

    func write(
        _ body: ByteSlice,
        to key: String,
        _ condition: PutCondition,
        staging name: StagingName
    ) throws(ObjectStoreError) {
        let path = try path(of: key)
        try checkRoot()
        let staging = DirectoryObjectStore.stagingPath(under: root)
        let staged = "\(staging)/\(name.milliseconds)-\(String(name.random, radix: 16))"
        // A later write removes a staged file that remains.
        defer { try? files.remove(staged) }
        let isPlaced: Bool
        do {
            try files.createDirectory(staging)
            removeFiles(in: staging, before: name.milliseconds - Self.stagingLifetimeMilliseconds)
            try writeFile(body, at: staged)
            isPlaced = try place(staged, at: path, condition)
            // Sync even if the object existed, because its writer may not have synced these names
            // yet.
            try syncDirectories(ancestors(of: path))
        } catch {
            throw failure(error, key)
        }
        guard isPlaced else { throw error(.alreadyExists, key, "the object exists already") }
    }

    func read(_ key: String, _ part: ObjectPart) throws(ObjectStoreError) -> ByteSlice {
        let path = try path(of: key)
        let size: Int
        do {
            let file = try files.open(path, .read)
            size = try file.size()
            let (range, fits) =
                switch part {
                case .whole(let limit): (0..<size, size <= limit)
                case .range(let range): (range, range.upperBound <= size)
                }
            if fits {
                let storage = ByteStorage(capacity: range.count)
                let buffer = UnsafeMutableRawBufferPointer(start: storage.start, count: range.count)
                if try file.read(into: buffer, at: range.lowerBound) == range.count {
                    return storage.slice(0..<range.count)
                }
            }
        } catch {
            guard Self.isAbsent(error) else { throw failure(error, key) }
            try checkRoot()
            throw self.error(.notFound, key, "no such object")
        }
        throw error(.damaged, key, "the object has \(size) bytes")
    }

    /// Depth first and by name; the token is the last key of the previous page.
    func list(prefix: String, after token: String?) throws(ObjectStoreError) -> ObjectPage {
        var entries: [ObjectPage.Entry] = []
        do {
            let after = token?.split(separator: "/") ?? []
            try visit([], names: files.list(root), prefix: prefix, after: after, into: &entries)
        } catch {
            try checkRoot()
            throw failure(error, prefix)
        }
        let isFull = entries.count == ObjectPage.maxKeys
        return ObjectPage(entries: entries, nextToken: isFull ? entries.last?.key : nil)
    }

    func delete(_ keys: [String]) throws(ObjectStoreError) -> [ObjectStoreError] {
        try checkRoot()
        var failures: [ObjectStoreError] = []
        var changed: Set<String> = []
        for key in keys {
            do {
                changed.formUnion(ancestors(of: try remove(key)))
            } catch {
                failures.append(error)
            }
        }
        // Children before their parents. The root's own entries stay: they may be symbolic links.
        let directories = changed.sorted(by: >)
        for directory in directories
        where ![directory, FileSystem.parent(of: directory)].contains(root) {
            // An empty directory that remains is no object.
            if (try? files.list(directory))?.isEmpty == true { try? files.remove(directory) }
        }
        do {
            try syncDirectories(directories)
        } catch {
            throw failure(error, "")
        }
        return failures
    }

    // MARK: Steps

    private func writeFile(_ body: ByteSlice, at path: String) throws(FileError) {
        let file = try files.open(path, .replace)
        try body.withUnsafeBytes { (bytes) throws(FileError) in try file.write(bytes, at: 0) }
        try file.sync()
    }

    /// Returns false if the condition does not hold.
    private func place(
        _ staged: String,
        at path: String,
        _ condition: PutCondition
    ) throws(FileError) -> Bool {
        do {
            try files.createDirectory(FileSystem.parent(of: path))
            switch condition {
            case .always, .unverified: try files.rename(staged, to: path)
            case .ifAbsent: try files.link(staged, to: path)
            }
            return true
        } catch {
            guard [.alreadyExists, .other(errno: EEXIST)].contains(error.reason) else {
                throw error
            }
            return false
        }
    }

    /// Returns the object's path.
    private func remove(_ key: String) throws(ObjectStoreError) -> String {
        let path = try path(of: key)
        do {
            try files.remove(path)
        } catch {
            guard Self.isAbsent(error) else { throw failure(error, key) }
        }
        return path
    }

    private func removeFiles(in staging: String, before milliseconds: WallTime) {
        for name in (try? files.list(staging)) ?? [] {
            guard let time = Int64(name.prefix { $0 != "-" }), WallTime(time) < milliseconds else {
                continue
            }
            try? files.remove(staging + "/" + name)
        }
    }

    /// A directory that a deletion has removed needs no sync; its parent gets one.
    private func syncDirectories(_ directories: [String]) throws(FileError) {
        for directory in directories {
            do {
                try files.syncDirectory(directory)
            } catch {
                guard Self.isAbsent(error), directory != root else { throw error }
            }
        }
    }

    private func visit(
        _ parts: [Substring],
        names: [String],
        prefix: String,
        after: [Substring],
        into entries: inout [ObjectPage.Entry]
    ) throws(FileError) {
        for name in names where !name.hasPrefix(".") && entries.count < ObjectPage.maxKeys {
            let child = parts + [name[...]]
            if child.lexicographicallyPrecedes(after.prefix(child.count)) || child == after {
                continue
            }
            let key = child.joined(separator: "/")
            guard key.hasPrefix(prefix) || prefix.hasPrefix(key + "/") else { continue }
            let path = root + "/" + key
            if let inner = try unlessAbsent({ () throws(FileError) in try files.list(path) }) {
                guard child.count < Self.maxDepth else { continue }
                try visit(child, names: inner, prefix: prefix, after: after, into: &entries)
            } else if key.hasPrefix(prefix),
                let size = try unlessAbsent({ () throws(FileError) in
                    try files.open(path, .read).size()
                })
            {
                entries.append(.init(key: key, size: size))
            }
        }
    }

    // MARK: Paths and errors

    private func path(of key: String) throws(ObjectStoreError) -> String {
        let parts = key.utf8.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
        guard parts.count <= Self.maxDepth, !key.utf8.contains(0),
            parts.allSatisfy({ !$0.isEmpty && $0.first != UInt8(ascii: ".") })
        else { throw error(.refused, key, "the key is not a path below the directory") }
        return root + "/" + key
    }

    /// From the path's directory up to the root.
    private func ancestors(of path: String) -> [String] {
        Array(sequence(first: path) { $0 == root ? nil : FileSystem.parent(of: $0) }.dropFirst())
    }

    private func checkRoot() throws(ObjectStoreError) {
        guard files.exists(root) else {
            throw error(.refused, "", "the directory does not exist; mount it, or correct the URL")
        }
    }

    private func unlessAbsent<T>(_ body: () throws(FileError) -> T) throws(FileError) -> T? {
        do {
            return try body()
        } catch {
            guard Self.isAbsent(error) else { throw error }
            return nil
        }
    }

    private static func isAbsent(_ error: FileError) -> Bool {
        [.notFound, .other(errno: ENOTDIR)].contains(error.reason)
    }

    private func failure(_ failure: FileError, _ key: String) -> ObjectStoreError {
        switch failure.reason {
        case .noSpace: error(.noSpace, key, "\(failure); free space on the directory's volume")
        case .other(errno: EACCES), .other(errno: EPERM), .other(errno: EROFS),
            .other(errno: ENOTDIR), .other(errno: ENOTSUP):
            error(.refused, key, "\(failure); the node needs a writable directory with hard links")
        // This includes a deletion that has just removed the empty directory of a write.
        default: error(.unavailable, key, "\(failure)")
        }
    }

    private func error(
        _ reason: ObjectStoreError.Reason,
        _ key: String,
        _ detail: String
    ) -> ObjectStoreError {
        ObjectStoreError(reason, at: url + "/" + key, detail)
    }
}

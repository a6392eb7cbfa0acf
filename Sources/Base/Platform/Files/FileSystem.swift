public import Bytes

/// The file system of a node; every call blocks, so none may be made on an ``EventLoop``.
///
/// A created, renamed or removed name survives a power cut only after ``syncDirectory(_:)``.
open class FileSystem: @unchecked Sendable {
    // Unchecked: stateless over the kernel, or synchronised by the simulator's single thread.
    public enum Mode: Sendable {
        case read
        /// Opens a file that must exist.
        case readWrite
        /// Creates the file if it does not exist, and otherwise keeps its content.
        case create
        /// Creates the file, or truncates it if it exists.
        case replace
    }

    public init() {}

    /// Opens a file, with `direct` I/O if the caller aligns all accesses.
    ///
    /// Direct I/O bypasses the page cache (`O_DIRECT`): offsets, lengths and addresses of reads and
    /// writes must be multiples of ``directAlignment``. It falls back to buffered I/O if the file
    /// system does not support it.
    open func open(_ path: String, _ mode: Mode, direct: Bool) throws(FileError) -> File {
        preconditionFailure("a file system without an implementation")
    }

    public final func open(_ path: String, _ mode: Mode) throws(FileError) -> File {
        try open(path, mode, direct: false)
    }

    public static let directAlignment = 4096

    /// Names in a directory, sorted; without `.` and `..`.
    open func list(_ directory: String) throws(FileError) -> [String] {
        preconditionFailure("a file system without an implementation")
    }

    open func exists(_ path: String) -> Bool {
        preconditionFailure("a file system without an implementation")
    }

    /// The size of a file, without opening it where possible; `nil` if it does not exist.
    open func size(of path: String) throws(FileError) -> Int? {
        exists(path) ? try open(path, .read).size() : nil
    }

    /// Creates a directory and its parents, unless they exist.
    open func createDirectory(_ path: String) throws(FileError) {
        preconditionFailure("a file system without an implementation")
    }

    /// Removes a file or an empty directory.
    open func remove(_ path: String) throws(FileError) {
        preconditionFailure("a file system without an implementation")
    }

    /// Replaces `to` if it exists.
    open func rename(_ from: String, to: String) throws(FileError) {
        preconditionFailure("a file system without an implementation")
    }

    /// Swaps two existing files of one volume atomically, which needs no free space.
    open func exchange(_ one: String, _ other: String) throws(FileError) {
        throw FileError(.notFound, operation: "exchange", path: one)
    }

    /// Creates the hard link `to`, which must not exist, for the file `from`.
    open func link(_ from: String, to: String) throws(FileError) {
        preconditionFailure("a file system without an implementation")
    }

    open func syncDirectory(_ path: String) throws(FileError) {
        preconditionFailure("a file system without an implementation")
    }

    /// Makes a directory's name durable, even if its parent cannot be opened.
    open func syncName(of path: String) throws(FileError) {
        try syncDirectory(Self.parent(of: path))
    }

    /// The volume that holds a directory; `nil` if it cannot be synced reliably as a whole.
    open func openVolume(of directory: String) -> (any Volume)? { nil }

    /// The bytes that any program has written on this machine, and that no disk has been given yet;
    /// `nil` if that is unknown.
    open func dirtyBytes() -> Int? { nil }

    /// Bytes that may still be written under `path`.
    open func availableBytes(_ path: String) throws(FileError) -> Int {
        preconditionFailure("a file system without an implementation")
    }

    /// The size of the volume that holds `path`.
    open func totalBytes(_ path: String) throws(FileError) -> Int {
        preconditionFailure("a file system without an implementation")
    }

    /// The part of that size that is neither used nor available, such as the blocks kept for root.
    package func withheldBytes(_ path: String) throws(FileError) -> Int { 0 }

    /// The space that a file or a directory itself takes; a symbolic link is not followed.
    package func footprint(of path: String) throws(FileError) -> FileFootprint {
        if (try? list(path)) != nil { return FileFootprint(kind: .directory, bytes: 0) }
        return FileFootprint(kind: .file, bytes: try open(path, .read).size())
    }

    /// Returns the absolute path of an existing file or directory.
    open func absolutePath(_ path: String) throws(FileError) -> String { path }

    /// Locks `path` exclusively for this process, until the returned lock is released.
    ///
    /// - Throws: A `FileError` with the reason `locked` (`EAGAIN`) if another process holds the
    ///   lock.
    open func lock(_ path: String) throws(FileError) -> AnyObject {
        preconditionFailure("a file system without an implementation")
    }
}

extension FileSystem {
    /// Replaces a small file so that a power cut leaves either the complete old or new content.
    public final func replaceAtomically(_ path: String, with bytes: ByteSlice) throws(FileError) {
        let temporary = path + ".tmp"
        let file = try open(temporary, .replace)
        try bytes.withUnsafeBytes { (buffer) throws(FileError) in try file.write(buffer, at: 0) }
        try file.sync()
        try rename(temporary, to: path)
        try syncDirectory(Self.parent(of: path))
    }

    /// The whole file, which may not be larger than `limit`.
    public final func readAll(_ path: String, limit: Int) throws(FileError) -> ByteSlice {
        let file = try open(path, .read)
        let size = try file.size()
        guard size <= limit else { throw FileError(.tooLarge, operation: "read", path: path) }
        let storage = ByteStorage(capacity: size)
        let count = try file.read(
            into: UnsafeMutableRawBufferPointer(start: storage.start, count: size),
            at: 0
        )
        return storage.slice(0..<count)
    }

    /// Removes a directory and its contents, if it exists.
    public final func removeTree(_ path: String) throws(FileError) {
        guard exists(path) else { return }
        if let names = try? list(path) {
            for name in names { try removeTree(path + "/" + name) }
        }
        try remove(path)
    }

    public static func parent(of path: String) -> String {
        guard let slash = path.lastIndex(of: "/") else { return "." }
        return slash == path.startIndex ? "/" : String(path[..<slash])
    }
}

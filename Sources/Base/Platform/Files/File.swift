public import Bytes

/// An open file; every call blocks, so none may be made on an ``EventLoop``.
///
/// The file is closed when its last reference is released.
open class File: @unchecked Sendable {
    // Unchecked: positional reads and writes are safe from any thread; the owner coordinates
    // writes.
    public let path: String

    public init(path: String) { self.path = path }

    /// The kernel's handle, for `sendfile`; `nil` when the file is simulated.
    open var descriptor: Int32? { nil }

    /// Reads until `buffer` is full or the file ends; returns how many bytes were read.
    open func read(
        into buffer: UnsafeMutableRawBufferPointer,
        at offset: Int
    ) throws(FileError) -> Int {
        preconditionFailure("a file without an implementation")
    }

    /// Writes all of `bytes` or throws; after a failure, the range's content is unknown.
    open func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) throws(FileError) {
        preconditionFailure("a file without an implementation")
    }

    /// Writes the pieces one after the other, like ``write(_:at:)``.
    open func write(gathering pieces: [ByteSlice], at offset: Int) throws(FileError) {
        var position = offset
        for piece in pieces {
            try piece.withUnsafeBytes { (bytes) throws(FileError) in try write(bytes, at: position)
            }
            position += piece.count
        }
    }

    /// Advises that appends will fill this range, so that its blocks are allocated in one piece.
    ///
    /// The size does not change, and ``truncate(to:)`` frees the blocks that stay unused.
    package func adviseAppends(_ range: Range<Int>) {}

    /// Hands these written bytes to the disk without waiting; only a sync makes them durable.
    package func startWriteBack(_ range: Range<Int>) {}

    /// Advises that these synced bytes need not stay in the page cache.
    open func dropCache(_ range: Range<Int>) {}

    /// Advises that this handle reads in order, so that the kernel reads further ahead.
    package func adviseSequentialReads() {}

    /// The file's current version; `nil` if it is unknown.
    open func version() -> FileVersion? { nil }

    /// Whether it is certain that the page cache has all of these bytes.
    open func isCached(_ range: Range<Int>) -> Bool { false }

    /// Returns the file's number of hard links, or `nil` if it is unknown.
    open func linkCount() -> Int? { nil }

    /// Whether it is certain that nothing else has the file open, in any process.
    open func isOnlyHandle() -> Bool { false }

    /// Names the boot, the disk and the file; `nil` if one of them is unknown.
    ///
    /// While it stays the same, any process reads the writes that were not synced, or gets an error
    /// from ``sync()``.
    open func cacheIdentity() -> String? { nil }

    /// Makes all earlier writes durable (`fdatasync`).
    ///
    /// After an error, any earlier write may be lost, so never retry it.
    open func sync() throws(FileError) {
        preconditionFailure("a file without an implementation")
    }

    open func size() throws(FileError) -> Int {
        preconditionFailure("a file without an implementation")
    }

    open func truncate(to size: Int) throws(FileError) {
        preconditionFailure("a file without an implementation")
    }

    /// Allocates `offset..<offset+length` without writing it; the range reads as zeros until
    /// written.
    open func allocate(_ length: Int, at offset: Int) throws(FileError) {
        preconditionFailure("a file without an implementation")
    }
}

import Bytes
import Platform

/// Reads a file's current content on disk, by path and bypassing the page cache, so that neither an
/// open descriptor nor a cached page hides damage.
///
/// Missing or unreadable bytes give a `nil` result, not an error.
struct UncachedFile {
    private static let block = FileSystem.directAlignment
    private static let readAheadBytes = 1 << 20

    /// `nil` when the file is missing or the device cannot open it.
    private let file: File?
    /// The number of bytes that are both expected and present.
    let size: Int
    private(set) var bytesRead = 0
    private var window = ByteSlice()
    private var windowStart = 0
    /// No read-ahead below this position: it would hit the same bad sector for every batch.
    private var exactReadsUntil = 0

    init(_ path: String, expectedSize: Int, _ files: FileSystem) throws(FileError) {
        do {
            let opened = try files.open(path, .read, direct: true)
            let size = try opened.size()
            (file, self.size) = (opened, min(size, expectedSize))
        } catch {
            guard error.reason == .notFound || error.reason == .inputOutput else { throw error }
            (file, size) = (nil, 0)
        }
    }

    var exists: Bool { file != nil }

    /// `nil` unless all of the bytes can be read.
    mutating func bytes(at position: Int, count: Int) throws(FileError) -> ByteSlice? {
        let end = position + count
        guard end <= size else { return nil }
        guard count > 0 else { return ByteSlice() }
        if position < windowStart || end > windowStart + window.count {
            let ahead = min(size, position + Self.readAheadBytes)
            if ahead <= end || position < exactReadsUntil {
                guard try load(position..<end) else { return nil }
            } else if try !load(position..<ahead) {
                exactReadsUntil = ahead
                guard try load(position..<end) else { return nil }
            }
        }
        return window[position - windowStart..<end - windowStart]
    }

    private mutating func load(_ range: Range<Int>) throws(FileError) -> Bool {
        guard let file else { return false }
        let start = range.lowerBound / Self.block * Self.block
        let length = (range.upperBound - start + Self.block - 1) / Self.block * Self.block
        let storage = ByteStorage(capacity: length, alignment: Self.block)
        bytesRead += length
        let count: Int
        do {
            count = try file.read(
                into: UnsafeMutableRawBufferPointer(start: storage.start, count: length),
                at: start
            )
        } catch {
            guard error.reason == .inputOutput else { throw error }
            return false
        }
        (window, windowStart) = (storage.slice(0..<count), start)
        return start + count >= range.upperBound
    }
}

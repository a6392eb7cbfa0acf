import Bytes
import Platform

/// A file next to the newest segment that records how much of its reused log file is certainly new;
/// blocks.
///
/// Only a repair without a checkpoint reads it. A torn write can leave a new base offset, which no
/// CRC covers, in front of an old batch. The write-ahead log has or references all batches beyond
/// this size.
///
/// Layout: the size as an i64, most significant byte first, and then its complement.
enum ReusedSize {
    static let suffix = ".reused.tmp"
    private static let byteCount = 16

    static func write(_ size: Int, of segment: SegmentFiles) throws(FileError) {
        var writer = ByteWriter(capacity: byteCount)
        writer.write(Int64(size))
        writer.write(~Int64(size))
        let file = try segment.directory.files.open(segment.reusedSizePath, .create)
        try file.write(writer.finishContiguous(), at: 0)
        try file.sync()
    }

    /// `nil` if the file is missing or damaged.
    static func read(of segment: SegmentFiles) -> Int? {
        let files = segment.directory.files
        guard let bytes = try? files.readAll(segment.reusedSizePath, limit: byteCount),
            bytes.count == byteCount
        else { return nil }
        let size = bytes.loadBigEndian(at: 0, as: Int64.self)
        return size >= 0 && ~size == bytes.loadBigEndian(at: 8, as: Int64.self) ? Int(size) : nil
    }

    /// Call it after a checkpoint is durable, and before the write-ahead log releases the entries
    /// that it covers.
    static func update(_ segments: [Segment]) throws(FileError) {
        for sealed in segments.dropLast() where sealed.files.hasReusedSize {
            // A file that remains is a leftover, which the next startup removes.
            try? sealed.files.directory.files.remove(sealed.files.reusedSizePath)
            sealed.files.hasReusedSize = false
        }
        guard let newest = segments.last, newest.files.hasReusedSize else { return }
        try write(newest.size, of: newest.files)
    }
}

import Bytes

/// The positions of a log's parts in the content of a snapshot.
///
/// Layout, integers most significant byte first:
///
///     magic u32 "CHSN" | version u16 (1 or 2) | checkpoint: u32 count, bytes
///     version 2 only: the offset index of each segment that the checkpoint names, in its order
///     the batches of each segment
///
/// A receiver that has a prefix of the log looks up that prefix's end offset in the sender's index,
/// and skips to there. In version 1, which release 0.1.0 reads, it skips only whole segments.
struct SnapshotLayout {
    static let prefixBytes = 10
    private static let magic: UInt32 = 0x4348_534e

    /// The byte ranges per segment.
    private(set) var indexes: [Range<UInt64>] = []
    private(set) var batches: [Range<UInt64>] = []
    let byteCount: UInt64

    init(_ segments: [Segment], headerBytes: Int, format: LogFormat) {
        var end = UInt64(headerBytes)
        func next(_ count: Int) -> Range<UInt64> {
            defer { end += UInt64(count) }
            return end..<end + UInt64(count)
        }
        indexes = segments.map {
            next(format == .initial ? 0 : $0.indexEntries * SegmentIndex.entryBytes)
        }
        batches = segments.map { next($0.size) }
        byteCount = end
    }

    static func header(_ checkpoint: Checkpoint, format: LogFormat) -> ByteSlice {
        let encoded = checkpoint.encoded(format, isSelfContained: true)
        var out = ByteWriter(capacity: prefixBytes + encoded.count)
        out.write(magic)
        out.write(UInt16(format == .initial ? 1 : 2))
        out.write(UInt32(encoded.count))
        encoded.withUnsafeBytes { out.write(contentsOf: $0) }
        return out.finishContiguous()
    }

    /// Decodes the first ``prefixBytes``; `nil` if they do not begin a snapshot.
    static func decode(prefix: ByteSlice) -> (format: LogFormat, headerBytes: Int)? {
        let version: UInt16 = prefix.loadBigEndian(at: 4)
        let count = Int(prefix.loadBigEndian(at: 6, as: UInt32.self))
        guard prefix.loadBigEndian(at: 0, as: UInt32.self) == magic, (1...2).contains(version),
            count <= Checkpoint.maxBytes
        else { return nil }
        return (version == 1 ? .initial : .level2, prefixBytes + count)
    }
}

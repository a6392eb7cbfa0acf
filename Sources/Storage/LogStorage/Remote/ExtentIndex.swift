import Bytes
import KafkaProtocol
import Platform

/// The blocks of a ``RemoteExtent``: runs of whole batches that are read and checked as one.
///
/// The replicated extent has the index's checksum, and the index has each block's. So every byte is
/// checked, also those that a batch's own CRC leaves out.
///
///     magic u32 "EXT1", base offset i64, per block: next offset i64, largest timestamp i64,
///     bytes u32, CRC-32C u32
package struct ExtentIndex: Sendable, Equatable {
    package struct Block: Sendable, Equatable {
        package let offsets: Range<Offset>
        package let maxTimestamp: Int64
        /// The block's byte range in the object.
        package let range: Range<Int>
        package let checksum: UInt32

        package func isIntact(_ bytes: ByteSlice) -> Bool {
            bytes.count == range.count && bytes.withUnsafeBytes { CRC32C.checksum($0) } == checksum
        }
    }

    static let magic: UInt32 = 0x4558_5431

    static func byteCount(blocks: Int) -> Int { 12 + 24 * blocks }

    /// The blocks, each beginning where the previous one ends.
    package let blocks: [Block]

    /// `nil` unless the bytes are the index that `content` refers to.
    package init?(_ bytes: ByteSlice, of content: RemoteExtent.Content) {
        guard bytes.withUnsafeBytes({ CRC32C.checksum($0) }) == content.indexChecksum,
            let blocks = try? Self.blocks(in: bytes, from: content.indexRange.upperBound),
            blocks.last?.range.upperBound == content.indexRange.upperBound + content.batchBytes
        else { return nil }
        self.blocks = blocks
    }

    /// The blocks from the one that holds `offset` on.
    package func blocks(from offset: Offset) -> ArraySlice<Block> {
        blocks[blocks.firstPosition { $0.offsets.upperBound > offset }...]
    }

    private static func blocks(
        in bytes: ByteSlice,
        from start: Int
    ) throws(MalformedBytes)
        -> [Block]
    {
        var reader = ByteReader(bytes)
        guard try reader.readUInt32() == magic else { throw .unsupportedVersion(0) }
        var (base, position) = (Offset(try reader.read()), start)
        var blocks: [Block] = []
        while reader.remaining > 0 {
            let next = Offset(try reader.read())
            let maxTimestamp = try reader.readInt64()
            let end = position + Int(try reader.readUInt32())
            guard base >= .zero, next > base, end > position else {
                throw .invalidLength(next.rawValue)
            }
            blocks.append(
                Block(
                    offsets: base..<next,
                    maxTimestamp: maxTimestamp,
                    range: position..<end,
                    checksum: try reader.read()
                )
            )
            (base, position) = (next, end)
        }
        return blocks
    }
}

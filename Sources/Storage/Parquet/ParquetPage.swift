import Bytes
import CCodecs

/// The numbers of the format's enum `Encoding`.
enum Encoding {
    static let plain = 0, runLength = 3
}

/// A data page of version 1.
///
/// Uncompressed, it has the repetition levels, the definition levels and the PLAIN values. Each kind
/// of level begins with its length in four bytes, and is left out if its maximum is 0.
package struct ParquetPage: Sendable {
    /// The number of values and nulls.
    package let entries: Int
    package let uncompressedBytes: Int
    /// One zstd frame.
    package let compressed: ByteSlice

    private var checksum: Int {
        compressed.withUnsafeBytes {
            let crc = crc32_z(0, $0.baseAddress?.assumingMemoryBound(to: Bytef.self), $0.count)
            return Int(Int32(truncatingIfNeeded: crc))
        }
    }

    /// The header and the compressed bytes.
    var encoded: ByteSlice {
        var header = ThriftWriter()
        header.structure {
            $0.field(1, int32: 0)
            $0.field(2, int32: uncompressedBytes)
            $0.field(3, int32: compressed.count)
            $0.field(4, int32: checksum)
            $0.field(5) {
                $0.field(1, int32: entries)
                $0.field(2, int32: Encoding.plain)
                $0.field(3, int32: Encoding.runLength)
                $0.field(4, int32: Encoding.runLength)
            }
        }
        var writer = ByteWriter(capacity: header.bytes.count + compressed.count)
        header.bytes.withUnsafeBytes { writer.write(contentsOf: $0) }
        compressed.withUnsafeBytes { writer.write(contentsOf: $0) }
        return writer.finishContiguous()
    }

    /// Reads the next page of a column chunk, and verifies its checksum.
    static func read(from reader: inout ByteReader) throws(MalformedParquet) -> ParquetPage {
        let header = try ThriftValue(from: &reader)
        let size = try header.count(3, of: "page size")
        guard header[1]?.integer == 0, let data = header[5], data[2]?.integer == Encoding.plain
        else { throw MalformedParquet("a page is not a PLAIN data page of version 1") }
        guard let compressed = try? reader.readSlice(size) else {
            throw MalformedParquet("a page is truncated")
        }
        let page = ParquetPage(
            entries: try data.count(1, of: "number of values"),
            uncompressedBytes: try header.count(2, of: "page size"),
            compressed: compressed
        )
        guard header[4]?.integer == page.checksum else {
            throw MalformedParquet("a page does not match its checksum")
        }
        return page
    }
}

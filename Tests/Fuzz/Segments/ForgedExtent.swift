import Bytes
import FuzzDriver
import KafkaProtocol
import Platform

@testable import LogStorage

/// Any index and blocks with right checksums: they are refused, or their batches cover their offsets.
enum ForgedExtent {
    /// An index has 12 bytes and 24 per block, of which the last 8 are its length and checksum.
    private static let headerBytes = ExtentIndex.byteCount(blocks: 0)
    private static let entryBytes = ExtentIndex.byteCount(blocks: 1) - headerBytes

    static func check(_ input: inout FuzzInput) {
        let indexBytes = input.below(1_024)
        let object = input.rest().copied()
        guard indexBytes <= object.count else { return }
        correctChecksums(in: object, indexBytes: indexBytes)
        let content = RemoteExtent.Content(
            object: ObjectName(incarnation: 1, writer: 1, sequence: 1),
            position: 0,
            indexBytes: indexBytes,
            indexChecksum: ObjectBody(object.prefix(indexBytes)).checksum,
            batchBytes: object.count - indexBytes
        )
        guard let index = ExtentIndex(object.prefix(indexBytes), of: content) else { return }
        let decoder = RecordDecoder(limit: 1 << 20)
        for entry in index.blocks {
            let offsets = entry.offsets
            require(index.blocks(from: offsets.lowerBound).first == entry, "\(entry) is not found")
            guard let block = RemoteBlock(object[entry.range], as: entry) else { continue }
            var (next, count) = (offsets.lowerBound, 0)
            for batch in block.batches(in: offsets) {
                require(batch.baseOffset == next, "a batch at \(batch.baseOffset) after \(next)")
                (next, count) = (batch.nextOffset, count + batch.bytes.count)
            }
            require(next == offsets.upperBound && count == entry.range.count, "\(entry) is cut")
            let found = [
                block.firstRecord(atOrAfter: 0, in: offsets, decoder: decoder),
                block.newestRecord(in: offsets, decoder: decoder),
            ]
            for record in found.compactMap(\.self) {
                require(offsets.contains(record.offset), "\(record) is outside of \(entry)")
            }
        }
    }

    private static func correctChecksums(in object: ByteSlice, indexBytes: Int) {
        var position = indexBytes
        for end in stride(from: headerBytes + entryBytes, through: indexBytes, by: entryBytes) {
            let count = Int(object.loadBigEndian(at: end - 8, as: UInt32.self))
            let block = object.dropFirst(position).prefix(count)
            object.patchBigEndian(ObjectBody(block).checksum, at: end - 4)
            position += count
        }
    }
}

import Bytes
import KafkaProtocol
import Platform

/// Lays out an object of one or more extents; it copies each batch once, so it runs on a worker.
package struct ObjectBuilder: Sendable {
    package let name: ObjectName
    private let blockBytes: Int
    private var pieces = ByteRope()

    /// A block ends once its batches reach `blockBytes`.
    package init(name: ObjectName, blockBytes: Int) {
        self.name = name
        self.blockBytes = blockBytes
    }

    package var byteCount: Int { pieces.count }

    /// Adds an extent of checked, contiguous batches; there must be at least one.
    package mutating func add(_ batches: [RecordBatch], uploaded: ClusterTime) -> RemoteExtent {
        guard let first = batches.first, let last = batches.last else {
            preconditionFailure("an extent without batches")
        }
        var index = ByteWriter(capacity: ExtentIndex.byteCount(blocks: 1))
        index.write(ExtentIndex.magic)
        index.write(first.baseOffset.rawValue)
        var content = ByteRope()
        var block = (start: 0, maxTimestamp: RecordBatch.noTimestamp, checksum: UInt32(0))
        var (next, maxTimestamp) = (first.baseOffset, RecordBatch.noTimestamp)
        for batch in batches {
            precondition(batch.baseOffset == next, "batch \(batch.baseOffset) after \(next)")
            next = batch.nextOffset
            content.append(batch.bytes)
            maxTimestamp = max(maxTimestamp, batch.maxTimestamp)
            block.maxTimestamp = max(block.maxTimestamp, batch.maxTimestamp)
            block.checksum = batch.bytes.withUnsafeBytes { [block] in
                CRC32C.checksum($0, continuing: block.checksum)
            }
            guard content.count - block.start >= blockBytes || next == last.nextOffset else {
                continue
            }
            index.write(next.rawValue)
            index.write(block.maxTimestamp)
            index.write(UInt32(content.count - block.start))
            index.write(block.checksum)
            block = (content.count, RecordBatch.noTimestamp, 0)
        }
        let indexBytes = index.finishContiguous()
        let position = pieces.count
        pieces.append(indexBytes)
        pieces.append(content)
        return RemoteExtent(
            offsets: first.baseOffset..<next,
            maxTimestamp: maxTimestamp,
            uploaded: uploaded,
            content: RemoteExtent.Content(
                object: name,
                position: position,
                indexBytes: indexBytes.count,
                indexChecksum: indexBytes.withUnsafeBytes { CRC32C.checksum($0) },
                batchBytes: content.count
            )
        )
    }

    package func finish() -> ObjectBody {
        guard let bytes = pieces.joined() else { preconditionFailure("a batch in a file") }
        return ObjectBody(bytes)
    }
}

/// The bytes of an object with their checksum, which is computed before they are sent.
package struct ObjectBody: Sendable {
    package let bytes: ByteSlice
    package let checksum: UInt32

    package init(_ bytes: ByteSlice) {
        self.bytes = bytes
        checksum = bytes.withUnsafeBytes { CRC32C.checksum($0) }
    }
}

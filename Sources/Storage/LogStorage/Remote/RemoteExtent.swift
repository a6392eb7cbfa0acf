import Bytes
import KafkaProtocol
import Platform

/// A range of a partition's offsets, and where in the bucket its batches are.
///
///     base offset i64, next offset i64, largest timestamp i64, uploaded i64, cleaned through i64,
///     has content u8,
///     content: ``ObjectName``, position u32, index bytes u32, index CRC-32C u32, batch bytes u32
package struct RemoteExtent: Sendable, Equatable {
    /// An ``ExtentIndex`` followed by its batches; an object may hold those of many partitions.
    package struct Content: Sendable, Hashable {
        package let object: ObjectName
        package let position: Int
        package let indexBytes: Int
        package let indexChecksum: UInt32
        package let batchBytes: Int

        /// Where the index lies in the object.
        package var indexRange: Range<Int> { position..<position + indexBytes }
    }

    /// The extent's offsets; the content may also hold batches outside them, which are ignored.
    package var offsets: Range<Offset>
    /// An upper bound on the records' timestamps.
    package let maxTimestamp: Int64
    /// The upload time, on the leader's clock; no record was written
    /// later.
    package let uploaded: ClusterTime
    /// The offset below which the source segments were compacted.
    package var cleanedThrough = Offset.zero
    /// `nil` for offsets whose records were not in the bucket when the cluster was restored.
    package let content: Content?

    package var byteCount: Int { content?.batchBytes ?? 0 }

    package static func gap(_ offsets: Range<Offset>, at time: ClusterTime) -> RemoteExtent {
        RemoteExtent(
            offsets: offsets,
            maxTimestamp: RecordBatch.noTimestamp,
            uploaded: time,
            content: nil
        )
    }

    /// The part within `range`; `nil` if there is none.
    package func clamped(to range: Range<Offset>) -> RemoteExtent? {
        guard offsets.overlaps(range) else { return nil }
        var part = self
        part.offsets = offsets.clamped(to: range)
        return part
    }
}

extension Layout<[RemoteExtent]> {
    /// A log may have millions of extents, so they are coded directly.
    static let extents = Layout(minimumSize: 4) { extents, writer in
        extents.write(to: &writer)
    } read: { (reader) throws(MalformedBytes) in
        try [RemoteExtent](from: &reader)
    }
}

extension [RemoteExtent] {
    package func write(to out: inout ByteWriter) {
        out.write(UInt32(count))
        for extent in self {
            out.write(extent.offsets.lowerBound.rawValue)
            out.write(extent.offsets.upperBound.rawValue)
            out.write(extent.maxTimestamp)
            out.write(extent.uploaded.rawValue)
            out.write(extent.cleanedThrough.rawValue)
            out.write(UInt8(extent.content == nil ? 0 : 1))
            guard let content = extent.content else { continue }
            content.object.write(to: &out)
            out.write(UInt32(content.position))
            out.write(UInt32(content.indexBytes))
            out.write(content.indexChecksum)
            out.write(UInt32(content.batchBytes))
        }
    }

    /// - Throws: If an extent is empty, or does not begin where the previous one ends.
    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        self = []
        for _ in 0..<(try reader.readUInt32()) {
            let (base, next) = (Offset(try reader.read()), Offset(try reader.read()))
            let (maxTimestamp, uploaded) = (try reader.readInt64(), try reader.readInt64())
            guard base >= .zero, next > base, next.rawValue < 1 << 62, uploaded.magnitude < 1 << 62,
                base == last?.offsets.upperBound ?? base
            else { throw .invalidLength(base.rawValue) }
            let cleanedThrough = Offset(try reader.read())
            var content: RemoteExtent.Content?
            if try reader.read(UInt8.self) != 0 {
                content = RemoteExtent.Content(
                    object: try ObjectName(from: &reader),
                    position: Int(try reader.readUInt32()),
                    indexBytes: Int(try reader.readUInt32()),
                    indexChecksum: try reader.read(),
                    batchBytes: Int(try reader.readUInt32())
                )
                guard content?.indexBytes != 0 else { throw .invalidLength(0) }
            }
            append(
                RemoteExtent(
                    offsets: base..<next,
                    maxTimestamp: maxTimestamp,
                    uploaded: ClusterTime(uploaded),
                    cleanedThrough: cleanedThrough,
                    content: content
                )
            )
        }
    }
}

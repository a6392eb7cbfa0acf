import Bytes
import KafkaProtocol
import Platform

/// Batches that replace the bucket's extents for some offsets.
package struct ExtentReplacement: Sendable {
    /// The parts of the extents that it replaces; at least one.
    package let replaced: [RemoteExtent]
    private let batches: [RecordBatch]
    private let cleanedThrough: Offset

    /// `nil` unless the batches, which must be contiguous, hold the first offset of `extents`.
    ///
    /// It copies the batches, since they may be small parts of large buffers, so create it on a
    /// worker.
    package init?(of extents: [RemoteExtent], by batches: [RecordBatch], cleanedThrough: Offset) {
        guard let first = batches.first, let last = batches.last,
            let start = extents.first?.offsets.lowerBound,
            first.baseOffset <= start, start < first.nextOffset
        else { return nil }
        replaced = extents.compactMap { $0.clamped(to: start..<last.nextOffset) }
        self.batches = batches.map { RecordBatch(committed: $0.bytes.copied()) }
        self.cleanedThrough = cleanedThrough
    }

    package var offsets: Range<Offset> {
        replaced[0].offsets.lowerBound..<replaced[replaced.count - 1].offsets.upperBound
    }

    package var byteCount: Int { batches.reduce(0) { $0 + $1.bytes.count } }

    /// Whether the log still has the same extents for those of its offsets that are not deleted.
    package func isCurrent(in log: PartitionLog) -> Bool {
        let live = offsets.clamped(to: log.logStartOffset..<Offset(.max))
        let current = log.remote.extents(from: live.lowerBound).prefix(replaced.count + 1)
        return !live.isEmpty
            && current.compactMap { $0.clamped(to: live) }
                == replaced.compactMap { $0.clamped(to: live) }
    }

    /// Adds the new extent, with the upload time of those it replaces, since retention dates
    /// records by it.
    package func add(to builder: inout ObjectBuilder) -> RemoteExtent {
        var extent = builder.add(batches, uploaded: replaced.reduce(.min) { max($0, $1.uploaded) })
        extent.offsets = offsets
        extent.cleanedThrough = cleanedThrough
        return extent
    }
}

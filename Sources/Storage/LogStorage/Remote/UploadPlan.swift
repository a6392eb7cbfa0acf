import KafkaProtocol
import Platform

/// Where the next upload of a log begins.
package struct UploadPlan: Sendable, Equatable {
    private static let longList = 1024

    /// The first offset that is neither in the bucket nor deleted.
    package let firstNew: Offset
    /// The first offset to upload; below `firstNew` if small extents are uploaded again, merged
    /// with the new batches.
    package private(set) var start: Offset
    package private(set) var estimatedBytes: Int
    package private(set) var absorbedExtents = 0

    package init(_ log: PartitionLog, from offset: Offset) {
        (firstNew, start) = (offset, offset)
        estimatedBytes = log.estimatedBytes(from: offset)
    }

    /// The size up to which extents are merged, if an object has `objectBytes` left.
    ///
    /// One block per interval would reach the limit on extents within months. So for a long list it
    /// pays to upload more bytes twice.
    package static func absorbedBytes(extents: Int, blockBytes: Int, objectBytes: Int) -> Int {
        extents < longList ? min(blockBytes, objectBytes) : objectBytes
    }

    /// Merges the newest extents like the carry of a binary counter, so that a slow partition has a
    /// logarithmic number of them per `maxBytes`.
    ///
    /// Retention deletes whole extents, so no merge creates one that spans more than `segment.ms`.
    package mutating func absorbExtents(of log: PartitionLog, maxBytes: Int, now: ClusterTime) {
        guard log.damage.isEmpty else { return }
        // Below `upTo` the local batches may be cleaned, and differ from the uploaded ones.
        let floor = max(log.localStartOffset, CompactionState(log.sections).upTo)
        for extent in log.remote.extents.reversed() {
            guard extent.offsets.upperBound == start, extent.offsets.lowerBound >= floor,
                extent.content != nil, extent.byteCount < 2 * estimatedBytes,
                estimatedBytes + extent.byteCount <= maxBytes,
                now - extent.uploaded <= log.configuration.extentMilliseconds / 2
            else { return }
            start = extent.offsets.lowerBound
            estimatedBytes += extent.byteCount
            absorbedExtents += 1
        }
    }
}

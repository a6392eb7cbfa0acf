import KafkaProtocol
import Platform

extension PartitionLog {
    /// The log start that the end of tiering gives: the first extent that these local limits keep.
    ///
    /// It depends only on the replicated remote log, and not on this replica's segments. The limits
    /// count back from the last upload, so the result stays the same however long the end takes, and
    /// whichever replica leads. An extent that they keep in part stays whole. -1 means no limit.
    ///
    /// - Returns: `nil` if the log is not tiered.
    package func startAfterTiering(bytes: Int64, milliseconds: Milliseconds) -> Offset? {
        // A restore appends a gap for the records after the last upload, with the time of its point.
        guard let start = remote.start,
            let position = remote.extents.lastIndex(where: { $0.content != nil })
        else { return remote.start }
        let last = remote.extents[position]
        var limits = configuration
        limits.retentionMilliseconds = milliseconds
        var left = remote.byteCount
        for extent in remote.extents[..<position] {
            left -= extent.byteCount
            let isTooOld = Retention.isTooOld(
                extent.maxTimestamp,
                lastWritten: extent.uploaded,
                limits,
                now: last.uploaded
            )
            guard isTooOld || bytes >= 0 && left >= bytes else {
                return max(start, extent.offsets.lowerBound)
            }
        }
        return max(start, last.offsets.lowerBound)
    }
}

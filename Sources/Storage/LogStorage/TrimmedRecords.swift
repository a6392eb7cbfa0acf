import Bytes
import KafkaProtocol
import Platform

/// Marks a replica that lacks records which the cluster may still keep.
///
/// A snapshot passes the mark on, since its receiver lacks them too. Layout: cluster start i64,
/// time i64.
package struct TrimmedRecords: Sendable, Equatable {
    /// The cluster's log starts here or later.
    package let clusterStart: Offset
    /// When the replica was last trimmed; no trimmed record is newer.
    package let time: ClusterTime

    fileprivate func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 16)
        writer.write(clusterStart.rawValue)
        writer.write(time.rawValue)
        return writer.finishContiguous()
    }

    /// Decodes the mark; unreadable fields get the most cautious values.
    fileprivate static func decoded(_ bytes: ByteSlice) -> Self {
        var reader = ByteReader(bytes)
        let (start, time) = (try? reader.readInt64(), try? reader.readInt64())
        return Self(clusterStart: Offset(max(0, start ?? 0)), time: ClusterTime(time ?? .max))
    }
}

extension PartitionLog {
    package var trimmed: TrimmedRecords? { sections[.trimmed].map(TrimmedRecords.decoded) }

    /// Marks the log before its start moves by one node's own limits; one checkpoint saves both.
    package func markTrimmed(now: ClusterTime) {
        let mark = TrimmedRecords(
            clusterStart: trimmed?.clusterStart ?? logStartOffset,
            time: max(now, trimmed?.time ?? now)
        )
        sections[.trimmed] = mark.encoded()
    }

    /// Clears the mark, once the log has all records that the cluster has.
    package func unmarkTrimmed() { sections[.trimmed] = nil }

    /// The log start that a fetch reports; a link deletes up to it, so it never reflects one
    /// replica's own trimming.
    package func reportedStartOffset(includesHidden: Bool) -> Offset {
        let start = min(logStartOffset, trimmed?.clusterStart ?? logStartOffset)
        return includesHidden ? start : max(start, min(hidden.end, logEndOffset))
    }
}

import Bytes
import ClusterMetadata
import KafkaProtocol
import Platform

/// A control record that a fetch response has in place of its last offset's missing record.
///
/// Only a record advances librdkafka's position; a batch's header does not. The marker commits for
/// no producer, and is never stored (docs/decisions/0031-gaps-are-explicit-in-segments.md).
enum GapMarker {
    /// Older clients, such as kafka-go's reader, pass control records on to the application.
    private static let firstVersion: Int16 = 11

    /// A link copies the stored batches.
    static func isSent(toClient id: String, version: Int16) -> Bool {
        version >= firstVersion && !ClusterLink.isClientID(id)
    }

    /// The records of a read of `offsets`, changed so that the last offset has a record.
    ///
    /// Their last batch, of `tailBytes`, is a gap or thinned. It may have to be decompressed.
    static func ending(_ records: ByteSlice, tailBytes: Int, of offsets: Range<Offset>) -> ByteRope
    {
        let tail = RecordBatch(committed: records.dropFirst(records.count - tailBytes))
        let last = min(tail.nextOffset, offsets.upperBound) - 1
        var result = ByteRope(records.prefix(records.count - tailBytes))
        if !tail.isGap {
            guard let kept = lastRecord(of: tail), kept < last else { return ByteRope(records) }
            // A batch with nothing to deliver makes sarama skip an offset.
            if kept >= offsets.lowerBound { result.append(tail.ending(at: kept).bytes) }
        }
        let nobody = ProducerIdentity(id: -1, epoch: -1)
        let marker = TransactionMarker(producer: nobody, outcome: .commit, coordinatorEpoch: -1)
            .batch(timestamp: RecordBatch.noTimestamp)
        marker.assign(baseOffset: last, leaderEpoch: tail.partitionLeaderEpoch)
        result.append(marker.bytes)
        return result
    }

    /// `nil` if the records are unreadable.
    private static func lastRecord(of batch: RecordBatch) -> Offset? {
        var left = batch.recordCount
        return (try? BatchRecords(batch, decoder: RecordDecoder()))?.firstOffset { _ in
            left -= 1
            return left == 0
        }
    }
}

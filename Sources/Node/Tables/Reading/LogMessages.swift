import Bytes
import KafkaMessages
import KafkaProtocol

/// Where a table reads in a partition.
struct LogCursor: Sendable, BinaryCodable {
    let groupID: UInt64
    let offset: Offset
    /// Of the record before `offset`; with it, the log reports where it diverges.
    let epoch: LeaderEpoch

    static let layout = Layout(Self.init, \.groupID, \.offset, \.epoch)
}

/// What a replica returns for a ``LogCursor``.
struct LogReading: Sendable, BinaryCodable {
    struct AbortedTransaction: Sendable, BinaryCodable {
        let producerID: Int64
        let firstOffset: Offset

        static let layout = Layout(Self.init, \.producerID, \.firstOffset)
    }

    let start: Offset
    /// The last stable offset.
    let end: Offset
    let compactedEnd: Offset
    /// Where the log stops continuing what the cursor has read; `nil` if it continues it.
    let divergence: Offset?
    let aborted: [AbortedTransaction]
    let batches: ByteSlice

    static let layout = Layout(
        Self.init,
        \.start,
        \.end,
        \.compactedEnd,
        \.divergence,
        \.aborted,
        \.batches
    )

    /// As a consumer would get it.
    var fetched: FetchResponse.PartitionData {
        var data = FetchResponse.PartitionData()
        data.records = ByteRope(batches)
        data.abortedTransactions = aborted.map {
            var transaction = FetchResponse.AbortedTransaction()
            (transaction.producerId, transaction.firstOffset) = (
                $0.producerID, $0.firstOffset.rawValue
            )
            return transaction
        }
        return data
    }
}

/// Asks a leader for its partitions' offsets, and for batches of about `maxBytes` in all.
struct LogRequest: Sendable, BinaryCodable {
    let cursors: [LogCursor]
    let maxBytes: Int32

    static let layout = Layout(Self.init, \.cursors, \.maxBytes)
}

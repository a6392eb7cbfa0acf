import Bytes
import Compression
import KafkaProtocol
import Platform

/// Batches as a source's log has them.
extension RecordBatch {
    /// When simulations begin.
    static let now: Int64 = 1_750_000_000_000

    static func records(
        _ count: Int = 1,
        at offset: Offset = 0,
        epoch: LeaderEpoch = 0,
        producer: Int64 = -1,
        kind: RecordBatchBuilder.Kind = .plain,
        codec: Codec = .none,
        timestamp: Int64 = now,
        valueBytes: Int = 0
    ) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: timestamp)
        if producer >= 0 {
            (builder.producerID, builder.producerEpoch, builder.baseSequence) = (producer, 0, 0)
        }
        builder.kind = kind
        let padding = String(repeating: ".", count: valueBytes)
        for index in 0..<Int64(count) {
            let number = offset + index
            builder.append(key: ByteSlice("k\(number)"), value: ByteSlice("v\(number)" + padding))
        }
        let batch =
            codec == .none ? builder.finish() : builder.finish(compressedBy: Compressor(codec))
        return batch.placed(at: offset, epoch: epoch)
    }

    static func singles(
        _ offsets: Range<Offset>,
        epoch: LeaderEpoch = 0,
        bytes: Int = 0
    ) -> [RecordBatch] {
        offsets.map { .records(at: $0, epoch: epoch, valueBytes: bytes) }
    }

    static func marker(
        _ outcome: TransactionMarker.Outcome,
        of producer: Int64,
        at offset: Offset
    ) -> RecordBatch {
        TransactionMarker(
            producer: ProducerIdentity(id: producer, epoch: 0),
            outcome: outcome,
            coordinatorEpoch: 3
        ).batch(timestamp: now).placed(at: offset)
    }

    func placed(at offset: Offset, epoch: LeaderEpoch = 0) -> RecordBatch {
        let copy = RecordBatch(committed: bytes.copied())
        copy.assign(baseOffset: offset, leaderEpoch: epoch)
        return copy
    }

    /// As compaction leaves it.
    func keeping(_ offsets: Set<Offset>) throws -> RecordBatch {
        try BatchRecords(self, decoder: RecordDecoder())
            .removing { !offsets.contains($0.offset) }
    }

    func flipping(byte: Int) -> RecordBatch {
        var changed = bytes.array
        changed[byte] ^= 1
        return RecordBatch(committed: ByteSlice(changed))
    }

    var offsets: Range<Offset> { baseOffset..<nextOffset }
}

extension [RecordBatch] {
    var bytes: ByteSlice { ByteSlice(flatMap(\.bytes.array)) }

    /// What a mirror must keep: all but the leader epochs and the gap batches.
    var content: [[UInt8]] {
        filter { !$0.isGap || $0.hasProducer }.map {
            $0.placed(at: $0.offsets.lowerBound).bytes.array
        }
    }
}

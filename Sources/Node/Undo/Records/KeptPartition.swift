import Bytes
import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogStorage
import Mirroring

/// What a partition's leader has of its records.
///
///     first offset, end offset, bytes, hidden bytes (i64 each), has dropped early u8,
///     has open transactions u8, is tiered u8, link uuid,
///     hidden: u16 count, each act, first offset, end offset (i64 each)
package struct KeptPartition: Sendable, Equatable {
    /// The records that one act has hidden, whether the log still has them or not.
    package struct Hidden: Sendable, Equatable {
        package var act: Int64
        package var offsets: Range<Int64>
    }

    /// The records that the log has, hidden or not.
    package var offsets: Range<Int64>
    package var bytes: Int64
    /// Oldest first; they do not overlap.
    package var hidden: [Hidden] = []
    /// The part of ``bytes`` below the start that clients see; an estimate.
    package var hiddenBytes: Int64 = 0
    /// Hidden records were dropped for a reason other than retention, such as a full disk.
    package var hasDroppedEarly = false
    package var hasOpenTransactions = false
    package var isTiered = false
    /// The link that has last written it, or zero.
    package var linkID = KafkaUUID.zero
}

extension KeptPartition {
    init(_ log: PartitionLog) {
        let (start, end) = (log.logStartOffset, log.logEndOffset)
        self.init(
            offsets: start.rawValue..<end.rawValue,
            bytes: Int64(log.estimatedBytes(of: start..<end))
        )
        // A shortened retention goes on hiding past later acts, whose undo brings none of that back.
        var first = Offset.zero
        for entry in log.hidden.entries {
            let own = entry.offsets.clamped(to: first..<Offset(.max))
            hidden.append(
                Hidden(act: entry.act, offsets: own.lowerBound.rawValue..<own.upperBound.rawValue)
            )
            first = own.upperBound
        }
        hiddenBytes = Int64(log.estimatedBytes(of: start..<log.visibleStartOffset))
        hasDroppedEarly = log.hidden.entries.contains {
            $0.offsets.lowerBound < log.hidden.droppedBefore
        }
        hasOpenTransactions = !log.producers.transactions.open.isEmpty
        isTiered = log.remote.isTiered
        linkID = log.mirror?.linkID ?? .zero
    }

    func write(to out: inout ByteWriter) {
        for number in [offsets.lowerBound, offsets.upperBound, bytes, hiddenBytes] {
            out.write(number)
        }
        out.write(flag: hasDroppedEarly)
        out.write(flag: hasOpenTransactions)
        out.write(flag: isTiered)
        out.write(linkID)
        out.write(UInt16(hidden.count))
        for entry in hidden {
            for number in [entry.act, entry.offsets.lowerBound, entry.offsets.upperBound] {
                out.write(number)
            }
        }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init(offsets: try reader.readOffsets(), bytes: try reader.readAmount())
        hiddenBytes = try reader.readAmount()
        hasDroppedEarly = try reader.readFlag()
        hasOpenTransactions = try reader.readFlag()
        isTiered = try reader.readFlag()
        linkID = try reader.readUUID()
        for _ in 0..<(try reader.readUInt16()) {
            hidden.append(Hidden(act: try reader.read(), offsets: try reader.readOffsets()))
        }
    }
}

extension ByteReader {
    fileprivate mutating func readAmount() throws(MalformedBytes) -> Int64 {
        let amount = try readInt64()
        guard (0..<1 << 62).contains(amount) else { throw .invalidLength(amount) }
        return amount
    }

    fileprivate mutating func readOffsets() throws(MalformedBytes) -> Range<Int64> {
        let (first, end) = (try readAmount(), try readAmount())
        guard first <= end else { throw .invalidLength(end) }
        return first..<end
    }
}

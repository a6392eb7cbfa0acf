import Bytes
import KafkaProtocol
import Platform

/// The batches of one block of an extent, after they were checked against its index.
package struct RemoteBlock: Sendable {
    package let offsets: Range<Offset>
    package let bytes: ByteSlice

    /// `nil` unless the bytes have the block's checksum, and are batches that cover its offsets.
    package init?(_ bytes: ByteSlice, as block: ExtentIndex.Block) {
        offsets = block.offsets
        self.bytes = bytes
        #if CHRONIK_PLANT
        guard PlantedMistake.inForce == .remoteReadNotChecked || block.isIntact(bytes) else {
            return nil
        }
        #else
        guard block.isIntact(bytes) else { return nil }
        #endif
        var (rest, next) = (bytes, block.offsets.lowerBound)
        while !rest.isEmpty {
            guard let batch = try? RecordBatch.framed(rest), batch.baseOffset == next,
                batch.nextOffset > next
            else { return nil }
            (rest, next) = (rest.dropFirst(batch.bytes.count), batch.nextOffset)
        }
        guard next == block.offsets.upperBound else { return nil }
    }

    private init(offsets: Range<Offset>, bytes: ByteSlice) {
        self.offsets = offsets
        self.bytes = bytes
    }

    /// The same block, whose slices retain `owner`, which must keep the bytes alive.
    package func owned(by owner: AnyObject) -> RemoteBlock {
        let slice = ByteSlice(owner: owner, start: bytes.start, count: bytes.count)
        return RemoteBlock(offsets: offsets, bytes: slice)
    }

    package struct Batches: Sequence, IteratorProtocol {
        fileprivate var rest: ByteSlice
        fileprivate let range: Range<Offset>

        package mutating func next() -> RecordBatch? {
            while let batch = try? RecordBatch.framed(rest), batch.baseOffset < range.upperBound {
                rest = rest.dropFirst(batch.bytes.count)
                if batch.nextOffset > range.lowerBound { return batch }
            }
            return nil
        }
    }

    /// The batches that overlap a range, gap batches included.
    package func batches(in range: Range<Offset>) -> Batches {
        Batches(rest: range.isEmpty ? ByteSlice() : bytes, range: range)
    }

    /// The first record within `range` with at least that timestamp; it decompresses, so call it on
    /// a worker.
    package func firstRecord(
        atOrAfter timestamp: Int64,
        in range: Range<Offset>,
        decoder: RecordDecoder = RecordDecoder()
    ) -> TimeLookup.Found? {
        var found: TimeLookup.Found?
        for batch in batches(in: range) where batch.maxTimestamp >= timestamp && found == nil {
            batch.forEachTimestamp(from: range.lowerBound, decoder) { record in
                if found == nil, record.timestamp >= timestamp { found = record }
            }
        }
        return found
    }

    /// The first record within `range` with the largest timestamp; it decompresses, so call it on a
    /// worker.
    package func newestRecord(
        in range: Range<Offset>,
        decoder: RecordDecoder = RecordDecoder()
    ) -> TimeLookup.Found? {
        var found: TimeLookup.Found?
        for batch in batches(in: range) where batch.maxTimestamp > found?.timestamp ?? -1 {
            batch.forEachTimestamp(from: range.lowerBound, decoder) { record in
                if record.timestamp > found?.timestamp ?? -1 { found = record }
            }
        }
        return found
    }
}

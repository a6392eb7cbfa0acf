import Bytes
import KafkaProtocol
import LogStorage

/// The batches of a window's records, so that a delivery waits for no read.
///
/// It may be emptied at any time: a batch that is needed again is read again.
struct BatchCache {
    /// Ascending, without overlap.
    private var batches: [DataBatch] = []
    private(set) var byteCount = 0

    func index(of offset: Offset) -> Int? {
        let index = batches.firstPosition { $0.offsets.upperBound > offset }
        return index < batches.count && batches[index].offsets.lowerBound <= offset ? index : nil
    }

    func offsets(at index: Int) -> Range<Offset> { batches[index].offsets }

    /// Keeps the new batches regardless of the limit, and drops all earlier ones if it is exceeded.
    mutating func insert(_ new: [DataBatch], bufferBytes: Int, limit: Int) {
        guard let first = new.first, let last = new.last else { return }
        // A few batches must not keep the whole buffer of their read alive.
        let isSparse = 2 * new.reduce(0) { $0 + $1.batch.bytes.count } < bufferBytes
        let new = isSparse ? new.map { $0.copied() } : new
        let added = new.reduce(0) { $0 + $1.byteCount }
        if byteCount + added > limit { self = BatchCache() }
        let replaced = indices(of: first.offsets.lowerBound..<last.offsets.upperBound)
        byteCount += batches[replaced].reduce(added) { $0 - $1.byteCount }
        batches.replaceSubrange(replaced, with: new)
    }

    /// Drops the batches within `offsets` of which the window has no record left.
    mutating func removeSettled(in offsets: Range<Offset>, of window: RecordWindow) {
        let indices = indices(of: offsets)
        let kept = batches[indices].filter { window.hasRecord(in: $0.offsets) }
        guard kept.count < indices.count else { return }
        byteCount += kept.reduce(0) { $0 + $1.byteCount }
        byteCount -= batches[indices].reduce(0) { $0 + $1.byteCount }
        batches.replaceSubrange(indices, with: kept)
        precondition(
            byteCount >= 0 && batches.isEmpty == (byteCount == 0),
            "\(batches.count) batches are counted as \(byteCount) bytes"
        )
    }

    /// Returns the bytes to send for some records of a batch: the whole batch, unless it is cheap
    /// to send less.
    mutating func bytes(at index: Int, for offsets: [Range<Offset>]) -> ByteSlice {
        let batch = batches[index].batch
        let count = offsets.reduce(0) { $0 + $1.length }
        guard 2 * count <= batch.recordCount else { return batch.bytes }
        let first = offsets[0].lowerBound
        if batch.codec == 0, batches[index].index?.covered.contains(first) != true {
            let records = batch.bytes.dropFirst(RecordBatch.headerBytes)
            byteCount -= batches[index].byteCount
            batches[index].index = RecordIndex(batch, records: records, from: first, .init())
            byteCount += batches[index].byteCount
        }
        return batches[index].index?.thin(batch, to: offsets) ?? batch.bytes
    }

    private func indices(of offsets: Range<Offset>) -> Range<Int> {
        let first = batches.firstPosition { $0.offsets.upperBound > offsets.lowerBound }
        return
            first..<batches[first...].firstPosition { $0.offsets.lowerBound >= offsets.upperBound }
    }
}

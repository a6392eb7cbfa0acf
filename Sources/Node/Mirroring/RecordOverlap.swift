import Bytes
import KafkaProtocol
import Platform

/// Compares a mirror's batches with what its source has at the same offsets.
///
/// Records are compared, not bytes: each side compacts at its own time, and a source may form
/// other batches for each fetch. A record that only the source has was compacted here.
package struct RecordOverlap: Sendable {
    private struct Digest {
        let offset: Offset
        let content: Int
    }

    /// The offsets that the batches of both sides cover; empty if the source sent no intact batch.
    package let offsets: Range<Offset>
    /// The first offset at which the sides have different records.
    package private(set) var conflict: Offset?
    /// The offsets of the mirror's records that the source lacks, ascending.
    package private(set) var missing: [Offset] = []
    /// Whether the source has the mirror's last record in ``offsets``; `nil` if there is none.
    package private(set) var endsAlike: Bool?
    /// The bytes that the source sent after a batch that ends with the wanted offsets.
    package private(set) var rest: ByteSlice?

    package init(
        ours: [RecordBatch],
        theirs records: ByteSlice,
        in wanted: Range<Offset>,
        decoder: RecordDecoder
    ) {
        var (theirs, unread, reached): ([RecordBatch], ByteSlice, Offset) = ([], records, 0)
        while reached < wanted.upperBound, let batch = try? RecordBatch.framed(unread),
            batch.isIntact, batch.lastOffsetDelta >= 0,
            (reached...MirrorIntake.offsetLimit).contains(batch.baseOffset)
        {
            theirs.append(batch)
            (unread, reached) = (unread.dropFirst(batch.bytes.count), batch.nextOffset)
            guard reached <= MirrorIntake.offsetLimit else { break }
        }
        if reached == wanted.upperBound { rest = unread }
        let end = min(reached, ours.last?.nextOffset ?? 0, wanted.upperBound)
        offsets = wanted.lowerBound..<max(end, wanted.lowerBound)
        compare(ours, theirs[...], decoder)
    }

    private mutating func compare(
        _ ours: [RecordBatch],
        _ theirs: ArraySlice<RecordBatch>,
        _ decoder: RecordDecoder
    ) {
        var (theirs, decoded) = (theirs, ArraySlice<Digest>())
        for own in ours where !own.isGap {
            let (base, next) = (own.baseOffset, own.nextOffset)
            guard max(base, offsets.lowerBound) < min(next, offsets.upperBound) else { continue }
            theirs = theirs.drop { $0.nextOffset <= base }
            if theirs.first?.baseOffset == own.baseOffset, theirs.first?.checksum == own.checksum {
                endsAlike = true
                continue
            }
            for record in Self.digests(of: own, decoder) where offsets.contains(record.offset) {
                decoded = decoded.drop { $0.offset < record.offset }
                while decoded.isEmpty, let batch = theirs.first,
                    batch.baseOffset <= record.offset
                {
                    theirs.removeFirst()
                    decoded = Self.digests(of: batch, decoder).drop { $0.offset < record.offset }
                }
                guard let other = decoded.first, other.offset == record.offset else {
                    missing.append(record.offset)
                    endsAlike = false
                    continue
                }
                endsAlike = other.content == record.content
                guard other.content == record.content else { return conflict = record.offset }
            }
        }
    }

    /// Returns no digests for a batch whose records cannot be read.
    private static func digests(of batch: RecordBatch, _ decoder: RecordDecoder) -> [Digest] {
        guard !batch.isGap, let bytes = try? decoder.recordBytes(of: batch) else { return [] }
        return bytes.withUnsafeBytes { raw in
            var (walker, digests) = (RecordWalker(raw), [Digest]())
            while digests.count < batch.recordCount, let record = try? walker.next() {
                var hasher = Hasher()
                hasher.combine(batch.timestamp(of: record))
                func add(_ field: Range<Int>?) {
                    hasher.combine(field?.count)
                    guard let field else { return }
                    hasher.combine(bytes: UnsafeRawBufferPointer(rebasing: raw[field]))
                }
                add(record.key)
                add(record.value)
                let offset = batch.offset(of: record)
                digests.append(Digest(offset: offset, content: hasher.finalize()))
            }
            return digests
        }
    }
}

import Bytes
import KafkaProtocol
import Partitions
import Platform

/// Turns one partition's records in a fetch response into the batches that continue a log.
///
/// Batches keep their bytes; thinned, empty and control batches are legal, and sequences are not
/// looked at. Offsets that the source skips get gap batches. A last batch that the size limit has
/// cut is dropped. The batches before a bad one are kept.
package struct MirrorIntake: Sendable {
    /// Bounds the gap batches of a log, each of which may take a segment, at 8,192.
    package static let offsetLimit = Offset(1 << 44)
    /// The smallest length that any message format can state.
    private static let shortestMessage = 14
    private static let magicPosition = 16

    /// Contiguous batches, whose bytes are not shared with other buffers.
    package private(set) var batches: [RecordBatch] = []
    /// The end of the log after ``batches``.
    package private(set) var end: Offset
    /// The first offset from the fetched one on that has no record: the source has compacted it.
    package private(set) var firstRemoved: Offset?
    /// The source's leader epoch of the last batch; `nil` if it sent none.
    package private(set) var lastEpoch: LeaderEpoch?
    package private(set) var failure: MirrorFailure?
    package private(set) var isDone = false

    private var rest: ByteSlice
    private var ownsBytes = false
    private let fetchOffset: Offset
    private let highWatermark: Offset
    private var expectsWholeBatch: Bool
    /// False for a log of this cluster, whose batches are copied even if their records are unreadable.
    package var checksRecords = true

    /// `fetchOffset` is beyond `logEnd` only at the beginning of a copy, and after a gap.
    ///
    /// The first partition of a response that has records has a whole batch, whatever its size (KIP-74).
    package init(
        _ records: ByteSlice,
        logEnd: Offset,
        fetchOffset: Offset,
        highWatermark: Offset,
        isFirstInResponse: Bool
    ) {
        precondition((0...fetchOffset).contains(logEnd), "a fetch at \(fetchOffset) of \(logEnd)")
        (rest, end) = (records, logEnd)
        self.fetchOffset = fetchOffset
        self.highWatermark = highWatermark
        expectsWholeBatch = isFirstInResponse && !records.isEmpty
    }

    /// Checks batches until it is done, or has looked at `budget` bytes of uncompressed records.
    package mutating func advance(with decoder: RecordDecoder, budget: inout Int) {
        if !ownsBytes { copyWholeBatches() }
        do {
            while !isDone, budget > 0 {
                guard let batch = try nextBatch() else { return try finish() }
                try take(batch, with: decoder, budget: &budget)
            }
        } catch {
            (failure, isDone) = (error, true)
        }
    }

    /// The log keeps batches in memory, and a slice would keep the whole response there.
    private mutating func copyWholeBatches() {
        var count = 0
        while let size = Self.statedSize(rest.dropFirst(count)), size <= rest.count - count,
            size >= RecordBatch.headerBytes
        {
            count += size
        }
        // The bytes after the whole batches are judged by their header.
        (rest, ownsBytes) = (rest.prefix(count + RecordBatch.headerBytes).copied(), true)
    }

    private static func statedSize(_ bytes: ByteSlice) -> Int? {
        guard bytes.count >= RecordBatch.lengthPrefixBytes else { return nil }
        return Int(bytes.loadBigEndian(at: 8, as: Int32.self)) + RecordBatch.lengthPrefixBytes
    }

    private mutating func nextBatch() throws(MirrorFailure) -> RecordBatch? {
        guard let size = Self.statedSize(rest) else { return nil }
        guard size >= Self.shortestMessage + RecordBatch.lengthPrefixBytes else {
            throw malformed("it states a size of \(size) bytes")
        }
        if rest.count > Self.magicPosition, case let magic = rest[Self.magicPosition], magic < 2 {
            throw MirrorFailure(
                .unsupported,
                "the records at offset \(position) are in message format \(magic), and a link"
                    + " copies only format 2",
                remedy: "give the link a later start time, or exclude the topic"
            )
        }
        guard size <= RecordRules.longestBatch else {
            throw MirrorFailure(
                .unsupported,
                "the batch at offset \(position) has \(size) bytes; the limit is"
                    + " \(RecordRules.longestBatch)"
            )
        }
        guard size <= rest.count else { return nil }
        do {
            let batch = try RecordBatch.framed(rest)
            (rest, expectsWholeBatch) = (rest.dropFirst(size), false)
            return batch
        } catch {
            throw malformed("\(error)")
        }
    }

    /// Whether the log is as long as the source's after the batches.
    package var reachesEnd: Bool { end >= highWatermark }

    private var position: Offset { max(end, fetchOffset) }

    private mutating func take(
        _ batch: RecordBatch,
        with decoder: RecordDecoder,
        budget: inout Int
    ) throws(MirrorFailure) {
        budget -= batch.bytes.count
        try checkHeader(of: batch)
        let (base, next) = (batch.baseOffset, batch.nextOffset)
        // Like a consumer, skip batches that precede the fetch offset.
        if batches.isEmpty, next <= fetchOffset { return }
        guard base >= end || batch.isGap && batches.isEmpty else {
            guard batches.isEmpty else { throw malformed("it begins at offset \(base)") }
            throw MirrorFailure(
                .truncated,
                "the source's log has diverged: its batch of offsets \(base) to \(next - 1) overlaps"
                    + " the mirror, which ends at \(end)"
            )
        }
        if checksRecords { budget -= try checkRecords(of: batch, with: decoder) }
        if firstRemoved == nil, base > position || batch.recordCount <= batch.lastOffsetDelta {
            firstRemoved = position
        }
        lastEpoch = batch.partitionLeaderEpoch
        // A source that merges its gap batches may send one that we have in part.
        guard base >= end else { return fill(to: next) }
        fill(to: base)
        precondition(
            end == base && next <= highWatermark,
            "offsets \(base)..<\(next) after \(end), with the high watermark \(highWatermark)"
        )
        batches.append(batch)
        end = next
    }

    private func checkHeader(of batch: RecordBatch) throws(MirrorFailure) {
        guard batch.isIntact else { throw malformed("it does not match its CRC-32C") }
        let (base, delta) = (batch.baseOffset, batch.lastOffsetDelta)
        // The CRC leaves out the base offset.
        guard base >= 0, delta >= 0, base < highWatermark, Int64(delta) < highWatermark - base
        else {
            throw malformed(
                "its offsets, \(base) and \(delta) more, are not below the high watermark"
                    + " \(highWatermark)"
            )
        }
        try checkLimit(batch.nextOffset)
        guard batch.compression != nil else { throw malformed("unknown codec \(batch.codec)") }
        guard batch.hasProducer || !batch.isTransactional else {
            throw malformed("it is transactional and has no producer")
        }
        // Every replica reads markers on its loop.
        guard !batch.isControl || batch.codec == 0 && batch.recordCount <= 1 else {
            throw malformed("it is a control batch that is compressed or has several records")
        }
    }

    /// Returns the cost of the check, in uncompressed bytes.
    private func checkRecords(
        of batch: RecordBatch,
        with decoder: RecordDecoder
    ) throws(MirrorFailure) -> Int {
        if batch.isGap, batch.bytes.count == RecordBatch.headerBytes { return 0 }
        do {
            return try BatchRecords(batch, decoder: decoder).byteCount
        } catch .decompressedTooLarge(let limit) where !batch.isGap {
            // Kafka has no such limit. The CRC vouches for the batch, and compaction keeps it.
            return limit
        } catch {
            throw malformed("\(error)")
        }
    }

    private mutating func finish() throws(MirrorFailure) {
        guard !expectsWholeBatch else { throw malformed("it is longer than the response") }
        // A copy that begins at the source's end has no batch to show where its log begins.
        if batches.isEmpty, fetchOffset == highWatermark {
            try checkLimit(fetchOffset)
            fill(to: fetchOffset)
        }
        isDone = true
    }

    private func checkLimit(_ offset: Offset) throws(MirrorFailure) {
        guard offset > Self.offsetLimit else { return }
        throw MirrorFailure(
            .unsupported,
            "the source has offsets up to \(offset); a link copies only offsets below \(Self.offsetLimit)"
        )
    }

    private mutating func fill(to offset: Offset) {
        while end < offset {
            let next = min(offset, end + RecordBatch.longestGap)
            batches.append(.gap(end..<next, leaderEpoch: .none))
            end = next
        }
    }

    private func malformed(_ reason: String) -> MirrorFailure {
        MirrorFailure(
            .malformed,
            "the source's batch at offset \(position) is malformed: \(reason)"
        )
    }
}

import Bytes
import KafkaProtocol
import Platform

/// A read from a segment for a consumer, to be performed where blocking is allowed.
package struct ColdRead: Sendable {
    /// How far the wanted batch may lie behind where the index leads, as a rule.
    private static let slackBytes = 64 << 10
    /// Fewer bytes are copied, rather than hold a buffer or a descriptor while they are sent.
    private static let copiedBytes = 64 << 10

    package let segment: Segment
    let epochs: LeaderEpochs
    let offset: Offset
    /// No batch at or after this offset is returned.
    let end: Offset
    let maxBytes: Int
    let minOneBatch: Bool
    /// The most that one direct read asks of the disk; whole blocks.
    package var requestBytes = Int.max
    /// Whether the records are wanted in memory of their own, by a reader that keeps them.
    package var copies = false

    /// The records of ``read(with:)``.
    package func perform(with buffers: ReadBuffers? = nil) throws -> ByteRope {
        try read(with: buffers).records
    }

    /// Checked batches, from the first that ends at or after the offset.
    ///
    /// They are in a buffer where one is free; otherwise they are a region of the file, whose pages
    /// the check has read, so that sending them does not block. Gap batches are left out, unless
    /// nothing else follows in the segment before `end`. The read ends before a damaged batch.
    ///
    /// - Throws: ``SegmentDamage`` or `FileError`, when not even the first batch can be read.
    package func read(with buffers: ReadBuffers?) throws -> ReadBatches {
        let limit = min(maxBytes, ReadBuffers.bytes)
        if let buffer = buffers?.take() {
            var reader = try SegmentReader(segment, from: offset, epochs: epochs, access: .direct)
            try reader.fill(buffer, count: limit + Self.slackBytes, requestBytes: requestBytes)
            if let found = try collect(&reader, limit: limit, withinBuffer: true) {
                let isWhole = !copies && found.runs.count == 1 && found.count >= Self.copiedBytes
                return found.result(ByteRope(isWhole ? found.runs[0] : found.copied()))
            }
        }
        var reader = try SegmentReader(
            segment,
            from: offset,
            epochs: epochs,
            chunkBytes: min(limit + Self.slackBytes, 256 << 10)
        )
        guard let found = try collect(&reader, limit: limit, withinBuffer: false) else {
            return ReadBatches(ByteRope(), end: offset)
        }
        // A rewrite or retention may have removed the file since the batches were read.
        guard !copies, found.count >= Self.copiedBytes, found.end - found.start == found.count,
            let file = try? segment.files.leaseLog()
        else { return found.result(ByteRope(found.copied())) }
        var rope = ByteRope()
        rope.append(ByteRope.FileRegion(file: file, offset: found.start, count: found.count))
        return found.result(rope)
    }

    /// `nil` when the first batch must lie within the reader's buffer, and does not.
    private func collect(
        _ reader: inout SegmentReader,
        limit: Int,
        withinBuffer: Bool
    ) throws -> Batches? {
        var found = Batches(from: offset)
        do {
            while !withinBuffer || found.count == 0 || reader.hasBuffered(RecordBatch.headerBytes),
                let header = try reader.peek()
            {
                guard header.isGap || header.nextOffset <= end else { break }
                let isLast = header.nextOffset >= min(segment.nextOffset, end)
                let isServed = !header.isGap || found.count == 0 && isLast
                let fits = found.count + header.byteCount <= limit
                guard !isServed || fits || found.count == 0 && mustTake(header) else { break }
                guard !withinBuffer || reader.hasBuffered(header.byteCount) else {
                    guard found.count > 0 else { return nil }
                    break
                }
                let position = reader.position
                let batch = try reader.take(header)
                if isServed { found.append(batch, at: position) }
                if isLast { break }
            }
        } catch {
            guard found.count > 0 else { throw error }
        }
        if found.count > 0 { segment.files.setHint(found.nextOffset, found.end) }
        return found
    }

    private func mustTake(_ header: BatchCursor.Header) -> Bool {
        minOneBatch || header.byteCount <= maxBytes
    }
}

/// Batches of one read, as runs of adjacent bytes.
private struct Batches {
    private(set) var runs: [ByteSlice] = []
    private(set) var count = 0
    /// Where the first begins and the last ends in the file.
    private(set) var start = 0
    private(set) var end = 0
    private(set) var nextOffset: Offset
    private var isGap = false

    init(from offset: Offset) { nextOffset = offset }

    mutating func append(_ batch: RecordBatch, at position: Int) {
        let bytes = batch.bytes
        if let last = runs.last, position == end, last.owner === bytes.owner {
            runs[runs.count - 1] = ByteSlice(
                owner: last.owner,
                start: last.start,
                count: last.count + bytes.count
            )
        } else {
            runs.append(bytes)
        }
        if count == 0 { start = position }
        count += bytes.count
        end = position + bytes.count
        (nextOffset, isGap) = (batch.nextOffset, batch.isGap)
    }

    func result(_ records: ByteRope) -> ReadBatches {
        ReadBatches(records, end: nextOffset, isGap: isGap)
    }

    func copied() -> ByteSlice {
        var writer = ByteWriter(capacity: max(count, 1))
        for run in runs { run.withUnsafeBytes { writer.write(contentsOf: $0) } }
        return writer.finishContiguous()
    }
}

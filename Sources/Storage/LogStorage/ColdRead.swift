import Bytes
import KafkaProtocol
import Platform

/// A read from a segment for a consumer, to be performed where blocking is allowed.
///
/// It goes through the page cache, so that consumers of the same batches share one read of the disk.
/// All that it returns is checked, by itself or by a read just before it
/// (docs/decisions/0101-cold-reads-share-the-page-cache.md).
package struct ColdRead: Sendable {
    /// The limit on a read, unless its first batch is longer.
    private static let mostBytes = 4 << 20
    /// The read size while searching from the index entry to the first batch.
    private static let searchBytes = 16 << 10
    /// The read size for batches that are only checked and dropped; it fits into the CPU cache.
    private static let checkBytes = 256 << 10
    /// Smaller results are copied, which avoids holding a descriptor while they are sent.
    private static let copiedBytes = 64 << 10

    package let segment: Segment
    /// Whether batches may be appended to the segment.
    let mayGrow: Bool
    let epochs: LeaderEpochs
    let offset: Offset
    /// No batch at or after this offset is returned.
    let end: Offset
    let maxBytes: Int
    let minOneBatch: Bool
    /// Whether the records are wanted in memory, by a reader that keeps or encrypts them.
    package var copies = false
    /// Lets the read share its checks with others.
    package var checkedRanges: CheckedRanges?

    /// The most bytes that the read returns, unless its first batch is longer.
    package var expectedBytes: Int { min(limit, segment.size) }

    private var limit: Int { min(maxBytes, Self.mostBytes) }

    /// Checked batches, from the first that ends at or after the offset.
    ///
    /// They are a region of the file where possible, whose pages the check has just read, so that
    /// sending them does not block. Gap batches are left out, unless nothing else follows in the
    /// segment before `end`. The read ends before a damaged batch.
    ///
    /// - Throws: ``SegmentDamage`` or `FileError`, when not even the first batch can be read.
    package func perform() throws -> ReadBatches {
        var reader = try SegmentReader(
            segment,
            from: offset,
            epochs: epochs,
            chunkBytes: Self.searchBytes
        )
        let checks = sharedChecks(from: reader.position)
        do {
            let first = try reader.peek()
            let span = min(max(limit, first?.byteCount ?? 0), segment.size - reader.position)
            if isFitForRegion(reader.position..<reader.position + span),
                let found = try region(from: reader, sharing: checks)
            {
                return found
            }
            // The first batch's length may be damaged, and is confirmed only when the batch is
            // read.
            reader.expect(min(span, limit), chunkBytes: .max)
            var runs = BatchRuns()
            var unshared: SharedChecks?
            let found = try collect(&reader, &unshared) { batch, _ in
                runs.append(batch.bytes)
                return true
            }
            return found.result(
                ByteRope(runs.joined(unlessAtLeast: max(Self.copiedBytes, span / 2)))
            )
        } catch let damage as SegmentDamage {
            checkedRanges?.forgetAll()
            // Drop the cached pages, because the disk may return these bytes correctly the next
            // time.
            let start = damage.position - damage.position % PageCache.unitBytes
            try? segment.files.log().dropCache(start..<start + 2 * Self.mostBytes)
            throw damage
        }
    }

    /// Must precede the first read, whose read-ahead would bring evicted pages back unchecked.
    private func sharedChecks(from position: Int) -> SharedChecks? {
        let count = min(limit, segment.size - position)
        guard let checkedRanges, !copies, count >= Self.copiedBytes,
            let log = try? segment.files.log(), let version = log.version()
        else { return nil }
        let isCached = log.isCached(position..<position + count)
        return SharedChecks(checkedRanges, of: version, cachedEnd: isCached ? position + count : 0)
    }

    /// Whether the bytes can be sent as a file region.
    ///
    /// An append drops the cached pages at the segment's end, which sending would then read again
    /// unchecked.
    private func isFitForRegion(_ bytes: Range<Int>) -> Bool {
        guard !copies, bytes.count >= Self.copiedBytes else { return false }
        return !mayGrow || bytes.upperBound <= segment.size - segment.size % PageCache.unitBytes
    }

    /// The batches as a file region; `nil` if they are small or not adjacent, or the file cannot be
    /// leased.
    private func region(from start: SegmentReader, sharing: SharedChecks?) throws -> ReadBatches? {
        var reader = start
        reader.expect(limit, chunkBytes: Self.checkBytes)
        var isAdjacent = true
        var checks = sharing
        let found = try collect(&reader, &checks) { _, follows in
            isAdjacent = follows
            return follows
        }
        // The failure has voided the checks that this read relied on.
        if found.hasFailed, found.sharedBytes > 0 { return try region(from: start, sharing: nil) }
        if !found.hasFailed { checks?.finish() }
        // A fetch may have to change a thinned batch at the log's end.
        if found.thinnedTailBytes > 0, found.nextOffset >= min(segment.nextOffset, end) {
            return nil
        }
        // A rewrite or retention may have removed the file since the batches were read.
        guard isAdjacent, isFitForRegion(found.start..<found.end),
            let file = try? segment.files.leaseLog()
        else { return nil }
        checkedRanges?.sharedBytes.increment(by: found.sharedBytes)
        var rope = ByteRope()
        rope.append(ByteRope.FileRegion(file: file, offset: found.start, count: found.count))
        return found.result(rope)
    }

    /// Checks the batches to serve and gives each to `take`, until that returns false.
    ///
    /// Batches that another read has checked are neither read nor given to `take`.
    private func collect(
        _ reader: inout SegmentReader,
        _ checks: inout SharedChecks?,
        take: (RecordBatch, _ followsLast: Bool) -> Bool
    ) throws -> ServedBatches {
        var found = ServedBatches(from: offset)
        let last = min(segment.nextOffset, end)
        do {
            while found.nextOffset < last {
                if let run = checks?.run(at: reader.position), found.isContinued(by: run),
                    run.offsets.lowerBound == reader.offset,
                    found.count + run.bytes.count <= limit, run.offsets.upperBound <= last
                {
                    reader.skip(run)
                    found.append(run)
                    continue
                }
                guard let header = try reader.peek() else { break }
                guard header.isGap || header.nextOffset <= end else { break }
                let isLast = header.nextOffset >= last
                let isServed = !header.isGap || found.count == 0 && isLast
                let fits = found.count + header.byteCount <= limit
                guard !isServed || fits || found.count == 0 && mustTake(header) else { break }
                let position = reader.position
                let batch = try reader.take(header)
                checks?.add(batch, at: position)
                if isServed {
                    guard take(batch, found.count == 0 || position == found.end) else {
                        return found
                    }
                    found.append(header, at: position)
                    found.thinnedTailBytes = batch.thinnedBytes
                }
                if isLast { break }
            }
        } catch {
            checkedRanges?.forgetAll()
            guard found.count > 0 else { throw error }
            found.hasFailed = true
        }
        if found.count > 0 { segment.files.setHint(found.nextOffset, found.end) }
        return found
    }

    private func mustTake(_ header: BatchCursor.Header) -> Bool {
        minOneBatch || header.byteCount <= maxBytes
    }
}

enum PageCache {
    /// The largest unit of the page cache, which is dropped only as a whole.
    static let unitBytes = 2 << 20

    /// The units that an append of these bytes has filled to their end.
    static func units(completedBy bytes: Range<Int>) -> Range<Int> {
        (bytes.lowerBound / unitBytes * unitBytes)..<(bytes.upperBound / unitBytes * unitBytes)
    }
}

/// The file range and offsets of the batches of one read.
private struct ServedBatches {
    private(set) var count = 0
    /// Where the first begins and the last ends in the file.
    private(set) var start = 0
    private(set) var end = 0
    private(set) var nextOffset: Offset
    private var isGap = false
    var thinnedTailBytes = 0
    /// Whether the batches end before one that could not be read.
    var hasFailed = false
    /// The bytes that other reads have checked.
    private(set) var sharedBytes = 0

    init(from offset: Offset) { nextOffset = offset }

    mutating func append(_ header: BatchCursor.Header, at position: Int) {
        if count == 0 { start = position }
        count += header.byteCount
        end = position + header.byteCount
        (nextOffset, isGap) = (header.nextOffset, header.isGap)
    }

    func isContinued(by run: CheckedRanges.Run) -> Bool {
        count == 0 || run.bytes.lowerBound == end
    }

    mutating func append(_ run: CheckedRanges.Run) {
        if count == 0 { start = run.bytes.lowerBound }
        count += run.bytes.count
        sharedBytes += run.bytes.count
        (end, nextOffset) = (run.bytes.upperBound, run.offsets.upperBound)
        (isGap, thinnedTailBytes) = (false, run.thinnedTailBytes)
    }

    func result(_ records: ByteRope) -> ReadBatches {
        ReadBatches(records, end: nextOffset, isGap: isGap, thinnedTailBytes: thinnedTailBytes)
    }
}

/// Batches in memory, as runs of adjacent bytes.
private struct BatchRuns {
    private var runs: [ByteSlice] = []

    mutating func append(_ bytes: ByteSlice) {
        guard let last = runs.last, last.owner === bytes.owner,
            last.start.map({ $0 + last.count }) == bytes.start
        else { return runs.append(bytes) }
        runs[runs.count - 1] = ByteSlice(
            owner: last.owner,
            start: last.start,
            count: last.count + bytes.count
        )
    }

    /// Joins the runs with a copy, unless there is one run of at least `least` bytes; a shorter run
    /// would retain its whole chunk.
    func joined(unlessAtLeast least: Int) -> ByteSlice {
        if runs.count == 1, runs[0].count >= least { return runs[0] }
        var writer = ByteWriter(capacity: runs.reduce(1) { $0 + $1.count })
        for run in runs { run.withUnsafeBytes { writer.write(contentsOf: $0) } }
        return writer.finishContiguous()
    }
}

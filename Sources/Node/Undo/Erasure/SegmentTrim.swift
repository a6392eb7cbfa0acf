import Bytes
import KafkaProtocol
import LogMaintenance
import LogStorage
import Platform

/// Copies a segment without its records below an offset, in steps that block.
final class SegmentTrim: @unchecked Sendable {
    // Unchecked: used by one step at a time.
    private static let stepBytes = 1 << 20

    private let segment: Segment
    private let start: Offset
    private let epochs: LeaderEpochs
    private var reader: SegmentReader?

    init(_ segment: Segment, before start: Offset, epochs: LeaderEpochs) {
        precondition(segment.offsets.contains(start), "a trim of \(segment.offsets) at \(start)")
        self.segment = segment
        self.start = start
        self.epochs = epochs
    }

    /// Whether the segment has a record below the offset; it reads up to the first record.
    ///
    /// - Throws: ``SegmentDamage``, `FileError`, or ``InvalidBatch`` for the batch with the offset.
    func isNeeded() throws -> Bool {
        var reader = try SegmentReader(segment, from: segment.baseOffset, epochs: epochs)
        while reader.offset < start, let batch = try reader.next() {
            guard !batch.isGap else { continue }
            return try batch.nextOffset <= start || batch.trimmed(before: start) != nil
        }
        return false
    }

    /// Appends the next batches, and finishes the rewrite after the last.
    func step(into rewrite: SegmentRewrite) throws -> (result: Bool, bytes: Int) {
        var reader =
            try reader ?? SegmentReader(segment, from: start, epochs: epochs, access: .direct)
        defer { self.reader = reader }
        var bytes = 0
        while bytes < Self.stepBytes {
            guard let batch = try reader.next() else {
                try rewrite.finish()
                return (true, 2 * bytes)
            }
            try rewrite.append(try batch.trimmed(before: start) ?? batch)
            bytes += batch.bytes.count
        }
        // Read once and written once.
        return (false, 2 * bytes)
    }
}

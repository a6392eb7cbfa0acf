import Bytes
import FuzzDriver
import KafkaProtocol
import Mirroring
import Partitions
import Platform

/// What a link's source sends for a partition: whatever is taken of it continues the log.
enum MirroredBatches {
    nonisolated(unsafe) private static let decoder = RecordDecoder(limit: 256 << 10)

    static func check(_ bytes: ByteSlice, variant: UInt8) {
        _ = try? MirrorCheckpoint(decoding: bytes)
        let logEnd = Offset(Int64(variant & 3))
        var intake = MirrorIntake(
            bytes,
            logEnd: logEnd,
            fetchOffset: logEnd + Int64(variant >> 2 & 3),
            highWatermark: variant & 0x10 == 0 ? .max : 40,
            isFirstInResponse: variant & 0x20 == 0
        )
        while !intake.isDone {
            var budget = 100
            intake.advance(with: decoder, budget: &budget)
        }
        var end = logEnd
        for batch in intake.batches {
            require(batch.baseOffset == end, "a batch at \(batch.baseOffset) after \(end)")
            require(batch.nextOffset > end && batch.isIntact, "a bad batch at \(end)")
            require(batch.codec != 0 || (try? batch.records()) != nil, "bad records at \(end)")
            end = batch.nextOffset
        }
        require(end == intake.end, "batches up to \(end), not \(intake.end)")
        require(intake.end <= MirrorIntake.offsetLimit, "a log up to \(intake.end)")
        let copied = logEnd..<intake.end
        let overlap = RecordOverlap(
            ours: intake.batches,
            theirs: bytes,
            in: copied,
            decoder: decoder
        )
        // Batches before a later fetch offset are skipped, whatever they hold.
        require(overlap.conflict == nil || variant >> 2 & 3 != 0, "a copy differs: \(overlap)")
        // The same bytes against a log whose records all have to be read.
        var builder = RecordBatchBuilder(baseTimestamp: 0)
        for _ in 0..<8 { builder.append(key: nil, value: nil) }
        let other = RecordOverlap(
            ours: [builder.finish()],
            theirs: bytes,
            in: 0..<8,
            decoder: decoder
        )
        require(other.missing.allSatisfy(other.offsets.contains), "\(other)")
    }
}

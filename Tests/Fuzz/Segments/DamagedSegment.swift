import Bytes
import FuzzDriver
import KafkaProtocol
import Platform
import Simulator

@testable import LogStorage

/// A segment whose files are overwritten or cut: a bad index costs no batch, and a bad log file
/// yields no batch that is unchecked.
enum DamagedSegment {
    static func check(_ input: inout FuzzInput) {
        let sample = SampleLog(batches: 6)
        let segment = sample.log.segments[0]
        let paths = [segment.files.logPath, segment.files.indexPath, segment.files.timeIndexPath]
        let original = sample.disk.contents(paths[0])
        let offset = Offset(Int64(input.below(Int(segment.nextOffset.rawValue))))
        while !input.isEmpty {
            sample.disk.damage(paths[Int(input.byte()) % paths.count]) { bytes in
                let start = input.below(bytes.count + 1)
                let patch = input.slice(Int(input.byte())).array
                let end = patch.isEmpty ? bytes.count : min(bytes.count, start + patch.count)
                bytes.replaceSubrange(start..<end, with: patch)
            }
        }
        let isIntact = sample.disk.contents(paths[0]) == original
        let wanted = sample.batches.filter {
            $0.nextOffset > offset && $0.nextOffset <= segment.nextOffset
        }
        for access in [SegmentReader.Access.cached, .direct] {
            let found = read(segment, of: sample.log, from: offset, access)
            require(!isIntact || found == wanted, "an index has cost batches from \(offset) on")
        }
        guard isIntact else { return }
        let lookup = TimeLookup(
            segments: [segment],
            epochs: sample.log.epochs,
            batch: nil,
            timestamp: wanted[0].maxTimestamp,
            start: .zero
        )
        require(
            (try? lookup.perform())?.offset == wanted[0].baseOffset,
            "a time index has hidden offset \(wanted[0].baseOffset)"
        )
    }

    /// The batches before the first damage.
    private static func read(
        _ segment: Segment,
        of log: PartitionLog,
        from offset: Offset,
        _ access: SegmentReader.Access
    ) -> [RecordBatch] {
        var found: [RecordBatch] = []
        do {
            var reader = try SegmentReader(
                segment,
                from: offset,
                epochs: log.epochs,
                access: access
            )
            while let batch = try reader.next() {
                require(batch.isIntact, "a batch with a wrong CRC")
                require(
                    batch.baseOffset == found.last?.nextOffset ?? min(batch.baseOffset, offset),
                    "offsets are missing before \(batch.baseOffset)"
                )
                found.append(batch)
            }
            require(found.last?.nextOffset == segment.nextOffset, "the segment ends silently")
        } catch {
            require(error is SegmentDamage, "damage is reported as \(error)")
        }
        return found
    }
}

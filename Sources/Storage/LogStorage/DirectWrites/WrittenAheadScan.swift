import Bytes
import KafkaProtocol
import Platform

/// Recovers the batches of direct writes at startup, from the references in the write-ahead log.
///
/// A reference is written only after its bytes are durable, so a batch that fails its check is
/// damage and never a torn write. Each file is checked from the checkpoint's end through its last
/// reference. The referenced batches are kept in memory, as they were before the node stopped,
/// because a second read could find damage when the replica can no longer drop their entries.
package struct WrittenAheadScan: Sendable {
    /// The part of one file that has passed its checks.
    private struct Run {
        let start: Segment
        var segment: Segment
        var indexes: SegmentIndexBuilder
        var reader: WrittenAheadReader

        mutating func add(_ batch: RecordBatch, to batches: inout [WrittenAhead.Batch]) {
            indexes.add(batch, to: &segment)
            batches.append(WrittenAhead.Batch(batch, endOf: segment))
        }
    }

    let home: SegmentDirectory
    let checkpoint: Checkpoint
    /// The references with the terms of their entries, in entry order.
    let references: [(BatchLocation, LeaderEpoch)]
    let cutsRest: Bool
    let indexIntervalBytes: Int
    let now: ClusterTime

    /// Blocks; changes no file if it finds damage, and may be performed again.
    package func perform() throws(FileError) -> RecoveredWrittenAhead {
        var finished: [(start: Segment, segment: Segment)] = []
        var current: Run?
        var batches: [WrittenAhead.Batch] = []
        var payloads: [ByteSlice] = []
        for (location, epoch) in references {
            if current.map({ location.isIn($0.segment) }) != true {
                if let run = current { finished.append((run.start, run.segment)) }
                current = try begin(at: location, after: current?.segment)
            }
            let intactBatches = batches.count
            switch try check(through: location, epoch, &current, &batches) {
            case .success(let batch): payloads.append(batch.bytes)
            case .failure(let damage):
                batches.removeSubrange(intactBatches...)
                return RecoveredWrittenAhead(payloads: payloads, batches: batches, found: damage)
            }
        }
        if let run = current { finished.append((run.start, run.segment)) }
        if cutsRest {
            if let newest = checkpoint.segments.last, newest.files !== finished.first?.start.files {
                try cutRest(of: newest)
            }
            for run in finished { try cutRest(of: run.segment) }
        }
        return RecoveredWrittenAhead(payloads: payloads, batches: batches, found: nil)
    }

    /// `nil` for a file that no direct write since the checkpoint can have written.
    private func begin(
        at location: BatchLocation,
        after previous: Segment?
    ) throws(FileError) -> Run? {
        let start: Segment
        if previous == nil, let newest = checkpoint.segments.last, location.isIn(newest) {
            start = newest
        } else if location.generation == 0,
            location.segmentOffset >= previous?.nextOffset ?? checkpoint.logEndOffset
        {
            start = Segment(files: home.segment(at: location.segmentOffset), created: now)
        } else {
            return nil
        }
        return Run(
            start: start,
            segment: start,
            indexes: SegmentIndexBuilder(
                intervalBytes: indexIntervalBytes,
                bytesSinceEntry: start.size > 0 ? 0 : nil
            ),
            reader: try WrittenAheadReader(start.files.logPath, home.files)
        )
    }

    /// Checks the batches of the current file up to a referenced one, and returns that one.
    private func check(
        through location: BatchLocation,
        _ epoch: LeaderEpoch,
        _ current: inout Run?,
        _ batches: inout [WrittenAhead.Batch]
    ) throws(FileError) -> Result<RecordBatch, SegmentDamage> {
        var leastEpoch: LeaderEpoch { min(batches.last?.epoch ?? checkpoint.raftTerm, epoch) }
        guard var run = current.take() else { return .failure(misplaced(location)) }
        defer { current = run }
        while run.segment.size < location.bytes.lowerBound,
            run.segment.nextOffset < location.offsets.lowerBound
        {
            let epochs = leastEpoch...epoch
            switch try run.reader.batch(after: run.segment, before: location, epochs: epochs) {
            case .success(let batch): run.add(batch, to: &batches)
            case .failure(let damage): return .failure(damage)
            }
        }
        guard run.segment.size == location.bytes.lowerBound,
            run.segment.nextOffset == location.offsets.lowerBound
        else { return .failure(misplaced(location)) }
        let referenced = try run.reader.batch(at: location, epoch: epoch)
        if case .success(let batch) = referenced { run.add(batch, to: &batches) }
        return referenced
    }

    private func misplaced(_ location: BatchLocation) -> SegmentDamage {
        SegmentDamage(
            path: location.path(in: home),
            offsets: location.offsets,
            position: location.bytes.lowerBound,
            reason: "the write-ahead log names a batch that does not continue the segments"
        )
    }

    /// Truncates the bytes after a segment's last batch, unless they are only padding.
    ///
    /// Other records may be acknowledged at the offsets of a batch that was never referenced, and a
    /// repair without a checkpoint would mistake that batch for them.
    private func cutRest(of segment: Segment) throws(FileError) {
        let path = segment.files.logPath
        var file = try UncachedFile(path, expectedSize: .max, home.files)
        let count = file.size - segment.size
        guard count > 0 else { return }
        if count < FileSystem.directAlignment,
            let rest = try file.bytes(at: segment.size, count: count),
            rest.withUnsafeBytes({ $0.allSatisfy { $0 == 0 } })
        {
            return
        }
        let log = try home.files.open(path, .readWrite)
        try log.truncate(to: segment.size)
        try log.sync()
    }
}

/// The result of a ``WrittenAheadScan``; pass it to the log that began the scan.
package struct RecoveredWrittenAhead: Sendable {
    /// The batches of the references, up to the first damaged one.
    package let payloads: [ByteSlice]
    let batches: [WrittenAhead.Batch]
    fileprivate let found: SegmentDamage?

    package var intactCount: Int { payloads.count }

    /// A description of the damage at the next reference.
    package var damage: String? { found?.description }

    /// Whether the damage is a read error of the device, which may be transient.
    package var isReadError: Bool { found?.isReadError ?? false }
}

extension PartitionLog {
    /// Creates a scan that checks the references of the entries after the checkpoint, before
    /// ``leftovers`` are cleared.
    ///
    /// `cutsRest` removes the bytes after the referenced batches, and must be false if the
    /// checkpoint may be old.
    package func beginScan(
        of references: [(BatchLocation, LeaderEpoch)],
        cutsRest: Bool,
        now: ClusterTime
    ) -> WrittenAheadScan {
        WrittenAheadScan(
            home: home,
            checkpoint: checkpoint,
            references: references,
            cutsRest: cutsRest && damage.isEmpty,
            indexIntervalBytes: configuration.indexIntervalBytes,
            now: now
        )
    }
}

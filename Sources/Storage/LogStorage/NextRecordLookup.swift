import Bytes
import KafkaProtocol
import Platform

/// A search for the time of the first record at or after an offset, for a consumer's lag.
///
/// The time is the largest timestamp of the record's batch, so nothing is decompressed. For a
/// record that is only in the bucket it is that of its extent. Transaction markers, aborted batches
/// and gaps do not count as records, because a consumer that stops before them has nothing left to
/// read.
package struct NextRecordLookup: Sendable {
    package enum Time: Sendable, Equatable {
        case noRecord
        /// Milliseconds since 1970; negative for a batch without timestamps.
        case at(Int64)
        case unknown
    }

    /// The result of searching the segments from ``start`` on; a later lookup can check whether it
    /// is still valid.
    package enum Outcome: Sendable, Equatable {
        /// Valid until that segment is replaced, for example by compaction.
        case record(at: Int64, in: SegmentVersion)
        /// A record of a transaction that may yet abort; also valid only while the last stable
        /// offset is unchanged.
        case unstableRecord(at: Int64, in: SegmentVersion, stableOffset: Offset)
        case nothing(before: Offset)
    }

    /// Differs after a rewrite or a snapshot, and not after an append.
    package struct SegmentVersion: Sendable, Equatable {
        private let baseOffset: Offset
        private let generation: UInt32
        private let created: ClusterTime

        fileprivate init(_ segment: Segment) {
            baseOffset = segment.baseOffset
            generation = segment.generation
            created = segment.created
        }
    }

    /// A search gives up after this many batches without records.
    static let maxSkipped = 1_024
    private static let maxSkippedBytes = 16 << 20

    /// The first offset to search, which is not below the log start.
    package let start: Offset
    /// The segments with offsets from ``start`` on that are not in memory.
    fileprivate var segments: [Segment] = []
    fileprivate let epochs: LeaderEpochs
    fileprivate let aborted: AbortedIndex
    fileprivate let stableOffset: Offset
    /// The result if the segments have no record.
    fileprivate var fallback = Time.noRecord

    /// The time, given an outcome that ``perform()`` has found for the same start, now or earlier.
    package func time(given outcome: Outcome?) -> Time {
        guard let end = segments.last?.nextOffset else { return fallback }
        switch outcome {
        case .unstableRecord(_, _, let offset) where offset != stableOffset: return .unknown
        case .record(let time, let version), .unstableRecord(let time, let version, _):
            return segments.contains { SegmentVersion($0) == version } ? .at(time) : .unknown
        case .nothing(let before) where before >= end: return fallback
        case .nothing, nil: return .unknown
        }
    }

    package func needsDisk(given outcome: Outcome?) -> Bool {
        !segments.isEmpty && time(given: outcome) == .unknown
    }

    /// Reads the segments; blocks.
    ///
    /// - Throws: ``SegmentDamage`` or `FileError`.
    package func perform() throws -> Outcome {
        var (skipped, bytes, end) = (0, 0, start)
        var aborted = AbortedBatches(aborted)
        for segment in segments {
            var reader = try SegmentReader(
                segment,
                from: start,
                epochs: epochs,
                chunkBytes: 16 << 10
            )
            while let batch = try reader.next() {
                if batch.hasClientRecords, !aborted.contains(batch) {
                    let (time, version) = (batch.maxTimestamp, SegmentVersion(segment))
                    return batch.isTransactional && batch.baseOffset >= stableOffset
                        ? .unstableRecord(at: time, in: version, stableOffset: stableOffset)
                        : .record(at: time, in: version)
                }
                (skipped, bytes, end) = (skipped + 1, bytes + batch.bytes.count, batch.nextOffset)
                if skipped == Self.maxSkipped || bytes > Self.maxSkippedBytes {
                    return .nothing(before: end)
                }
            }
        }
        return .nothing(before: end)
    }
}

extension RecordBatch {
    var hasClientRecords: Bool { !isControl && recordCount > 0 }
}

extension PartitionLog {
    package func lookUpNextRecord(from offset: Offset) -> NextRecordLookup {
        let start = max(offset, visibleStartOffset)
        var lookup = NextRecordLookup(
            start: start,
            epochs: epochs,
            aborted: producers.transactions.aborted,
            stableOffset: lastStableOffset
        )
        guard start < logEndOffset else { return lookup }
        if remote.isTiered, start < localStartOffset,
            let extent = remote.extents(from: start).first(where: { $0.content != nil })
        {
            lookup.fallback = .at(extent.maxTimestamp)
            return lookup
        }
        if start < localStartOffset, localStartOffset > remote.end {
            lookup.fallback = .unknown
            return lookup
        }
        if start < tail.firstOffset ?? logEndOffset {
            lookup.segments = segments.filter { $0.nextOffset > start && $0.size > 0 }
        }
        var batches = tail.batches(from: start).makeIterator()
        var aborted = AbortedBatches(lookup.aborted)
        for _ in 0..<NextRecordLookup.maxSkipped {
            guard let batch = batches.next() else { return lookup }
            guard batch.hasClientRecords, !aborted.contains(batch) else { continue }
            lookup.fallback = .at(batch.maxTimestamp)
            return lookup
        }
        lookup.fallback = .unknown
        return lookup
    }
}

import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// The source measures other segments by another clock, so its retention may delete a little more.
package enum SourceRetention {
    private static let tolerance = 0.1
    private static let longestSkew: Milliseconds = 60_000

    /// Older records may have expired at the source.
    package static func oldestTimestamp(
        retainedFor milliseconds: Milliseconds,
        now: ClusterTime
    ) -> Int64 {
        let skew = min(Milliseconds(Int64(Double(milliseconds.rawValue) * tolerance)), longestSkew)
        return max(0, max(0, now) - milliseconds + skew).rawValue
    }

    /// Whether `retention.bytes` may have deleted the records before so many bytes.
    package static func isReached(_ limit: Int64, by bytes: Int64) -> Bool {
        limit >= 0 && Double(bytes) >= Double(limit) * (1 - tolerance)
    }
}

/// Computes what a mirror's retention would delete, if it applied; used on the partition's loop.
struct MirrorRetention {
    private static let lookupTimeout = Nanoseconds.seconds(10)

    /// -1 for no limit.
    var milliseconds: Milliseconds
    var bytes: Int64
    private let partition: Partition
    private let shard: PartitionShard

    init(of partition: Partition, on shard: PartitionShard) {
        self.partition = partition
        self.shard = shard
        milliseconds = partition.configuration.retentionMilliseconds
        bytes = partition.configuration.retentionBytes
    }

    private var log: PartitionLog { partition.log }

    private var clock: ClusterClock { shard.localNode.clusterClock }

    /// A node whose clock is in doubt treats no record as expired.
    private var maxAge: Milliseconds {
        milliseconds >= 0 && clock.mayExpire(after: milliseconds) ? milliseconds : -1
    }

    /// Where the log would start without its expired segments.
    var segmentStart: Offset {
        log.visibleStart(retainingBytes: bytes, milliseconds: maxAge, now: clock.now)
    }

    /// Whether a log with other segments could have expired all below `start`; `nil` if ours cannot
    /// be read now.
    func explains(_ start: Offset, sourceEnd: Offset) async -> Bool? {
        if let kept = log.projectedBytes(from: start, to: sourceEnd),
            SourceRetention.isReached(bytes, by: kept)
        {
            return true
        }
        // Records without a timestamp show no age.
        guard maxAge >= 0, log.maxTimestamp != nil else { return false }
        let firstRetained = await shard.offset(
            of: partition.id,
            group: partition.groupID,
            .time(SourceRetention.oldestTimestamp(retainedFor: milliseconds, now: clock.now)),
            clientEpoch: -1,
            until: shard.loop.clock.monotonic + Self.lookupTimeout
        )
        guard firstRetained.error == .none else { return nil }
        return firstRetained.offset < 0 || firstRetained.offset >= start
    }
}

extension PartitionLog {
    /// Records that are not copied yet count with the average size of the copied ones, if any.
    func projectedBytes(from start: Offset, to sourceEnd: Offset) -> Int64? {
        let (first, end) = (visibleStartOffset, logEndOffset)
        guard first < end else { return nil }
        let average =
            Double(estimatedBytes(of: first..<end)) / Double(end - first)
        let kept =
            Double(estimatedBytes(of: min(start, end)..<end))
            + average * Double(max(sourceEnd, end) - end)
        return Int64(min(kept, 1e18))
    }
}

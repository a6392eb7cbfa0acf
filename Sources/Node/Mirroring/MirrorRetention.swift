import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// Computes what a mirror's retention would delete, if it applied; used on the partition's loop.
struct MirrorRetention {
    /// The source measures other segments by another clock, so it may delete a little more.
    private static let tolerance = 0.1
    private static let longestSkew: Int64 = 60_000
    private static let lookupTimeout = Int64.seconds(10)

    /// -1 for no limit.
    var milliseconds: Int64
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

    private var clock: ClusterClock { shard.environment.clusterClock }

    /// A node whose clock is in doubt treats no record as expired.
    private var maxAge: Int64 {
        milliseconds >= 0 && clock.mayExpire(after: milliseconds) ? milliseconds : -1
    }

    /// Where the log would start without its expired segments.
    var segmentStart: Int64 {
        log.visibleStart(retainingBytes: bytes, milliseconds: maxAge, now: clock.now).rawValue
    }

    /// Whether a log with other segments could have expired all below `start`; `nil` if ours cannot
    /// be read now.
    func explains(_ start: Int64, sourceEnd: Int64) async -> Bool? {
        if keepsEnoughBytes(from: start, sourceEnd: sourceEnd) { return true }
        // Records without a timestamp show no age.
        guard maxAge >= 0, log.maxTimestamp != nil else { return false }
        let skew = min(Int64(Double(milliseconds) * Self.tolerance), Self.longestSkew)
        let firstRetained = await shard.offset(
            of: partition.id,
            group: partition.groupID,
            .time(max(0, max(0, clock.now) - milliseconds + skew)),
            clientEpoch: -1,
            until: shard.loop.clock.monotonicNanoseconds + Self.lookupTimeout
        )
        guard firstRetained.error == .none else { return nil }
        return firstRetained.offset < 0 || firstRetained.offset >= start
    }

    /// Records that are not copied yet count with the average size of the copied ones.
    private func keepsEnoughBytes(from start: Int64, sourceEnd: Int64) -> Bool {
        let (first, end) = (log.visibleStartOffset, log.logEndOffset)
        guard bytes >= 0, first < end else { return false }
        let average =
            Double(log.estimatedBytes(of: first..<end)) / Double(end.rawValue - first.rawValue)
        let kept =
            Double(log.estimatedBytes(of: min(Offset(start), end)..<end))
            + average * Double(max(sourceEnd, end.rawValue) - end.rawValue)
        return kept >= Double(bytes) * (1 - Self.tolerance)
    }
}

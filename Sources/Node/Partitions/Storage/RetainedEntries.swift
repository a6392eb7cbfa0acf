import LogStorage
import Raft
import RaftRuntime

/// Truncates the Raft logs of one loop's partitions after their flushes.
///
/// The last few flushes' entries are retained while a follower lacks them, because sending them
/// costs less than a snapshot. More may be retained for a follower that is catching up. Otherwise
/// the entries after its snapshot would be gone once it has installed it, and it would need
/// snapshots forever.
struct RetainedEntries {
    /// Bytes of one partition's entries that are retained for a follower that is not catching up.
    private static let partitionLimit = 16 << 20
    /// While followers are catching up, all retained entries together may take this multiple of the
    /// limit.
    private static let catchUpFactor = 4

    private struct Flush {
        let index: UInt64
        let bytes: Int
    }

    private struct Retained {
        var flushes: [Flush] = []
        var bytes = 0
        /// ``PartitionLog/flushedBytes`` as of the last of these flushes.
        var flushedBytes = 0
    }

    private let limit: Int
    private var partitions: [UInt64: Retained] = [:]
    /// The partitions that retain more than the limits, for a follower that was catching up.
    private var catchingUp: [UInt64: Partition] = [:]
    private var bytes = 0

    init(limit: Int) { self.limit = limit }

    /// Drops flushed entries that no follower needs, or all flushed entries if the WAL needs to
    /// release files.
    mutating func truncate(_ partition: Partition, releasingAll: Bool) {
        recordFlush(of: partition)
        let ceiling = Self.catchUpFactor * limit
        if bytes > ceiling {
            // These partitions' followers may have caught up, and their next flushes may be far
            // off.
            for (_, other) in catchingUp.sorted(by: { $0.key < $1.key }) {
                drop(from: other, through: other.replica.lowestMatch, ceiling: .max)
            }
        }
        let replica = partition.replica
        let unneeded = replica.isAlone || releasingAll ? LogIndex(.max) : replica.lowestMatch
        drop(from: partition, through: unneeded, ceiling: ceiling)
    }

    private mutating func recordFlush(of partition: Partition) {
        let log = partition.log
        var retained = partitions.removeValue(forKey: partition.groupID) ?? Retained()
        if retained.flushes.last?.index ?? 0 < log.flushedRaftIndex {
            let added = log.flushedBytes - retained.flushedBytes
            retained.flushes.append(Flush(index: log.flushedRaftIndex, bytes: added))
            retained.flushedBytes = log.flushedBytes
            retained.bytes += added
            bytes += added
        }
        partitions[partition.groupID] = retained
    }

    private mutating func drop(from partition: Partition, through unneeded: LogIndex, ceiling: Int)
    {
        guard var retained = partitions.removeValue(forKey: partition.groupID) else { return }
        catchingUp[partition.groupID] = nil
        var isGivenUp = false
        var dropped: UInt64?
        while let oldest = retained.flushes.first {
            if oldest.index > unneeded.rawValue {
                guard retained.bytes > Self.partitionLimit || bytes > limit else { break }
                if !isGivenUp, oldest.index > partition.replica.catchUpStart?.rawValue ?? .max {
                    // Once the oldest entries that the follower needs are dropped, the later ones
                    // are useless to it.
                    isGivenUp = bytes > ceiling
                    guard isGivenUp else {
                        catchingUp[partition.groupID] = partition
                        break
                    }
                }
            }
            retained.flushes.removeFirst()
            retained.bytes -= oldest.bytes
            bytes -= oldest.bytes
            dropped = oldest.index
        }
        partitions[partition.groupID] = retained
        let flushed = partition.log.flushedRaftIndex
        if unneeded.rawValue >= flushed { dropped = flushed }
        guard let dropped else { return }
        precondition(
            dropped <= flushed,
            "entry \(dropped) is released, but only \(flushed) is flushed"
        )
        partition.replica.truncatePrefix(through: LogIndex(dropped))
    }

    mutating func forget(_ partition: Partition) {
        catchingUp[partition.groupID] = nil
        bytes -= partitions.removeValue(forKey: partition.groupID)?.bytes ?? 0
    }
}

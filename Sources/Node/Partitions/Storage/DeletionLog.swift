import KafkaProtocol
import LogStorage
import NodeCore
import Platform

/// Logs the deletion of records from the partitions that one loop leads.
///
/// Retention also deletes between its checks, after a flush or through a command, so each check
/// reports all deletions since the previous one.
final class DeletionLog {
    private let requests: EventLog
    private let retention: EventLog
    /// The log start per Raft group, as of the last log line or check.
    private var starts: [UInt64: (epoch: LeaderEpoch, offset: Offset)] = [:]

    init(_ log: Logger, clock: any Clock) {
        requests = EventLog(log, clock: clock)
        retention = EventLog(log, clock: clock)
    }

    func requested(of partition: Partition, _ offsets: Range<Offset>) {
        requests.info("records were deleted on request", Self.fields(partition, offsets))
        starts[partition.groupID]?.offset = offsets.upperBound
    }

    func forget(_ partition: Partition) { starts[partition.groupID] = nil }

    /// Runs a check of retention on these partitions.
    func observe(_ partitions: [Partition], during check: () -> Void) {
        let led = partitions.compactMap { partition -> (Partition, LeaderEpoch, Offset)? in
            guard !partition.isInternal, let epoch = partition.leaderEpoch else { return nil }
            let known = starts[partition.groupID].flatMap { $0.epoch == epoch ? $0.offset : nil }
            return (partition, epoch, known ?? partition.log.visibleStartOffset)
        }
        check()
        for (partition, epoch, old) in led {
            let new = partition.log.visibleStartOffset
            starts[partition.groupID] = (epoch, new)
            guard new > old else { continue }
            retention.info("retention deleted records", Self.fields(partition, old..<new))
        }
    }

    private static func fields(
        _ partition: Partition,
        _ offsets: Range<Offset>
    ) -> KeyValuePairs<String, String> {
        [
            "partition": "\(partition.id)", "first": "\(offsets.lowerBound)",
            "last": "\(offsets.upperBound - 1)",
        ]
    }
}

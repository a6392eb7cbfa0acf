import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// Drops deleted records from one loop's full disk before their deletion is final, and reports that.
///
/// The metadata may still list their act as kept, so only this node can warn that an undo lacks them.
final class KeptRecordDrops: @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private let loop: EventLoop
    private let localNode: LocalNode
    private let limiter: LogLimiter
    private var warningEnd: LoopTimer?

    init(shard: PartitionShard) {
        (loop, localNode) = (shard.loop, shard.localNode)
        limiter = LogLimiter(every: .seconds(10), clock: shard.loop.clock)
    }

    /// Returns whether any record was dropped.
    @discardableResult
    func drop(in partition: Partition, before offset: Offset) -> Bool {
        loop.preconditionInEventLoop()
        guard partition.log.dropKeptRecords(before: offset) else { return false }
        limiter.limited { suppressed in
            localNode.log.warning(
                "the disk is full; this replica has dropped records that were kept for undo",
                [
                    "partition": "\(partition.id)", "before": "\(offset)",
                    "suppressed": "\(suppressed)",
                ]
            )
        }
        warn()
        return true
    }

    private func warn() {
        let (conditions, key) = (localNode.conditions, "kept-records-dropped-\(loop.index)")
        let condition = NodeCondition(
            severity: .warning,
            kind: "undo_ended_early",
            message: "the disk stayed full, so this node has dropped deleted records before their"
                + " deletion was final; its log names the partitions, and an undo's plan what is missing"
        )
        conditions.set(key, to: condition)
        warningEnd?.cancel()
        let retention = localNode.published.read { UndoPolicy($0).retention }
        warningEnd = loop.schedule(in: min(retention, 1 << 40).inNanoseconds) {
            conditions.set(key, to: nil)
        }
    }
}

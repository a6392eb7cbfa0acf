import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import Synchronization

/// The disk space that a node's incoming replicas claim, and the report of those that lack it.
package final class IncomingReplicas: Sendable {
    package let filling: FillingReplicas
    let claims = Mutex(SpaceClaims())
    /// By Raft group, the message that says why a replica waits.
    private let waiting = Mutex<[UInt64: String]>([:])
    private let lasting: LastingCondition
    private let log: Logger

    init(log: Logger, clock: any Clock) {
        self.log = log
        lasting = LastingCondition(clock: clock)
        filling = FillingReplicas(log: log, clock: clock)
    }

    package func report(to conditions: NodeConditions, _ metrics: MetricsRegistry) {
        filling.report(to: conditions, metrics)
        conditions.sample { [self] in condition }
        metrics.sampled(
            "chronik_replicas_awaiting_space",
            "Replicas that this node cannot receive until its disk has more free space.",
            kind: .gauge
        ) { [self] in Double(waiting.withLock { $0.count }) }
    }

    private var condition: NodeCondition? {
        waiting.withLock { waiting in
            guard let first = waiting.min(by: { $0.key < $1.key }) else { return nil }
            let count = waiting.count > 1 ? "\(waiting.count) replicas wait for free space; " : ""
            return NodeCondition(
                severity: .warning,
                kind: "replica_does_not_fit",
                message: count + first.value
            )
        }
    }

    /// Why the disk cannot take a replica's ``MissingRecords``; `nil` if they fit.
    ///
    /// Records that the bucket can serve leave as much free as a move does.
    package func shortage(
        toFill partition: Partition,
        with bytes: Int,
        in space: DiskSpace
    )
        -> String?
    {
        var claim = SpaceClaims.Claim(
            groupID: partition.groupID,
            priority: partition.fillsUrgently ? .refill : .move
        )
        claim.bytes = max(0, bytes)
        return claims.withLock { $0.shortage(for: claim, in: space) }?.description
    }

    func waits(_ partition: Partition, because cause: String, canCancel: Bool) {
        let remedy =
            partition.groupID == MetadataPartition.groupID
            ? "remove other programs' files, since this node learns of no deletion until then"
            : "delete data and run `chronik undo purge --topic TOPIC`"
        let message =
            "the replica of \(partition.id) does not fit: \(cause). It is copied once there is free"
            + " space: enlarge the disk, or \(remedy)"
            + (canCancel ? "; or end the move with `chronik cluster reassign --cancel`" : "")
        waiting.withLock { $0[partition.groupID] = message }
        lasting.holds(because: "\(partition.groupID)") { log.warning(message) }
    }

    func endWait(of groupID: UInt64) {
        guard waiting.withLock({ $0.removeValue(forKey: groupID) != nil && $0.isEmpty }) else {
            return
        }
        lasting.ended { log.info("no replica waits for free space any more", ["seconds": $0]) }
    }
}

extension SpaceClaims.Shortage: CustomStringConvertible {
    var description: String {
        var text = needed > 0 ? "it needs \(ByteSize.rounded(needed)), and " : ""
        text += "the disk has \(ByteSize.rounded(free)) free"
        if headroom > 0 { text += "; \(ByteSize.rounded(headroom)) must stay free" }
        if claimedByOthers > 0 {
            text += "; other replicas under way need \(ByteSize.rounded(claimedByOthers))"
        }
        return text
    }
}

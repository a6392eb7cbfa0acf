import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Synchronization

/// Reports a node's filling replicas to the health, the metrics and the log.
package final class FillingReplicas: Sendable {
    private struct Replica {
        let id: TopicPartition
        let missing: MissingRecords
        /// Why its last attempt has failed.
        let obstacle: String?

        var message: String {
            let offsets = missing.offsets
            let size = missing.byteCount.map { " (about \(ByteSize.rounded($0)))" } ?? ""
            return "the replica of \(id) is filling: its disk lacks offsets \(offsets.lowerBound)"
                + " to \(offsets.upperBound - 1)\(size). "
                + (obstacle.map { "The copy waits: \($0)" } ?? "They are copied in the background")
        }
    }

    /// The health names at most so many replicas of a node, and counts the others.
    private static let maxListed = 32

    package let copiedBytes = Counter()
    /// By Raft group.
    private let replicas = Mutex<[UInt64: Replica]>([:])
    private let lasting: LastingCondition
    private let log: Logger

    init(log: Logger, clock: any Clock) {
        self.log = log
        lasting = LastingCondition(clock: clock)
    }

    func report(to conditions: NodeConditions, _ metrics: MetricsRegistry) {
        conditions.sampleAll { [self] in warnings }
        metrics.sampled(
            "chronik_replicas_filling",
            "Replicas on this node that lack records of their local retention.",
            kind: .gauge
        ) { [self] in Double(replicas.withLock { $0.count }) }
        metrics.sampled(
            "chronik_replica_filled_bytes_total",
            "Bytes of batches that filling replicas have read from the object store or from peers.",
            kind: .counter
        ) { [self] in Double(copiedBytes.current) }
    }

    /// Those that wait come first.
    private var warnings: [NodeCondition] {
        let all = replicas.withLock { $0 }.sorted { $0.key < $1.key }.map(\.value)
        let ordered = all.filter { $0.obstacle != nil } + all.filter { $0.obstacle == nil }
        var messages = ordered.prefix(Self.maxListed).map(\.message)
        if all.count > Self.maxListed {
            messages.append("also filling: \(counted(all.count - Self.maxListed, "more replica"))")
        }
        return messages.map {
            NodeCondition(severity: .warning, kind: "replica_filling", message: $0)
        }
    }

    package func update(_ partition: Partition, lacking missing: MissingRecords, obstacle: String?)
    {
        let replica = Replica(id: partition.id, missing: missing, obstacle: obstacle)
        replicas.withLock { $0[partition.groupID] = replica }
        guard obstacle != nil else { return }
        lasting.holds(because: "\(partition.groupID)") { log.warning(replica.message) }
    }

    /// The bytes that the node's other replicas are yet to copy, as far as they are known.
    package func missingBytes(besides groupID: UInt64) -> Int {
        replicas.withLock { replicas in
            replicas.reduce(0) { $0 + ($1.key == groupID ? 0 : $1.value.missing.byteCount ?? 0) }
        }
    }

    package func remove(_ groupID: UInt64) {
        guard replicas.withLock({ $0.removeValue(forKey: groupID) != nil && $0.isEmpty }) else {
            return
        }
        lasting.ended { log.info("no replica is filling any more", ["seconds": $0]) }
    }
}

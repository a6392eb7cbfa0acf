import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import Synchronization

/// Reports the compaction that leaders have decided on, and that this node has not yet done.
final class CompactionBacklog: Sendable {
    struct Replica {
        let id: TopicPartition
        let bytes: Int
        let dueSince: MonotonicTime
    }

    private static let warningSeconds = 1800

    private let byLoop = Mutex<[Int: [Replica]]>([:])
    private let clock: any Clock
    private let lasting: LastingCondition

    init(metrics: MetricsRegistry, clock: any Clock) {
        self.clock = clock
        lasting = LastingCondition(clock: clock)
        metrics.sampled(
            "chronik_cleaner_backlog_bytes",
            "Size of the segments whose compaction is due on this node.",
            kind: .gauge
        ) { [self] in Double(replicas.reduce(0) { $0 + $1.bytes }) }
        metrics.sampled(
            "chronik_cleaner_backlog_seconds",
            "The longest time for which the compaction of a replica has been due.",
            kind: .gauge
        ) { [self] in Double(replicas.map(age).max() ?? 0) }
    }

    private var replicas: [Replica] {
        byLoop.withLock { $0 }.sorted { $0.key < $1.key }.flatMap(\.value)
    }

    private func age(of replica: Replica) -> Int {
        Int((clock.monotonic - replica.dueSince).wholeSeconds)
    }

    /// Replaces one loop's part of the backlog.
    func update(_ own: [Replica], of loop: Int, in conditions: NodeConditions, log: Logger) {
        byLoop.withLock { $0[loop] = own }
        let warning = warning
        conditions.set("compaction", to: warning)
        guard let warning else {
            return lasting.ended { log.info("compaction is no longer behind", ["seconds": $0]) }
        }
        lasting.holds { log.warning(warning.message) }
    }

    private var warning: NodeCondition? {
        let all = replicas
        guard let oldest = all.min(by: { $0.dueSince < $1.dueSince }),
            age(of: oldest) >= Self.warningSeconds
        else { return nil }
        let bytes = ByteSize.rounded(all.reduce(0) { $0 + $1.bytes })
        let time = TimeUnit.seconds.rounded(age(of: oldest))
        return NodeCondition(
            severity: .warning,
            kind: "compaction_backlog",
            message: """
                compaction is behind by \(bytes) in \(counted(all.count, "replica")), and \
                \(oldest.id) has been due for \(time). Unless the node's log names a failure, raise \
                log.background.bytes.per.second or log.cleaner.dedupe.buffer.size, or add nodes
                """
        )
    }
}

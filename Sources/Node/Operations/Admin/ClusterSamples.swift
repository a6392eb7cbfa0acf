import Admin
import KafkaProtocol
import Platform
import Synchronization

/// The values that a scrape reads from the event loops, kept until the next scrape.
final class ClusterSamples: Sendable {
    struct Values: Sendable {
        var leadsMetadata = false
        var knowsMetadataLeader = false
        var fencedBrokers = 0
        var leaderless = 0
        var underReplicated = 0
        var active = 0
        var damagedSegments = 0
        var healthErrors: [(name: String, value: Int)] = []
        /// This node's first ``ReplicaReport/maxListedDamage`` damaged ranges.
        var damage: [DamagedRecords] = []
        /// Sorted by topic and partition.
        var proposals: [(id: TopicPartition, count: Int)] = []
        var lags: [(id: TopicPartition, nanoseconds: Nanoseconds)] = []
        /// The age of the oldest open transaction, for the partitions that have one.
        var transactionAges: [(id: TopicPartition, seconds: Double)] = []
        var aborted: [(id: TopicPartition, count: Int)] = []
        /// Only partitions that may have lost cached writes.
        var lossTimes: [(id: TopicPartition, milliseconds: Int64)] = []
    }

    private let values = Mutex(Values())

    func set(_ new: Values) { values.withLock { $0 = new } }

    private func read(_ value: (Values) -> Int) -> Double {
        Double(values.withLock { value($0) })
    }

    func register(in registry: MetricsRegistry, nodeID: NodeID) {

        func gauge(_ name: String, _ help: String, _ value: @escaping @Sendable (Values) -> Int) {
            registry.sampled(name, help, kind: .gauge) { [self] in read(value) }
        }
        gauge("raft_metadata_is_leader", "Whether this node leads the metadata.") {
            $0.leadsMetadata ? 1 : 0
        }
        gauge("raft_metadata_has_leader", "Whether this node knows a leader of the metadata.") {
            $0.knowsMetadataLeader ? 1 : 0
        }
        gauge(
            "chronik_fenced_brokers",
            "Brokers from which the metadata leader gets no heartbeats."
        ) {
            $0.fencedBrokers
        }
        gauge("chronik_leaderless_partitions", "Partitions without a leader.") { $0.leaderless }
        gauge(
            "chronik_under_replicated_partitions",
            "Partitions with replicas that are not in sync."
        ) { $0.underReplicated }
        // The second name is the released one.
        for name in ["chronik_raft_active_groups", "chronik_raft_awake_groups"] {
            gauge(name, "Raft groups of this node that are not quiesced.") { $0.active }
        }
        gauge("chronik_damaged_segments", "Segments of this node with unrepaired damage.") {
            $0.damagedSegments
        }
        registry.collected(
            "chronik_health_errors",
            "Errors that make the cluster unhealthy; the metadata leader counts those of all nodes.",
            kind: .gauge,
            labels: ["kind"]
        ) { [self] in
            values.withLock { $0.healthErrors }.map { .init([$0.name], Double($0.value)) }
        }
        registerReplicas(in: registry, node: "\(nodeID)")
        registerTransactions(in: registry)
    }

    private func registerReplicas(in registry: MetricsRegistry, node: String) {
        registry.collected(
            "chronik_damaged_offsets",
            "Offsets in each unrepaired range of this node's segments.",
            kind: .gauge,
            labels: ["topic", "partition", "file", "first_offset", "last_offset"]
        ) { [self] in
            values.withLock { $0.damage }.map { range in
                let (first, end) = (range.offsets.lowerBound, range.offsets.upperBound)
                return .init(
                    [range.topic, "\(range.partition)", range.file, "\(first)", "\(end - 1)"],
                    Double(end - first)
                )
            }
        }
        registry.collected(
            "raft_proposals_total",
            "Entries that this node appended to a partition's log as its leader.",
            kind: .counter,
            labels: ["node_id", "topic", "partition"]
        ) { [self] in
            values.withLock { $0.proposals }.map {
                .init([node, $0.id.topic, "\($0.id.partition)"], Double($0.count))
            }
        }
        registry.collected(
            "raft_log_replication_lag_seconds",
            "How long the slowest voter has been behind, of partitions this node leads.",
            kind: .gauge,
            labels: ["topic", "partition"]
        ) { [self] in
            values.withLock { $0.lags }.map {
                .init([$0.id.topic, "\($0.id.partition)"], $0.nanoseconds.fractionalSeconds)
            }
        }
        registry.collected(
            "chronik_cached_write_loss_timestamp_seconds",
            "When a partition last recorded a possible loss of cached writes, per replica of this node.",
            kind: .gauge,
            labels: ["topic", "partition"]
        ) { [self] in
            values.withLock { $0.lossTimes }.map {
                .init([$0.id.topic, "\($0.id.partition)"], Double($0.milliseconds / 1_000))
            }
        }
    }

    private func registerTransactions(in registry: MetricsRegistry) {
        registry.collected(
            "chronik_partition_oldest_transaction_age_seconds",
            "Age of the oldest open transaction, per replica of this node that has one.",
            kind: .gauge,
            labels: ["topic", "partition"]
        ) { [self] in
            values.withLock { $0.transactionAges }.map {
                .init([$0.id.topic, "\($0.id.partition)"], $0.seconds)
            }
        }
        registry.collected(
            "chronik_partition_aborted_transactions",
            "Aborted transactions in the log, per replica of this node that has any.",
            kind: .gauge,
            labels: ["topic", "partition"]
        ) { [self] in
            values.withLock { $0.aborted }.map {
                .init([$0.id.topic, "\($0.id.partition)"], Double($0.count))
            }
        }
    }
}

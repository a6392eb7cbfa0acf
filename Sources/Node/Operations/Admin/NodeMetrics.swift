import ClusterMetadata
import LogStorage
import NodeCore
import Platform

/// Registers metrics that need no counter, because they are read at each scrape.
package enum NodeMetrics {
    /// A scrape never waits for the disk, so it shows a deletion only at the next scrape.
    package static func register(
        in registry: MetricsRegistry,
        _ quarantine: Quarantine,
        on worker: Worker
    ) {
        registry.sampled(
            "chronik_quarantine_bytes",
            "Size of the files in the quarantine, which only an operator deletes.",
            kind: .gauge
        ) {
            let bytes = quarantine.bytes
            if bytes > 0 { worker.execute { quarantine.measure() } }
            return Double(bytes)
        }
    }

    static func register(in registry: MetricsRegistry, _ conditions: NodeConditions) {
        registry.collected(
            "chronik_node_conditions",
            "Conditions that this node reports to the health.",
            kind: .gauge,
            labels: ["kind", "severity"]
        ) {
            Dictionary(grouping: conditions.all) { [$0.kind, "\($0.severity)"] }
                .sorted { $0.key.lexicographicallyPrecedes($1.key) }
                .map { .init($0.key, Double($0.value.count)) }
        }
    }

    package static func register(
        in registry: MetricsRegistry,
        budget: MemoryBudget,
        published: PublishedImage,
        leaders: LeaderTable,
        supportedLevel: FeatureLevel
    ) {
        registry.sampled(
            "chronik_memory_held_bytes",
            "Memory of requests in progress, batches not yet in segments, and unsent responses.",
            kind: .gauge
        ) { Double(budget.heldBytes) }
        registry.sampled(
            "chronik_feature_level",
            "The finalized feature level, as this node has applied it.",
            kind: .gauge
        ) { Double(published.read { $0.featureLevel.rawValue }) }
        registry.sampled(
            "chronik_feature_level_supported",
            "The highest feature level this node accepts.",
            kind: .gauge
        ) { Double(supportedLevel.rawValue) }
        registry.sampled("chronik_topics", "Topics in the cluster.", kind: .gauge) {
            Double(published.current.topicCount)
        }
        registry.sampled("chronik_partitions", "Partitions in the cluster.", kind: .gauge) {
            Double(KeptTopics(published.current).livePartitionCount)
        }
        registry.sampled(
            "chronik_leader_partitions",
            "Partitions this node leads, the metadata's own among them.",
            kind: .gauge
        ) {
            let image = published.current
            return Double(leaders.groups.led.count { !image.topics.isKept(group: $0) })
        }
    }
}

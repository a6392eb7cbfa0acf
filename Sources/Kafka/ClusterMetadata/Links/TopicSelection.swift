/// The topics that a source keeps for its own operation, which mean nothing to another cluster.
///
/// Other names that begin with two underscores are applications', such as Kafka Connect's.
package enum SourceOwnedTopics {
    /// The brokers' own logs, which no client may write.
    private static let logs: Set = [
        "__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata",
        InternalTopic.clusterMetadata.rawValue,
    ]
    /// Not marked as internal; most are written all the time, so no cut-over would find them idle.
    private static let services = NameFilter(include: [
        "__remote_log_metadata", "__amazon_msk_canary*", "__confluent.support.metrics",
        "__redpanda.*", "__CruiseControlMetrics", "__KafkaCruiseControl*", "__strimzi*",
    ])

    package static func contains(_ name: String) -> Bool {
        name.hasPrefix("__") && (isLog(name) || services.matches(name))
    }

    /// Whether no link can mirror it, even on request.
    package static func isLog(_ name: String) -> Bool { logs.contains(name) }
}

extension NameFilter {
    /// Whether a link with this filter mirrors the topic; wildcards never match
    /// ``SourceOwnedTopics``.
    package func selects(topic name: String) -> Bool {
        guard matches(name) else { return false }
        return !SourceOwnedTopics.contains(name)
            || (include.contains(name) && !SourceOwnedTopics.isLog(name))
    }
}

import Platform

/// The metrics of ``TopicAndGroupMetrics``.
enum SeriesFamily: Int, CaseIterable, Sendable {
    case diskTotal, diskFree, diskUsed, brokers, brokerInfo
    case topicPartitions, topicSize, topicRecordsIn, topicBytesIn, topicRecordsOut, topicBytesOut
    case partitionEnd, partitionStart, partitionSize, partitionLeader, partitionLeaderIsPreferred
    case partitionReplicas, partitionInSync, partitionUnderReplicated
    case groupMembers, groupOffset, groupOffsetSum, groupLag, groupLagSum
    case groupReadableLag, groupLagSeconds, groupMaxLagSeconds, groupRebalances, groupsInState

    /// Prometheus reserves `_sum` for histograms, so kafka_exporter's gauges of that name are untyped.
    var definition: (name: String, kind: MetricsRegistry.Kind?, labels: [String], help: String) {
        switch self {
        case .diskTotal:
            ("chronik_disk_total_bytes", .gauge, [], "Size of the data directory's volume.")
        case .diskFree:
            ("chronik_disk_free_bytes", .gauge, [], "Free space on the data directory's volume.")
        case .diskUsed:
            (
                "chronik_disk_used_bytes", .gauge, [],
                "Used and reserved space on the data directory's volume."
            )
        case .brokers: ("kafka_brokers", .gauge, [], "Brokers that are registered and not fenced.")
        case .brokerInfo:
            (
                "kafka_broker_info", .gauge, ["id", "address"],
                "1 for each broker that is registered and not fenced."
            )
        case .topicPartitions:
            ("kafka_topic_partitions", .gauge, ["topic"], "Partitions of the topic.")
        case .topicSize:
            (
                "chronik_topic_size_bytes", .gauge, ["topic"],
                "Size of the topic's replicas on this node's disk."
            )
        case .topicRecordsIn:
            (
                "chronik_topic_records_in_total", .counter, ["topic"],
                "Records produced to the topic on this node."
            )
        case .topicBytesIn:
            (
                "chronik_topic_bytes_in_total", .counter, ["topic"],
                "Bytes of batches produced to the topic on this node."
            )
        case .topicRecordsOut:
            (
                "chronik_topic_records_out_total", .counter, ["topic"],
                "Offsets of the topic fetched from this node."
            )
        case .topicBytesOut:
            (
                "chronik_topic_bytes_out_total", .counter, ["topic"],
                "Bytes of the topic's batches fetched from this node."
            )
        case .partitionEnd:
            (
                "kafka_topic_partition_current_offset", .gauge, ["topic", "partition"],
                "High watermark of the partition."
            )
        case .partitionStart:
            (
                "kafka_topic_partition_oldest_offset", .gauge, ["topic", "partition"],
                "Log start offset of the partition."
            )
        case .partitionSize:
            (
                "chronik_partition_size_bytes", .gauge, ["topic", "partition"],
                "Size of the partition on its leader's disk."
            )
        case .partitionLeader:
            (
                "kafka_topic_partition_leader", .gauge, ["topic", "partition"],
                "Id of the partition's leader."
            )
        case .partitionLeaderIsPreferred:
            (
                "kafka_topic_partition_leader_is_preferred", .gauge, ["topic", "partition"],
                "1 if the partition's first replica leads it."
            )
        case .partitionReplicas:
            (
                "kafka_topic_partition_replicas", .gauge, ["topic", "partition"],
                "Replicas of the partition."
            )
        case .partitionInSync:
            (
                "kafka_topic_partition_in_sync_replica", .gauge, ["topic", "partition"],
                "In-sync replicas of the partition."
            )
        case .partitionUnderReplicated:
            (
                "kafka_topic_partition_under_replicated_partition", .gauge, ["topic", "partition"],
                "1 if a replica of the partition is not in sync."
            )
        case .groupMembers:
            ("kafka_consumergroup_members", .gauge, ["consumergroup"], "Members of the group.")
        case .groupRebalances:
            (
                "chronik_consumergroup_rebalances_total", .counter, ["consumergroup"],
                "Generation or epoch of the group, which each rebalance raises."
            )
        case .groupsInState:
            ("chronik_groups", .gauge, ["type", "state"], "Groups that this node coordinates.")
        case .groupOffset:
            (
                "kafka_consumergroup_current_offset", .gauge,
                ["consumergroup", "topic", "partition"], "Offset that the group has committed."
            )
        case .groupOffsetSum:
            (
                "kafka_consumergroup_current_offset_sum", nil, ["consumergroup", "topic"],
                "Sum of the group's committed offsets in the topic."
            )
        case .groupLag:
            (
                "kafka_consumergroup_lag", .gauge, ["consumergroup", "topic", "partition"],
                "Offsets in the log between the group's commit and the high watermark."
            )
        case .groupLagSum:
            (
                "kafka_consumergroup_lag_sum", nil, ["consumergroup", "topic"],
                "Sum of the group's lag in the topic."
            )
        case .groupReadableLag:
            (
                "chronik_consumergroup_readable_lag", .gauge, ["consumergroup", "topic"],
                "The group's lag in the topic's partitions that have a record left to read."
            )
        case .groupLagSeconds:
            (
                "chronik_consumergroup_lag_seconds", .gauge,
                ["consumergroup", "topic", "partition"],
                "Age of the oldest record that the group has not committed."
            )
        case .groupMaxLagSeconds:
            (
                "chronik_consumergroup_max_lag_seconds", .gauge, ["consumergroup", "topic"],
                "Age of the topic's oldest record that the group has not committed."
            )
        }
    }
}

// These switches have no default, so that new state cannot be added without a row in the inventory.

extension MetadataRecord {
    /// `nil` for records about the cluster's own nodes, replicas and bucket, which no event
    /// carries.
    package var kind: StateKind? {
        switch self {
        // The brokers' dynamic configuration has the topics' defaults.
        case .topic, .partition, .topicConfig, .removeTopic, .brokerConfig, .partitionState,
            .removedTopics, .epochFloor:
            .topic
        case .entityConfig(.broker, _, _): nil
        case .entityConfig(.group, _, _): .groupConfiguration
        case .entityConfig(.clientMetrics, _, _): .clientMetrics
        case .producerIDs, .counters: .producers
        case .security(.credential), .security(.removeCredential), .security(.bootstrapMark): .user
        case .security(.acl), .security(.removeAcl), .policy(.cluster): .acl
        case .security(.quota): .quota
        case .delegationToken: .delegationToken
        case .link: .link
        case .table: .table
        case .undo: .records
        case .broker, .brokerRegistration, .brokerState, .brokerReplacement, .removeBroker,
            .brokerListeners, .brokerStatus, .brokerSnapshot, .removedNode, .recovery, .leaderships,
            .assignment, .featureLevel, .bucketClaim, .bucketGenerations, .restore, .policy(.node),
            .clusterIdentity, .firstLevel, .snapshot, .balancer:
            nil
        }
    }
}

extension InternalTopic {
    /// The kinds of state that are lost with the topic's newest records.
    package var kinds: [StateKind] {
        switch self {
        case .clusterMetadata:
            [
                .topic, .groupConfiguration, .producers, .acl, .quota, .user, .delegationToken,
                .clientMetrics, .link, .table,
            ]
        case .consumerOffsets: [.positions, .deliveryState]
        case .transactionState: [.producers]
        }
    }
}

import Bytes
import KafkaProtocol
import KafkaWire

/// One change of the cluster's metadata, as stored in the metadata group's log.
///
/// The meaning of a record type and version never changes; new information needs a new type or
/// version, and a ``requiredLevel``.
package enum MetadataRecord: Equatable, Sendable {
    case topic(id: KafkaUUID, name: String)
    case partition(
        topicID: KafkaUUID,
        index: Int32,
        groupID: UInt64,
        replicas: [NodeID]
    )
    /// A `nil` value removes the override.
    case topicConfig(topicID: KafkaUUID, key: String, value: String?)
    case brokerConfig(key: String, value: String?)
    case entityConfig(ConfigEntity, key: String, value: String?)
    case removeTopic(id: KafkaUUID)
    /// The current or else the next topic of this name has leader epochs above this value; `nil`
    /// means the next topic of every name.
    case epochFloor(topic: String?, LeaderEpoch)
    /// Producer ids below `next` are allocated.
    case producerIDs(next: Int64)
    /// The only broker of a standalone node.
    case broker(id: NodeID, host: String, port: UInt16, rack: String?)
    case brokerRegistration(BrokerRegistration, epoch: BrokerEpoch)
    /// Counts only for the registration of that epoch.
    case brokerState(id: NodeID, epoch: BrokerEpoch, isFenced: Bool, isStopping: Bool)
    /// The data directory is declared lost, so another may register under the id.
    case brokerReplacement(id: NodeID, directoryID: KafkaUUID)
    case removeBroker(id: NodeID, epoch: BrokerEpoch)
    case brokerListeners(BrokerListeners)
    case brokerStatus(id: NodeID, BrokerStatus)
    case removedNode(RemovedNode)
    /// Needs ``FeatureLevel/level3``.
    case recovery(RecoveryRecord)
    case leaderships([GroupLeadership])
    case assignment(groupID: UInt64, ReplicaAssignment)
    /// Precedes every record of that level, so a node that cannot read them stops here.
    case featureLevel(FeatureLevel)
    case bucketClaim(BucketClaim)
    case bucketGenerations(BucketGenerations)
    case restore(ClusterRestore)
    case security(SecurityRecord)
    case policy(PolicyRecord)
    case link(LinkRecord)
    /// Needs ``FeatureLevel/level4``.
    case undo(UndoRecord)
    case balancer(BalancerRecord)
    case delegationToken(DelegationTokenRecord)
    case table(TableRecord)

    // These records occur only in snapshots.
    case partitionState(topicID: KafkaUUID, MetadataImage.Partition)
    case brokerSnapshot(MetadataImage.Broker)
    case counters(nextGroupID: UInt64, nextProducerID: Int64, nextBrokerEpoch: BrokerEpoch)
    case removedTopics([KafkaUUID])

    /// Only the first counts.
    case clusterIdentity(ClusterIdentity)
    /// The level at which the cluster registered its first node; only the first counts.
    case firstLevel(FeatureLevel)

    /// A piece of a ``MetadataSnapshot`` of all earlier records in the log; all pieces are in one
    /// batch. It has an effect only if the log begins with it.
    case snapshot(piece: ByteSlice)

    /// The feature level below which the controller refuses to decide this record.
    var requiredLevel: FeatureLevel {
        switch self {
        case .topic, .partition, .topicConfig, .brokerConfig, .removeTopic, .producerIDs, .broker,
            .brokerRegistration, .brokerState, .brokerReplacement, .removeBroker, .leaderships,
            .assignment, .featureLevel, .partitionState, .brokerSnapshot, .counters, .removedTopics,
            .snapshot:
            .initial
        // These only follow from earlier records of their level, which replay does not check.
        case .recovery, .undo(.topic), .undo(.end): .initial
        case .entityConfig, .brokerListeners, .brokerStatus, .removedNode, .bucketClaim, .restore,
            .security:
            .level2
        case .epochFloor, .bucketGenerations, .policy, .link, .clusterIdentity: .level3
        case .firstLevel, .balancer(.emptied), .table: .level6
        case .undo(.positions), .undo(.remains), .balancer, .delegationToken: .level5
        case .undo: .level4
        }
    }
}

/// The leadership of one Raft group.
package struct GroupLeadership: Sendable, Equatable {
    package var groupID: UInt64
    package var leadership: PartitionLeadership

    package init(groupID: UInt64, _ leadership: PartitionLeadership) {
        self.groupID = groupID
        self.leadership = leadership
    }

    /// The maximum number of reports per record, so that a record fits in a batch.
    package static let perRecord = 1_000
}

import Bytes
import KafkaProtocol
import KafkaWire

/// One change of the cluster's metadata, as stored in the metadata group's log.
///
/// The meaning of a record type and version never changes; new information needs a new type or
/// version.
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
    /// Needs ``FeatureLevel/level2``.
    case entityConfig(ConfigEntity, key: String, value: String?)
    case removeTopic(id: KafkaUUID)
    /// The current or else the next topic of this name has leader epochs above this value; `nil`
    /// means the next topic of every name. Needs ``FeatureLevel/level3``.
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
    /// Needs ``FeatureLevel/level2``.
    case brokerListeners(BrokerListeners)
    /// Needs ``FeatureLevel/level2``.
    case brokerStatus(id: NodeID, BrokerStatus)
    /// Needs ``FeatureLevel/level2``.
    case removedNode(RemovedNode)
    /// Needs ``FeatureLevel/level3``.
    case recovery(RecoveryRecord)
    case leaderships([GroupLeadership])
    case assignment(groupID: UInt64, ReplicaAssignment)
    /// Precedes every record of that level, so a node that cannot read them stops here.
    case featureLevel(FeatureLevel)
    /// Needs ``FeatureLevel/level2``.
    case bucketClaim(BucketClaim)
    /// Needs ``FeatureLevel/level3``.
    case bucketGenerations(BucketGenerations)
    /// Needs ``FeatureLevel/level2``.
    case restore(ClusterRestore)
    /// Needs ``FeatureLevel/level2``.
    case security(SecurityRecord)
    /// Needs ``FeatureLevel/level3``.
    case policy(PolicyRecord)
    /// Needs ``FeatureLevel/level3``.
    case link(LinkRecord)
    /// Needs ``FeatureLevel/level4``.
    case undo(UndoRecord)
    /// Needs ``FeatureLevel/level5``.
    case balancer(BalancerRecord)
    /// Needs ``FeatureLevel/level5``.
    case delegationToken(DelegationTokenRecord)

    // These records occur only in snapshots.
    case partitionState(topicID: KafkaUUID, MetadataImage.Partition)
    case brokerSnapshot(MetadataImage.Broker)
    case counters(nextGroupID: UInt64, nextProducerID: Int64, nextBrokerEpoch: BrokerEpoch)
    case removedTopics([KafkaUUID])

    /// From feature level 3 on; only the first counts.
    case clusterIdentity(ClusterIdentity)

    /// A piece of a ``MetadataSnapshot`` of all earlier records in the log; all pieces are in one
    /// batch. It has an effect only if the log begins with it.
    case snapshot(piece: ByteSlice)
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

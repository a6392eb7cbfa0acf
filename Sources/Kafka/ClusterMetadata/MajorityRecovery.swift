import KafkaProtocol
import KafkaWire
import Platform

/// Rewrites the metadata so that the survivors of a lost majority can continue.
extension MetadataImage {
    /// More producer ids, broker epochs and Raft groups than the lost records can have allocated.
    private static let counterMargin: Int64 = 1 << 32

    /// The number of recoveries, each of which may have lost committed records.
    var recoveryCount: Int64 { nextBrokerEpoch.rawValue / Self.counterMargin }

    /// Without users, ACLs and quotas, for a file that leaves the data directory.
    package var withoutSecurity: MetadataImage {
        var image = self
        image.security = SecurityState()
        return image
    }

    /// Keeps only the survivors, each under its new directory id, and removes every old directory.
    ///
    /// - Parameters:
    ///   - survivors: Their new directory ids, by node id.
    ///   - sources: By Raft group, the node whose log counts; it begins as the only voter, and the
    ///     other surviving replicas are added anew. A group without one stays offline.
    ///   - epoch: Above every leader epoch of the old cluster.
    package mutating func recover(
        survivors: [NodeID: KafkaUUID],
        sources: [UInt64: NodeID],
        epoch: LeaderEpoch
    ) {
        replay(.featureLevel(.level2))
        replay(
            .counters(
                nextGroupID: nextGroupID &+ UInt64(Self.counterMargin),
                nextProducerID: nextProducerID &+ Self.counterMargin,
                nextBrokerEpoch: BrokerEpoch(nextBrokerEpoch.rawValue &+ Self.counterMargin)
            )
        )
        for broker in brokers {
            var registration = broker.registration
            let id = survivors[broker.id] == nil ? broker.id : -1
            replay(.removedNode(RemovedNode(id: id, directoryID: registration.directoryID)))
            guard let directoryID = survivors[broker.id] else {
                replay(.removeBroker(id: broker.id, epoch: broker.epoch))
                continue
            }
            registration.directoryID = directoryID
            let survivor = Broker(registration: registration, epoch: broker.epoch, isFenced: true)
            replay(.brokerSnapshot(survivor))
        }
        if featureLevel >= .level3 { recordRecovery() }
        for group in allGroups {
            modifyAssignment(ofGroup: group) {
                $0 = $0.recovered(
                    from: sources[group],
                    survivors: Set(survivors.keys),
                    epoch: epoch
                )
            }
        }
    }

    private mutating func recordRecovery() {
        replay(.recovery(.heldPoints(recovery.heldPoints, awaitsAnother: bucketClaim != nil)))
        for topic in storedTopics {
            let factor = UInt16(
                clamping: topic.partitions.map(\.assignment.target.count).max() ?? 1
            )
            guard factor > recovery.factors[topic.id] ?? 1 else { continue }
            replay(.recovery(.replicationFactor(topicID: topic.id, factor)))
        }
    }
}

extension MetadataImage.Partition {
    fileprivate func recovered(
        from source: NodeID?,
        survivors: Set<NodeID>,
        epoch: LeaderEpoch
    ) -> Self {
        var new: ReplicaAssignment
        if let source {
            let others = assignment.target.filter { $0 != source && survivors.contains($0) }
            new = ReplicaAssignment(replicas: [source]).retargeted([source] + others)
        } else {
            // As after lost disks, no node starts the partition, not even a new node with one of
            // these ids.
            new = ReplicaAssignment(replicas: replicas, renewing: replicas)
        }
        new.revision = assignment.revision &+ 1
        let initialVoters = source.map { [$0] } ?? []
        return Self(
            index: index,
            groupID: groupID,
            firstReplicas: source == nil ? firstReplicas : initialVoters,
            initialVoters: initialVoters,
            assignment: new,
            leadership: PartitionLeadership(
                leader: source ?? -1,
                epoch: epoch,
                inSync: initialVoters
            )
        )
    }
}

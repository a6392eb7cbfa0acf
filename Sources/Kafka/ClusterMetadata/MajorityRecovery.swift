import KafkaProtocol
import KafkaWire
import Platform

/// Rewrites the metadata so that the survivors of a lost majority can continue.
package enum MajorityRecovery {
    /// More producer ids, broker epochs and Raft groups than the lost records can have allocated.
    private static let counterMargin: Int64 = 1 << 32

    /// The number of recoveries, each of which may have lost committed records.
    static func count(in image: MetadataImage) -> Int64 {
        image.registry.nextBrokerEpoch.rawValue / Self.counterMargin
    }

    /// Keeps only the survivors, each under its new directory id, and removes every old directory.
    ///
    /// - Parameters:
    ///   - image: The metadata that the survivors have.
    ///   - survivors: Their new directory ids, by node id.
    ///   - sources: By Raft group, the node whose log counts; it begins as the only voter, and the
    ///     other surviving replicas are added anew. A group without one stays offline.
    ///   - epoch: Above every leader epoch of the old cluster.
    package static func recover(
        _ image: inout MetadataImage,
        survivors: [NodeID: KafkaUUID],
        sources: [UInt64: NodeID],
        epoch: LeaderEpoch
    ) {
        image.replay(.featureLevel(.level2))
        image.replay(
            .counters(
                nextGroupID: image.nextGroupID &+ UInt64(Self.counterMargin),
                nextProducerID: image.nextProducerID &+ Self.counterMargin,
                nextBrokerEpoch: BrokerEpoch(
                    image.registry.nextBrokerEpoch.rawValue &+ Self.counterMargin
                )
            )
        )
        for broker in image.brokers {
            var registration = broker.registration
            let id = survivors[broker.id] == nil ? broker.id : -1
            image.replay(.removedNode(RemovedNode(id: id, directoryID: registration.directoryID)))
            guard let directoryID = survivors[broker.id] else {
                image.replay(.removeBroker(id: broker.id, epoch: broker.epoch))
                continue
            }
            registration.directoryID = directoryID
            let survivor = MetadataImage.Broker(
                registration: registration,
                epoch: broker.epoch,
                isFenced: true
            )
            image.replay(.brokerSnapshot(survivor))
        }
        if image.featureLevel >= .level3 { recordRecovery(in: &image) }
        for group in image.topics.allGroups {
            image.modifyAssignment(ofGroup: group) {
                $0 = $0.recovered(
                    from: sources[group],
                    survivors: Set(survivors.keys),
                    epoch: epoch
                )
            }
        }
    }

    private static func recordRecovery(in image: inout MetadataImage) {
        image.replay(
            .recovery(
                .heldPoints(image.recovery.heldPoints, awaitsAnother: image.bucketClaim != nil)
            )
        )
        for topic in image.storedTopics {
            let factor = UInt16(
                clamping: topic.partitions.map(\.assignment.target.count).max() ?? 1
            )
            guard factor > image.recovery.factors[topic.id] ?? 1 else { continue }
            image.replay(.recovery(.replicationFactor(topicID: topic.id, factor)))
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

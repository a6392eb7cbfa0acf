import KafkaProtocol
import KafkaWire
import Platform

/// Replays the records about brokers.
extension MetadataImage {
    mutating func replayBroker(_ record: MetadataRecord) {
        switch record {
        case .broker(let id, let host, let port, let rack):
            // This record comes from a standalone node's log, and has no directory id.
            let registration = BrokerRegistration(
                id: id,
                directoryID: .zero,
                incarnation: .zero,
                kafka: BrokerEndpoint(host: host, port: port),
                raft: BrokerEndpoint(host: "", port: 0),
                rack: rack
            )
            put(Broker(registration: registration, epoch: 0))
        case .brokerRegistration(let registration, let epoch):
            nextBrokerEpoch = max(nextBrokerEpoch, epoch.addingOne)
            let known = broker(registration.id)?.registration.directoryID
            let status = broker(registration.id)?.status ?? .active
            put(Broker(registration: registration, epoch: epoch, status: status))
            if let known, known != .zero, known != registration.directoryID {
                renewReplicas(on: registration.id)
            }
        case .brokerState(let id, let epoch, let isFenced, let isStopping):
            modifyBroker(id, epoch) { broker in
                broker.isFenced = isFenced
                broker.isStopping = isStopping
                // The broker is live again, with the disk that was declared lost.
                if !isFenced { broker.mayBeReplaced = false }
            }
        case .brokerReplacement(let id, let directoryID):
            guard let broker = broker(id), broker.registration.directoryID == directoryID else {
                return
            }
            modifyBroker(id, broker.epoch) { $0.mayBeReplaced = true }
        case .removeBroker(let id, let epoch):
            brokers.removeAll { $0.id == id && $0.epoch == epoch }
            if broker(id) == nil {
                entityConfigs.removeBroker(id)
                balancer.endEmptying(of: [id])
                policies.replay(.node(id, NodePolicy()))
            }
        case .brokerListeners(let given):
            modifyBroker(given.id, given.epoch) { $0.registeredListeners = given.listeners }
        case .brokerStatus(let id, let status):
            guard let broker = broker(id) else { return }
            modifyBroker(id, broker.epoch) { $0.status = status }
        case .removedNode(let node):
            nextBrokerEpoch = nextBrokerEpoch.addingOne
            removedNodes = removedNodes.suffix(RemovedNode.limit - 1) + [node]
        case .brokerSnapshot(let broker): put(broker)
        case .recovery, .topic, .partition, .partitionState, .topicConfig, .brokerConfig,
            .removeTopic,
            .policy, .link, .undo, .balancer, .delegationToken, .table,
            .epochFloor,
            .producerIDs, .leaderships, .assignment, .counters, .removedTopics, .snapshot,
            .featureLevel, .entityConfig, .bucketClaim, .bucketGenerations, .restore, .security,
            .clusterIdentity, .firstLevel:
            preconditionFailure("\(record) is not of a broker")
        }
    }

    private mutating func put(_ broker: Broker) {
        brokers.removeAll { $0.id == broker.id }
        let index = brokers.firstIndex { $0.id > broker.id } ?? brokers.endIndex
        brokers.insert(broker, at: index)
    }

    private mutating func modifyBroker(
        _ id: NodeID,
        _ epoch: BrokerEpoch,
        _ change: (inout Broker) -> Void
    ) {
        guard let index = brokers.firstIndex(where: { $0.id == id && $0.epoch == epoch }) else {
            return
        }
        change(&brokers[index])
    }

    /// Renews the replicas of a broker that has returned without its acknowledged entries and
    /// votes.
    ///
    /// The broker must not count as the same voter, so each of its groups removes it and adds it
    /// again.
    private mutating func renewReplicas(on broker: NodeID) {
        var affected: [(UInt64, ReplicaAssignment)] = []
        topics.forEach { _, topic in
            for partition in topic.partitions where partition.replicas.contains(broker) {
                var assignment = partition.assignment
                assignment.renew(broker)
                affected.append((partition.groupID, assignment))
            }
        }
        for (groupID, assignment) in affected {
            modifyAssignment(ofGroup: groupID) { partition in
                partition.assign(assignment)
                partition.leadership.inSync.removeAll { $0 == broker }
            }
        }
    }
}

extension ReplicaAssignment {
    /// The broker may still be a member, so it must leave first; it rejoins only if it is in the
    /// target.
    fileprivate mutating func renew(_ broker: NodeID) {
        guard !renewing.contains(broker) else { return }
        rejoining.removeAll { $0 == broker }
        renewing.append(broker)
        revision &+= 1
    }
}

extension BrokerEpoch {
    /// Saturates instead of trapping; no valid counter reaches the maximum.
    fileprivate var addingOne: Self { self == .max ? .max : Self(rawValue + 1) }
}

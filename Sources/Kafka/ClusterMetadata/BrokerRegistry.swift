import KafkaProtocol
import KafkaWire
import Platform

/// The registered brokers and the removed nodes of a ``MetadataImage``.
package struct BrokerRegistry: Sendable {
    package typealias Broker = MetadataImage.Broker

    /// A change of a broker that other parts of the image must follow.
    enum Change {
        /// The broker has registered with another data directory.
        case replacedDirectory(NodeID)
        /// No broker with this id is registered any more.
        case left(NodeID)
    }

    /// Sorted by id.
    private(set) var all: [Broker] = []
    /// The oldest first.
    package private(set) var removedNodes: [RemovedNode] = []
    /// Also rises with each removed node, so it orders the cluster's member lists.
    package private(set) var nextBrokerEpoch: BrokerEpoch = 1

    // MARK: Reading

    private func broker(_ id: NodeID) -> Broker? { all.first { $0.id == id } }

    /// Throws unless the broker is registered, and with `epoch` if one is given.
    func registeredBroker(_ id: NodeID, epoch: BrokerEpoch? = nil) throws(MetadataError) -> Broker {
        guard let broker = broker(id) else {
            throw .init(.brokerIdNotRegistered, "no broker \(id) is registered")
        }
        guard epoch == nil || epoch == broker.epoch else {
            throw .init(
                .staleBrokerEpoch,
                "broker \(id) registered with epoch \(broker.epoch), not \(epoch ?? -1)"
            )
        }
        return broker
    }

    /// Checks the replicas that a request names; until a broker registers, `nodeID` is the only one.
    func checkReplicas(_ replicas: [NodeID], nodeID: NodeID) throws(MetadataError) {
        guard !replicas.isEmpty else {
            throw .init(.invalidReplicaAssignment, "a partition has at least one replica")
        }
        let known = all.isEmpty ? [nodeID] : all.map(\.id)
        // A list longer than `known` fails within that many steps.
        for (index, replica) in replicas.enumerated() {
            guard known.contains(replica) else {
                throw .init(
                    .invalidReplicaAssignment,
                    "no broker \(replica) is registered, only \(known)"
                )
            }
            guard !replicas[..<index].contains(replica) else {
                throw .init(.invalidReplicaAssignment, "the replicas name broker \(replica) twice")
            }
        }
    }

    /// The view never sends a client to a fenced broker.
    package func clientView(of partition: MetadataImage.Partition) -> ClientPartitionView {
        let leadership = partition.leadership
        let isOffline = { (id: NodeID) in self.broker(id).map(\.isFenced) ?? true }
        let offline = partition.replicas.filter(isOffline)
        let hasLeader = leadership.leader >= 0 && !isOffline(leadership.leader)
        return ClientPartitionView(
            leader: hasLeader ? leadership.leader : -1,
            leaderEpoch: leadership.epoch,
            replicas: partition.replicas,
            inSync: leadership.inSync.filter {
                partition.replicas.contains($0) && !offline.contains($0)
            },
            offline: offline
        )
    }

    /// Whether the partition has had no leader yet, and enough of its replicas are up to elect one.
    package func expectsFirstLeader(of partition: MetadataImage.Partition) -> Bool {
        guard partition.leadership.leader < 0 else { return false }
        let voters = partition.firstReplicas
        return voters.count { broker($0)?.isFenced == false } > voters.count / 2
    }

    /// The replicas whose data directory was declared lost, and that may still be members.
    package func lostReplicas(of assignment: ReplicaAssignment) -> [NodeID] {
        assignment.replicas.filter {
            assignment.renewing.contains($0) || broker($0)?.mayBeReplaced == true
        }
    }

    // MARK: Replaying

    mutating func raiseNextBrokerEpoch(to epoch: BrokerEpoch) {
        nextBrokerEpoch = max(nextBrokerEpoch, epoch)
    }

    mutating func replay(_ record: MetadataRecord) -> Change? {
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
            raiseNextBrokerEpoch(to: epoch.addingOne)
            let known = broker(registration.id)?.registration.directoryID
            let status = broker(registration.id)?.status ?? .active
            put(Broker(registration: registration, epoch: epoch, status: status))
            if let known, known != .zero, known != registration.directoryID {
                return .replacedDirectory(registration.id)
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
                return nil
            }
            modifyBroker(id, broker.epoch) { $0.mayBeReplaced = true }
        case .removeBroker(let id, let epoch):
            all.removeAll { $0.id == id && $0.epoch == epoch }
            if broker(id) == nil { return .left(id) }
        case .brokerListeners(let given):
            modifyBroker(given.id, given.epoch) { $0.registeredListeners = given.listeners }
        case .brokerStatus(let id, let status):
            guard let broker = broker(id) else { return nil }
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
        return nil
    }

    private mutating func put(_ broker: Broker) {
        all.removeAll { $0.id == broker.id }
        let index = all.firstIndex { $0.id > broker.id } ?? all.endIndex
        all.insert(broker, at: index)
    }

    private mutating func modifyBroker(
        _ id: NodeID,
        _ epoch: BrokerEpoch,
        _ change: (inout Broker) -> Void
    ) {
        guard let index = all.firstIndex(where: { $0.id == id && $0.epoch == epoch }) else {
            return
        }
        change(&all[index])
    }
}

extension BrokerEpoch {
    /// Saturates instead of trapping; no valid counter reaches the maximum.
    fileprivate var addingOne: Self { self == .max ? .max : Self(rawValue + 1) }
}

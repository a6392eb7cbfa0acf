import KafkaProtocol
import KafkaWire
import Platform

/// Registers, fences, drains and removes brokers.
///
///     registers               up
///     its heartbeats stop     fenced: clients see it as no leader, and it gets no new replica
///     its heartbeats resume   up
///     announces a stop        stopping: it transfers its leaderships
///     registers again         up, with a higher epoch
package enum BrokerManager {
    // MARK: Registration

    /// Returns the broker's epoch.
    package static func register(
        _ broker: BrokerRegistration,
        clusterID: String,
        in draft: inout MetadataDraft
    ) throws(MetadataError) -> BrokerEpoch {
        guard draft.settings.clusterID.isEmpty || clusterID == draft.settings.clusterID else {
            throw .init(
                .inconsistentClusterId,
                "node \(broker.id) belongs to cluster '\(clusterID)', this is cluster"
                    + " '\(draft.settings.clusterID)'"
            )
        }
        guard broker.id >= 0, broker.directoryID != .zero, broker.incarnation != .zero else {
            throw .init(
                .invalidRegistration,
                "node \(broker.id) with directory \(broker.directoryID) and incarnation"
                    + " \(broker.incarnation): all three are required"
            )
        }
        guard
            !draft.image.registry.removedNodes.contains(where: {
                $0.directoryID == broker.directoryID
            })
        else {
            throw .init(
                .invalidRegistration,
                "node \(broker.id) was removed from the cluster; start it with an empty data directory"
            )
        }
        try FeatureManager.checkSupport(of: broker, in: draft.image)
        if let known = draft.image.broker(broker.id) {
            // A retry of a registration whose response was lost.
            if known.registration == broker && !known.isStopping {
                if known.isFenced { draft.add([known.state(isFenced: false)]) }
                return known.epoch
            }
            try checkSuccession(of: known, by: broker)
        }
        if let other = draft.image.brokers.first(where: {
            $0.id != broker.id && $0.registration.directoryID == broker.directoryID
        }) {
            throw .init(
                .duplicateBrokerRegistration,
                "node \(broker.id) and node \(other.id) have the same data directory"
                    + " \(broker.directoryID): one is a copy of the other"
            )
        }
        let epoch = draft.image.registry.nextBrokerEpoch
        draft.add([.brokerRegistration(broker, epoch: epoch)])
        return epoch
    }

    private static func checkSuccession(
        of known: MetadataImage.Broker,
        by broker: BrokerRegistration
    ) throws(MetadataError) {
        let old = known.registration
        if old.directoryID == .zero { return }
        if old.directoryID == broker.directoryID {
            // Only one process can lock a directory, so the same id at another address is a copy.
            guard old.raft == broker.raft || !known.isUsable else {
                throw .init(
                    .duplicateBrokerRegistration,
                    "node \(broker.id) at \(broker.raft) has the data directory"
                        + " \(broker.directoryID) of the node \(broker.id) that is alive at"
                        + " \(old.raft)"
                )
            }
            return
        }
        if known.mayBeReplaced { return }
        guard known.isFenced || known.isStopping else {
            throw .init(
                .duplicateBrokerRegistration,
                "node \(broker.id) at \(broker.raft) with data directory \(broker.directoryID):"
                    + " a node \(broker.id) with data directory \(old.directoryID) is alive at"
                    + " \(old.raft)"
            )
        }
        throw .init(
            .duplicateBrokerRegistration,
            "node \(broker.id) has data directory \(broker.directoryID), but registered with"
                + " \(old.directoryID): if that disk is permanently lost, replace the node with"
                + " `chronik cluster replace \(broker.id)`; else start it with its old disk"
        )
    }

    static func register(
        _ given: BrokerListeners,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        try draft.image.require(.level2, for: "a named listener")
        let known = try draft.image.registry.registeredBroker(given.id, epoch: given.epoch)
        if known.registeredListeners != given.listeners { draft.add([.brokerListeners(given)]) }
    }

    /// Gives up a broker's data directory, so that another directory may register under its id.
    static func replace(
        _ id: NodeID,
        directoryID: KafkaUUID,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        let known = try draft.image.registry.registeredBroker(id)
        guard known.registration.directoryID == directoryID else {
            throw .init(
                .invalidRequest,
                "node \(id) has data directory \(known.registration.directoryID), not"
                    + " \(directoryID)"
            )
        }
        guard known.isFenced else {
            throw .init(
                .invalidRequest,
                "node \(id) with data directory \(directoryID) is alive at"
                    + " \(known.registration.raft); stop it before it is replaced"
            )
        }
        if !known.mayBeReplaced {
            draft.add([.brokerReplacement(id: id, directoryID: directoryID)])
        }
    }

    // MARK: Liveness

    /// The metadata leader no longer receives the broker's heartbeats.
    package static func fence(_ id: NodeID, in draft: inout MetadataDraft) {
        guard let broker = draft.image.broker(id), !broker.isFenced else { return }
        draft.add([broker.state(isFenced: true)])
    }

    /// Heartbeats unfence only the incarnation that registered; another one must register itself.
    package static func unfence(_ id: NodeID, incarnation: KafkaUUID, in draft: inout MetadataDraft)
    {
        guard let broker = draft.image.broker(id), broker.isFenced,
            broker.registration.incarnation == incarnation
        else { return }
        draft.add([broker.state(isFenced: false)])
    }

    /// Begins a planned stop, after which the broker is to lead nothing.
    static func beginStop(
        _ id: NodeID,
        epoch: BrokerEpoch,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        let broker = try draft.image.registry.registeredBroker(id, epoch: epoch)
        if !broker.isStopping { draft.add([broker.state(isStopping: true)]) }
    }

    // MARK: Draining and removal

    static func setStatus(
        of id: NodeID,
        to status: BrokerStatus,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        let known = try draft.image.registry.registeredBroker(id)
        if known.status == status { return }
        try PlacementRules(draft.image).checkCanDrain()
        guard known.status != .leaving else {
            throw .init(.invalidRequest, "node \(id) is being removed, which cannot be undone")
        }
        let others = draft.image.brokers.filter { $0.id != id }
        switch status {
        case .active: break
        case .draining:
            guard others.contains(where: { $0.status == .active }) else {
                throw .init(.invalidRequest, "node \(id) is the last that is not draining")
            }
        case .leaving:
            guard known.status == .draining else {
                throw .init(.invalidRequest, "node \(id) is alive; drain it before it is removed")
            }
            try PlacementRules(draft.image).checkWithoutReplicas(id)
            let voters = others.filter { $0.status != .leaving && !$0.mayBeReplaced }
            guard voters.count(where: \.isUsable) > voters.count / 2 else {
                throw .init(
                    .invalidRequest,
                    "without node \(id), no majority of the nodes \(voters.map(\.id)) is up; start"
                        + " or remove the nodes that are down first"
                )
            }
        }
        draft.add([.brokerStatus(id: id, status)])
    }

    /// Unregisters the leaving brokers that are no longer members of the metadata's group.
    package static func finishRemovals(members: GroupMembers, in draft: inout MetadataDraft) {
        let gone = draft.image.brokers.filter { $0.status == .leaving && !members.contains($0.id) }
        draft.add(gone.flatMap { removal(of: $0, in: draft.image) })
    }

    /// Removes a broker that is down and has no replicas.
    static func unregister(
        _ id: NodeID,
        isRetry: Bool,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        if isRetry && draft.image.broker(id) == nil { return }
        let known = try draft.image.registry.registeredBroker(id)
        guard known.isFenced else {
            throw .init(
                .invalidRequest,
                "broker \(id) is alive at \(known.registration.raft); stop it before it is removed"
            )
        }
        try PlacementRules(draft.image).checkWithoutReplicas(id)
        draft.add(Self.removal(of: known, in: draft.image))
    }

    private static func removal(
        of broker: MetadataImage.Broker,
        in image: MetadataImage
    ) -> [MetadataRecord] {
        let removed = RemovedNode(id: broker.id, directoryID: broker.registration.directoryID)
        return [.removeBroker(id: broker.id, epoch: broker.epoch)]
            + (image.featureLevel >= .level2 ? [.removedNode(removed)] : [])
    }
}

extension MetadataError {
    /// Whether a registration is refused permanently.
    ///
    /// All other errors are retriable: no leader, no majority, or a leader whose disk is full.
    package var rejectsRegistration: Bool {
        switch code {
        case .inconsistentClusterId, .duplicateBrokerRegistration, .invalidRegistration,
            .invalidRequest:
            true
        default: false
        }
    }
}

extension MetadataImage.Broker {
    fileprivate func state(isFenced: Bool? = nil, isStopping: Bool? = nil) -> MetadataRecord {
        .brokerState(
            id: id,
            epoch: epoch,
            isFenced: isFenced ?? self.isFenced,
            isStopping: isStopping ?? self.isStopping
        )
    }
}

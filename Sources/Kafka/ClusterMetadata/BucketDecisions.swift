import KafkaProtocol
import KafkaWire

/// The claim to the object store's prefix, and the metadata's part of a restore.
extension MetadataController {
    mutating func handle(_ command: BucketCommand) throws(MetadataError) -> Decision<Void> {
        guard decided.featureLevel >= .level2 else {
            throw .init(
                .invalidRequest,
                "an object store",
                needs: .level2,
                at: decided.featureLevel
            )
        }
        switch command {
        case .claim(let claim):
            let isNew = decided.bucketClaim.map { $0 != claim && $0.written == claim } ?? true
            return decide(isNew ? [.bucketClaim(claim)] : [], ())
        case .replaceGenerations(let old, let new):
            let level = decided.featureLevel
            guard level >= .level3 else {
                throw .init(.invalidRequest, "a bucket's generation", needs: .level3, at: level)
            }
            return decide(decided.bucketGenerations == old ? [.bucketGenerations(new)] : [], ())
        case .beginRestore(let claim, let restore): return try begin(restore, claim: claim)
        case .restoreConfigs(let records): return try restoreConfigs(records)
        case .restoreTopics(let topics): return try restoreTopics(topics)
        case .advanceRestore(let stage):
            var restore = try currentRestore()
            guard restore.stage < stage else { return decide([], ()) }
            restore.stage = stage
            return decide([.restore(restore)], ())
        }
    }

    /// Why a request must wait: it could take the place of something that is yet to be restored.
    func refusalDuringRestore(of request: MetadataCommand.Request) -> MetadataError? {
        guard decided.restore?.stage == .metadata else { return nil }
        switch request {
        case .createTopics, .deleteTopics, .createPartitions, .alterTopicConfigs,
            .alterBrokerConfigs, .alterEntityConfigs, .reassign, .security, .link, .undo:
            return .init(.requestTimedOut, "the cluster's topics are being restored; try again")
        case .registerBroker, .stopBroker, .replaceBroker, .unregisterBroker, .allocateProducerIDs,
            .reportLeaderships, .reportMembers, .survivors, .registerListeners, .bucket,
            .setBrokerStatus:
            return nil
        }
    }

    private func currentRestore() throws(MetadataError) -> ClusterRestore {
        guard let restore = decided.restore else {
            throw .init(.invalidRequest, "the cluster is not being restored")
        }
        return restore
    }

    /// Replaces the claim that a node which was not prepared may have made: an owner had that number
    /// before, so nothing was written under it.
    private mutating func begin(
        _ restore: ClusterRestore,
        claim: BucketClaim
    ) throws(MetadataError) -> Decision<Void> {
        if let begun = decided.restore {
            guard begun.point != restore.point else { return decide([], ()) }
            throw .init(
                .invalidRequest,
                "the cluster is restored from recovery point \(begun.point), and this node was"
                    + " prepared for \(restore.point); empty its data directory and run"
                    + " `chronik-server restore --point \(begun.point)`"
            )
        }
        // A node that was not prepared has served clients without the saved ACLs, and what they
        // granted themselves would apply to the restored topics.
        let users = decided.users
        let hasAccessRules =
            !decided.security.rules.isEmpty || !users.names.allSatisfy(users.isBootstrapUser)
        guard decided.topicCount == 0, !hasAccessRules else {
            let found = decided.topicCount > 0 ? "topics" : "users, ACLs or quotas"
            throw .init(
                .invalidRequest,
                "the cluster has \(found) already, and only a new one can be restored; stop all its"
                    + " nodes and run `chronik-server restore` for an empty data directory on each"
            )
        }
        return decide(
            [.bucketClaim(claim), .restore(restore), .producerIDs(next: restore.firstProducerID)],
            ()
        )
    }

    private mutating func restoreConfigs(
        _ records: [MetadataRecord]
    ) throws(MetadataError) -> Decision<Void> {
        guard try currentRestore().stage == .metadata else { return decide([], ()) }
        var missing: [MetadataRecord] = []
        for record in records {
            switch record {
            case .brokerConfig(let key, let value):
                if decided.brokerConfigs[key] != value { missing.append(record) }
            case .entityConfig(let entity, let key, let value):
                if case .broker(let id) = entity, decided.broker(id) == nil { continue }
                if let refusal = entity.refusal(at: decided.featureLevel) { throw refusal }
                if decided.configs(of: entity)[key] != value { missing.append(record) }
            case .policy(.cluster(let saved)):
                missing.append(.policy(.cluster(try policy(restoring: saved))))
            case .security(let saved):
                if decided.security.stored(for: saved) != saved { missing.append(record) }
            case .link(let saved): missing.append(.link(try restored(saved)))
            default: throw .init(.invalidRequest, "a restored record is not a configuration")
            }
        }
        return decide(missing, ())
    }

    private mutating func restoreTopics(
        _ topics: [MetadataCommand.TopicCreation]
    ) throws(MetadataError) -> Decision<Void> {
        var restore = try currentRestore()
        guard restore.stage == .metadata else { return decide([], ()) }
        // A refusal must leave nothing decided.
        var preview = self
        var records: [MetadataRecord] = []
        for topic in topics where preview.decided.topic(topic.id) == nil {
            let new = NewTopic(
                name: topic.name,
                partitions: topic.partitions,
                replicationFactor: topic.replicationFactor
            )
            records += try preview.createTopic(new, id: topic.id).records
            let configs = topic.configs.map {
                MetadataRecord.topicConfig(topicID: topic.id, key: $0.key, value: $0.value)
            }
            records += preview.decide(configs, ()).records
        }
        guard !records.isEmpty else { return decide([], ()) }
        self = preview
        restore.endGroupID = decided.nextGroupID
        // In one batch, so that no node starts such a partition as an ordinary one.
        return Decision(records: decide([.restore(restore)], ()).records + records, result: ())
    }
}

extension MetadataImage {
    /// The configurations of brokers and groups, and the links, as ``BucketCommand/restoreConfigs(_:)`` takes them.
    package var configRecords: [MetadataRecord] {
        entityConfigs.defaultRecords { _ in true } + entityConfigs.entityRecords
            + links.records.map { .link($0) }
    }
}

import KafkaProtocol
import KafkaWire

/// Decides the claim to the object store's prefix, and the metadata's part of a restore.
package enum BucketManager {
    static func handle(
        _ command: BucketCommand,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        try draft.image.require(.level2, for: "an object store")
        switch command {
        case .claim(let claim):
            let isNew = draft.image.bucketClaim.map { $0 != claim && $0.written == claim } ?? true
            if isNew { draft.add([.bucketClaim(claim)]) }
        case .replaceGenerations(let old, let new):
            try draft.image.require(.level3, for: "a bucket's generation")
            if draft.image.bucketGenerations == old { draft.add([.bucketGenerations(new)]) }
        case .beginRestore(let claim, let restore): try begin(restore, claim: claim, in: &draft)
        case .restoreConfigs(let records): draft.add(try missing(of: records, in: draft.image))
        case .restoreTopics(let topics): try restoreTopics(topics, in: &draft)
        case .advanceRestore(let stage):
            var restore = try currentRestore(in: draft.image)
            guard restore.stage < stage else { return }
            restore.stage = stage
            draft.add([.restore(restore)])
        }
    }

    /// Keeps recovery points from expiring; only the first call after a recovery takes effect.
    package static func holdPoints(_ points: [String], in draft: inout MetadataDraft) {
        let state = draft.image.recovery
        guard state.awaitsHeldPoint else { return }
        draft.add([.recovery(.heldPoints(state.heldPoints + points, awaitsAnother: false))])
    }

    /// Refuses a request that could conflict with metadata that is yet to be restored.
    static func refusalDuringRestore(
        of request: MetadataCommand.Request,
        in image: MetadataImage
    ) -> MetadataError? {
        guard image.restore?.stage == .metadata else { return nil }
        switch request {
        case .createTopics, .deleteTopics, .createPartitions, .alterTopicConfigs,
            .alterBrokerConfigs, .alterEntityConfigs, .reassign, .reassignByPlan, .pin, .security,
            .link, .undo, .delegationToken, .table:
            return .init(.requestTimedOut, "the cluster's topics are being restored; try again")
        case .registerBroker, .stopBroker, .replaceBroker, .unregisterBroker, .allocateProducerIDs,
            .reportLeaderships, .reportMembers, .survivors, .registerListeners, .bucket,
            .setBrokerStatus:
            return nil
        }
    }

    private static func currentRestore(
        in image: MetadataImage
    ) throws(MetadataError) -> ClusterRestore {
        guard let restore = image.restore else {
            throw .init(.invalidRequest, "the cluster is not being restored")
        }
        return restore
    }

    /// Also replaces a claim by a node that was not prepared for the restore.
    ///
    /// An earlier owner of the prefix had that claim's number, so nothing was written under it.
    private static func begin(
        _ restore: ClusterRestore,
        claim: BucketClaim,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        if let begun = draft.image.restore {
            guard begun.point != restore.point else { return }
            throw .init(
                .invalidRequest,
                "the cluster is restored from recovery point \(begun.point), and this node was"
                    + " prepared for \(restore.point); empty its data directory and run"
                    + " `chronik-server restore --point \(begun.point)`"
            )
        }
        if let found = createdByClients(in: draft.image) {
            throw .init(
                .invalidRequest,
                "the cluster has \(found) already, and only a new one can be restored; stop all its"
                    + " nodes and run `chronik-server restore` for an empty data directory on each"
            )
        }
        draft.add([
            .bucketClaim(claim), .restore(restore), .producerIDs(next: restore.firstProducerID),
        ])
    }

    /// Names what clients have created, which keeps a restore from beginning.
    ///
    /// A node that was not prepared has served clients without the saved ACLs, and the rights that
    /// those clients granted themselves would apply to the restored topics.
    private static func createdByClients(in image: MetadataImage) -> String? {
        if image.topicCount > 0 { return "topics" }
        let users = image.users
        if !image.security.rules.isEmpty || !users.names.allSatisfy(users.isBootstrapUser) {
            return "users, ACLs or quotas"
        }
        return image.delegationTokens.count > 0 ? "delegation tokens" : nil
    }

    /// The records that restore those of the saved configurations that the image lacks.
    private static func missing(
        of records: [MetadataRecord],
        in image: MetadataImage
    ) throws(MetadataError) -> [MetadataRecord] {
        guard try currentRestore(in: image).stage == .metadata else { return [] }
        var missing: [MetadataRecord] = []
        for record in records {
            switch record {
            case .brokerConfig(let key, let value):
                if image.brokerConfigs[key] != value { missing.append(record) }
            case .entityConfig(let entity, let key, let value):
                if case .broker(let id) = entity, image.broker(id) == nil { continue }
                if let refusal = entity.refusal(at: image.featureLevel) { throw refusal }
                if image.configs(of: entity)[key] != value { missing.append(record) }
            case .policy(.cluster(let saved)):
                missing.append(.policy(.cluster(try PolicyManager.restored(saved, in: image))))
            case .security(let saved):
                if image.security.stored(for: saved) != saved { missing.append(record) }
            case .link(let saved): missing.append(.link(try LinkManager.restored(saved, in: image)))
            case .firstLevel:
                if image.firstLevel == nil, image.featureLevel >= .level6 { missing.append(record) }
            case .table(.table(let saved)):
                try image.require(.level6, for: "a table")
                if image.tables[saved.folder] == nil { missing.append(record) }
            default: throw .init(.invalidRequest, "a restored record is not a configuration")
            }
        }
        return missing
    }

    private static func restoreTopics(
        _ topics: [MetadataCommand.TopicCreation],
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        var restore = try currentRestore(in: draft.image)
        guard restore.stage == .metadata else { return }
        var fork = draft.fork()
        for topic in topics where fork.image.topic(topic.id) == nil {
            let new = NewTopic(
                name: topic.name,
                partitions: topic.partitions,
                replicationFactor: topic.replicationFactor
            )
            try TopicManager.create(new, id: topic.id, in: &fork)
            fork.add(
                topic.configs.map { .topicConfig(topicID: topic.id, key: $0.key, value: $0.value) }
            )
        }
        guard !fork.records.isEmpty else { return }
        restore.endGroupID = fork.image.nextGroupID
        // First and in the same batch, so that no node starts such a partition as an ordinary one.
        draft.add([.restore(restore)] + fork.records)
    }
}

import KafkaProtocol
import KafkaWire

/// A topic to create; -1 stands for the broker's default.
package struct NewTopic: Sendable {
    package var name: String
    package var partitions: Int32
    package var replicationFactor: Int16
    /// The brokers of each partition, in place of the two numbers.
    package var assignments: [[NodeID]]
    package var configs: [(key: String, value: String?)]

    package init(
        name: String,
        partitions: Int32 = -1,
        replicationFactor: Int16 = -1,
        assignments: [[NodeID]] = [],
        configs: [(key: String, value: String?)] = []
    ) {
        self.name = name
        self.partitions = partitions
        self.replicationFactor = replicationFactor
        self.assignments = assignments
        self.configs = configs
    }
}

/// Creates and deletes topics, and adds partitions to them.
package enum TopicManager {
    // MARK: Creation

    static func create(
        _ asked: MetadataCommand.TopicCreation,
        validateOnly: Bool,
        in draft: inout MetadataDraft
    ) -> MetadataResult.TopicOutcome {
        let topic = NewTopic(
            name: asked.name,
            partitions: asked.partitions,
            replicationFactor: asked.replicationFactor,
            assignments: asked.assignments,
            configs: asked.configs.map { ($0.key, $0.value) }
        )
        do {
            let made = try create(topic, id: asked.id, validateOnly: validateOnly, in: &draft)
            return .init(
                .done,
                id: validateOnly ? .zero : made.id,
                partitions: Int32(made.partitions.count),
                replicationFactor: Int16(clamping: made.partitions.first?.replicas.count ?? 1)
            )
        } catch {
            return .init(error.outcome)
        }
    }

    /// Returns the topic as it is created, or with `validateOnly` as it would be.
    @discardableResult
    package static func create(
        _ topic: NewTopic,
        id: KafkaUUID,
        validateOnly: Bool = false,
        in draft: inout MetadataDraft
    ) throws(MetadataError) -> MetadataImage.Topic {
        let image = draft.image
        try TopicName.check(topic.name)
        // Kafka's metrics do not distinguish dots from underscores, so Kafka refuses such a pair.
        if let other = image.topics.topicConfusable(with: topic.name) {
            throw .init(
                .invalidTopicException,
                "the name '\(topic.name)' differs from '\(other)' only in '.' and '_'"
            )
        }
        if let existing = image.topic(topic.name) {
            // A retry of a request whose response was lost.
            if existing.id == id && !validateOnly { return existing }
            throw .init(.topicAlreadyExists, "topic '\(topic.name)' already exists")
        }
        try image.undo.checkNotReserved(topic.name)
        guard image.topics.storedNames[id] == nil, !image.topics.removed.contains(id) else {
            throw .init(.unknownTopicId, "the id \(id) belongs to a topic that has been deleted")
        }
        let configs = try ConfigurationValidator(draft).overrides(
            of: topic.name,
            from: topic.configs
        )
        let rack = PreferredRack.named(in: configs)
        let placement = try placement(of: topic, ledIn: rack, seed: id.low, in: draft)
        var fork = draft.fork()
        try ActManager.freePartitions(placement.count, in: &fork)
        fork.add(
            [Self.topicRecord(id: id, name: topic.name, directoryFor: topic.name, in: fork.image)]
                + Self.partitionRecords(placement, of: id, from: 0, in: image)
                + configs.keys.sorted().map {
                    .topicConfig(topicID: id, key: $0, value: configs[$0])
                }
        )
        if !topic.assignments.isEmpty { ReplicationManager.setPinned(true, id, in: &fork) }
        guard let made = fork.image.topic(topic.name) else {
            preconditionFailure("the metadata records of '\(topic.name)' do not create the topic")
        }
        // Replay skips a partition whose group id is taken.
        precondition(
            made.partitions.count == placement.count,
            "'\(topic.name)' got \(made.partitions.count) of its \(placement.count) partitions"
        )
        if !validateOnly { draft.merge(fork) }
        return made
    }

    private static func placement(
        of topic: NewTopic,
        ledIn rack: String?,
        seed: UInt64,
        in draft: MetadataDraft
    ) throws(MetadataError) -> [[NodeID]] {
        let settings = draft.settings
        if !topic.assignments.isEmpty {
            guard topic.partitions == -1 && topic.replicationFactor == -1 else {
                throw .init(
                    .invalidRequest,
                    "give either assignments or a number of partitions and replicas, not both"
                )
            }
            for replicas in topic.assignments {
                try checkInitialVoters(replicas, count: topic.assignments[0].count, in: draft)
            }
            return topic.assignments
        }
        guard topic.replicationFactor == -1 || topic.replicationFactor > 0 else {
            throw .init(
                .invalidReplicationFactor,
                "the replication factor is \(topic.replicationFactor); expected at least 1, or -1"
                    + " for the default"
            )
        }
        let count = topic.partitions == -1 ? settings.defaultPartitions : topic.partitions
        guard count > 0 else {
            throw .init(.invalidPartitions, "a topic has at least one partition, not \(count)")
        }
        guard Int(count) <= settings.maxPartitions else {
            throw .init(
                .invalidPartitions,
                "\(count) partitions; the limit is \(settings.maxPartitions)"
            )
        }
        let replicationFactor =
            topic.replicationFactor == -1
            ? settings.defaultReplicationFactor : topic.replicationFactor
        return try draft.placeNewPartitions(
            Int(count),
            replicationFactor: Int(replicationFactor),
            beside: PartitionList(),
            ledIn: rack,
            seed: seed
        )
    }

    /// Checks the replicas that a request names for a new partition, of which there must be `count`.
    private static func checkInitialVoters(
        _ replicas: [NodeID],
        count: Int,
        in draft: MetadataDraft
    ) throws(MetadataError) {
        try draft.image.registry.checkReplicas(replicas, nodeID: draft.settings.nodeID)
        try PlacementRules(draft.image).checkTakeReplicas(replicas)
        guard replicas.count == count else {
            throw .init(
                .invalidReplicaAssignment,
                "replicas \(replicas): the topic's other partitions have \(count)"
            )
        }
        guard replicas.contains(where: { draft.image.broker($0)?.isUsable ?? true }) else {
            throw .init(
                .invalidReplicaAssignment,
                "replicas \(replicas): all are down or stopping; name a broker that is up"
            )
        }
    }

    // MARK: Deletion

    static func delete(
        _ id: KafkaUUID,
        isRetry: Bool,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        guard let topic = draft.image.topic(id) else {
            let wasDeleted =
                draft.image.topics.removed.contains(id) || draft.image.storedTopic(id) != nil
            if isRetry && wasDeleted { return }
            throw .init(.unknownTopicId, "there is no topic with the id \(id)")
        }
        try delete(topic, in: &draft)
    }

    package static func delete(
        _ topic: MetadataImage.Topic,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        guard !draft.image.policies.cluster.has(.noTopicDeletion) else {
            throw .topicDeletionDisabled
        }
        guard let topic = draft.image.topic(topic.id) else {
            throw .init(.unknownTopicOrPartition, "topic '\(topic.name)' does not exist")
        }
        ActManager.remove(topic, in: &draft)
        ReplicationManager.cancelReassignments(ofDeleted: topic.id, in: &draft)
        guard draft.image.featureLevel >= .level3 else { return }
        draft.add([.epochFloor(topic: topic.name, EpochFloors.floor(after: topic))])
    }

    // MARK: More partitions

    /// A client's request, which must not change a mirror.
    static func grow(
        _ growth: MetadataCommand.PartitionGrowth,
        validateOnly: Bool,
        isRetry: Bool,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        guard draft.image.topic(growth.topic)?.isReadOnly != true else {
            throw .init(
                .policyViolation,
                "topic '\(growth.topic)' is a mirror; add the partitions on its source"
            )
        }
        if isRetry && draft.image.topic(growth.topic)?.partitions.count == Int(growth.count) {
            return
        }
        try addPartitions(
            to: growth.topic,
            count: growth.count,
            assignments: growth.assignments,
            validateOnly: validateOnly,
            in: &draft
        )
    }

    package static func addPartitions(
        to name: String,
        count: Int32,
        assignments: [[NodeID]]? = nil,
        validateOnly: Bool = false,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        guard let topic = draft.image.topic(name) else {
            throw .init(.unknownTopicOrPartition, "topic \(name.quotedInput) does not exist")
        }
        guard !topic.isInternal else {
            throw .init(.invalidPartitions, "'\(name)' is an internal topic")
        }
        guard !topic.holdsSchemas else { throw .init(.invalidPartitions, SchemasTopic.refusal) }
        let old = Int32(topic.partitions.count)
        guard count > old else {
            throw .init(
                .invalidPartitions,
                "topic '\(name)' has \(old) partitions; the new count must be higher, not \(count)"
            )
        }
        var fork = draft.fork()
        try ActManager.freePartitions(Int(count - old), in: &fork)
        let replicationFactor = topic.partitions.first?.assignment.target.count ?? 1
        let placement: [[NodeID]]
        if let assignments {
            guard assignments.count == Int(count - old) else {
                throw .init(
                    .invalidReplicaAssignment,
                    "\(assignments.count) assignments for \(count - old) new partitions"
                )
            }
            for replicas in assignments {
                try checkInitialVoters(replicas, count: replicationFactor, in: draft)
            }
            placement = assignments
            ReplicationManager.setPinned(true, topic.id, in: &fork)
        } else {
            placement = try draft.placeNewPartitions(
                Int(count - old),
                replicationFactor: replicationFactor,
                beside: topic.partitions,
                ledIn: topic.preferredRack,
                seed: topic.id.low
            )
        }
        if validateOnly { return }
        fork.add(Self.partitionRecords(placement, of: topic.id, from: Int(old), in: draft.image))
        draft.merge(fork)
        // If an uncompacted copy cannot grow, the new partitions are not compacted until its act is final.
        for id in UndoPolicy(draft.image).undoConfiguration(of: topic).copies
        where draft.image.storedTopic(id)?.partitions.count == Int(old)
            && draft.image.partitionCount + placement.count <= draft.settings.maxPartitions
        {
            draft.add(Self.partitionRecords(placement, of: id, from: Int(old), in: draft.image))
        }
    }

    /// The record that creates a topic; its directories get its name unless another topic's have it.
    static func topicRecord(
        id: KafkaUUID,
        name: String,
        directoryFor base: String,
        in image: MetadataImage
    ) -> MetadataRecord {
        guard name != base || image.topics.storedTopic(inDirectory: name) != nil else {
            return .topic(id: id, name: name)
        }
        // A file's name has at most 255 bytes.
        return .undo(.topic(id: id, name: name, directory: "\(base.prefix(200))~\(id)"))
    }

    /// The records that create partitions from index `first` on, with the next free group ids.
    static func partitionRecords(
        _ placement: [[NodeID]],
        of topicID: KafkaUUID,
        from first: Int,
        in image: MetadataImage
    ) -> [MetadataRecord] {
        placement.enumerated().map { offset, replicas in
            .partition(
                topicID: topicID,
                index: Int32(first + offset),
                groupID: image.nextGroupID + UInt64(offset),
                replicas: replicas
            )
        }
    }
}

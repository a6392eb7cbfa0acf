import KafkaProtocol
import KafkaWire

/// What requests change in topics and their partitions.
extension MetadataController {
    /// A topic to be made; -1 stands for the broker's default.
    package struct NewTopic: Sendable {
        package var name: String
        package var partitions: Int32
        package var replicationFactor: Int16
        /// Brokers by partition, in place of the two numbers.
        package var assignments: [[Int32]]
        package var configs: [(key: String, value: String?)]

        package init(
            name: String,
            partitions: Int32 = -1,
            replicationFactor: Int16 = -1,
            assignments: [[Int32]] = [],
            configs: [(key: String, value: String?)] = []
        ) {
            self.name = name
            self.partitions = partitions
            self.replicationFactor = replicationFactor
            self.assignments = assignments
            self.configs = configs
        }
    }

    /// - Throws: ``MetadataError`` when nothing is to be changed.
    package mutating func createTopic(
        _ topic: NewTopic,
        id: KafkaUUID,
        validateOnly: Bool = false
    )
        throws(MetadataError) -> Decision<MetadataImage.Topic>
    {
        try Self.checkName(topic.name)
        try checkConfusion(of: topic.name)
        if let existing = decided.topic(topic.name) {
            // The same request once more, after its outcome was lost: it has done its work.
            if existing.id == id && !validateOnly { return Decision(records: [], result: existing) }
            throw .init(.topicAlreadyExists, "topic '\(topic.name)' already exists")
        }
        try decided.checkNotReserved(topic.name)
        guard decided.storedNames[id] == nil, !decided.removedTopics.contains(id) else {
            throw .init(.unknownTopicId, "the id \(id) belongs to a topic that has been deleted")
        }
        let configs = try overrides(of: topic.name, from: topic.configs)
        let placement = try placement(of: topic, seed: id.low)
        var preview = self
        let yielded = try preview.yield(toPartitions: placement.count)
        var records = [preview.topicRecord(id: id, name: topic.name, directoryFor: topic.name)]
        records += partitionRecords(placement, of: id, from: 0)
        for key in configs.keys.sorted() {
            records.append(.topicConfig(topicID: id, key: key, value: configs[key]))
        }
        let decision = preview.decide(records, ())
        guard let made = preview.decided.topic(topic.name) else {
            preconditionFailure("the records of '\(topic.name)' do not make it")
        }
        if validateOnly { return Decision(records: [], result: made) }
        self = preview
        return Decision(records: yielded + decision.records, result: made)
    }

    func partitionRecords(
        _ placement: [[Int32]],
        of topicID: KafkaUUID,
        from first: Int
    ) -> [MetadataRecord] {
        placement.enumerated().map { place, replicas in
            .partition(
                topicID: topicID,
                index: Int32(first + place),
                groupID: decided.nextGroupID + UInt64(place),
                replicas: replicas
            )
        }
    }

    package mutating func deleteTopic(
        _ topic: MetadataImage.Topic
    ) throws(MetadataError) -> Decision<Void> {
        guard !decided.policies.cluster.has(.noTopicDeletion) else { throw .topicDeletionDisabled }
        guard let topic = decided.topic(topic.id) else {
            throw .init(.unknownTopicOrPartition, "topic '\(topic.name)' does not exist")
        }
        var records = remove(topic)
        if decided.featureLevel >= .level3 {
            let floor = EpochFloors.floor(after: topic)
            records += decide([.epochFloor(topic: topic.name, floor)], ()).records
        }
        return Decision(records: records, result: ())
    }

    package mutating func addPartitions(
        to name: String,
        count: Int32,
        assignments: [[Int32]]?,
        validateOnly: Bool
    ) throws(MetadataError) -> Decision<Void> {
        guard let topic = decided.topic(name) else {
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
        var preview = self
        let yielded = try preview.yield(toPartitions: Int(count - old))
        let replicationFactor = topic.partitions.first?.assignment.target.count ?? 1
        let placement: [[Int32]]
        if let assignments {
            guard assignments.count == Int(count - old) else {
                throw .init(
                    .invalidReplicaAssignment,
                    "\(assignments.count) assignments for \(count - old) new partitions"
                )
            }
            for replicas in assignments {
                try checkInitialVoters(replicas, count: replicationFactor)
            }
            placement = assignments
        } else {
            var chosen = try ReplicaPlacement(
                of: replicationFactor,
                beside: topic.partitions,
                in: decided,
                nodeID: settings.nodeID,
                seed: topic.id.low
            )
            placement = (old..<count).map { chosen.next(index: $0) }
        }
        let records = partitionRecords(placement, of: topic.id, from: Int(old))
        if validateOnly { return Decision(records: [], result: ()) }
        self = preview
        var all = yielded + decide(records, ()).records
        // A copy that cannot grow keeps the new partitions from being compacted until its act is final.
        for id in decided.undoConfiguration(of: topic).copies
        where decided.storedTopic(id)?.partitions.count == Int(old)
            && decided.partitionCount + placement.count <= settings.maxPartitions
        {
            all += decide(partitionRecords(placement, of: id, from: Int(old)), ()).records
        }
        return Decision(records: all, result: ())
    }

    /// Whether a topic may have the name, whatever others there are.
    package static func checkName(_ name: String) throws(MetadataError) {
        let allowed = name.utf8.allSatisfy { byte in
            switch byte {
            case UInt8(ascii: "a")...UInt8(ascii: "z"), UInt8(ascii: "A")...UInt8(ascii: "Z"),
                UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "."), UInt8(ascii: "_"),
                UInt8(ascii: "-"):
                true
            default: false
            }
        }
        guard allowed, !name.isEmpty, name.utf8.count <= 249, name != ".", name != ".." else {
            throw .init(
                .invalidTopicException,
                "a topic's name is 1 to 249 of the characters a-z A-Z 0-9 . _ -, and not '.' or '..'"
            )
        }
        guard name != InternalTopic.clusterMetadata.rawValue else {
            throw .init(.invalidTopicException, "'\(name)' is reserved for the metadata log")
        }
    }

    /// Kafka's metrics fold dots and underscores together, so names that differ in nothing else were
    /// never allowed beside each other.
    private func checkConfusion(of name: String) throws(MetadataError) {
        guard let other = decided.topicConfusable(with: name) else { return }
        throw .init(
            .invalidTopicException,
            "the name '\(name)' differs from '\(other)' only in '.' and '_'"
        )
    }

    private func placement(
        of topic: NewTopic,
        seed: UInt64
    ) throws(MetadataError) -> [[Int32]] {
        if !topic.assignments.isEmpty {
            guard topic.partitions == -1 && topic.replicationFactor == -1 else {
                throw .init(
                    .invalidRequest,
                    "give either assignments or a number of partitions and replicas, not both"
                )
            }
            for replicas in topic.assignments {
                try checkInitialVoters(replicas, count: topic.assignments[0].count)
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
        var placement = try ReplicaPlacement(
            of: Int(replicationFactor),
            beside: PartitionList(),
            in: decided,
            nodeID: settings.nodeID,
            seed: seed
        )
        return (0..<count).map { placement.next(index: $0) }
    }

    /// Checks the replicas named for a new partition, of a topic whose partitions have `count`.
    private func checkInitialVoters(_ replicas: [Int32], count: Int) throws(MetadataError) {
        try checkReplicas(replicas)
        try checkNotDraining(replicas)
        guard replicas.count == count else {
            throw .init(
                .invalidReplicaAssignment,
                "replicas \(replicas): the topic's other partitions have \(count)"
            )
        }
        guard replicas.contains(where: { decided.broker($0)?.isUsable ?? true }) else {
            throw .init(
                .invalidReplicaAssignment,
                "replicas \(replicas): all are down or stopping; name a broker that is up"
            )
        }
    }

    /// Checks replicas somebody names.
    func checkReplicas(_ replicas: [Int32]) throws(MetadataError) {
        guard !replicas.isEmpty else {
            throw .init(.invalidReplicaAssignment, "a partition has at least one replica")
        }
        let known = decided.brokers.isEmpty ? [settings.nodeID] : decided.brokers.map(\.id)
        // A list longer than `known` fails within that many steps.
        for (place, replica) in replicas.enumerated() {
            guard known.contains(replica) else {
                throw .init(
                    .invalidReplicaAssignment,
                    "no broker \(replica) is registered, only \(known)"
                )
            }
            guard !replicas[..<place].contains(replica) else {
                throw .init(.invalidReplicaAssignment, "the replicas name broker \(replica) twice")
            }
        }
    }
}

import KafkaProtocol
import KafkaWire

/// The differences between two images, which are all that a node must react to.
///
/// If one image was replayed from the other, the cost is proportional to the changes, since shared
/// nodes are skipped. For unrelated images, as after a snapshot, everything is compared. Lists are
/// sorted by topic and partition, whatever the order of the records.
package struct MetadataDelta: Sendable {
    package struct PartitionChange: Sendable {
        package let id: TopicPartition
        package let topicID: KafkaUUID
        let directory: TopicPartition
        /// `nil` if the partition was created.
        package let old: MetadataImage.Partition?
        /// `nil` if the partition was removed.
        package let new: MetadataImage.Partition?
    }

    /// The topics that clients see as new, including those restored by an undo; likewise
    /// ``deletedTopics``.
    package private(set) var createdTopics: [MetadataImage.Topic] = []
    package private(set) var deletedTopics: [MetadataImage.Topic] = []
    /// Permanently removed, whether they were kept before or not.
    package private(set) var removedTopics: [MetadataImage.Topic] = []
    /// Deleted and kept, or restored by an undo; their replicas stay.
    package private(set) var renamedTopics: [(old: MetadataImage.Topic, new: MetadataImage.Topic)] =
        []
    package private(set) var actsChanged = false
    /// The acts that were kept, and are now gone or being purged; in no particular order.
    package private(set) var finalActs: [Int64] = []
    /// Topics whose configuration differs, and new topics that have overrides.
    package private(set) var reconfiguredTopics: [MetadataImage.Topic] = []
    package private(set) var partitions: [PartitionChange] = []
    /// The new and changed brokers, in their new state.
    package private(set) var brokers: [MetadataImage.Broker] = []
    package private(set) var removedBrokers: [MetadataImage.Broker] = []
    /// Whether the defaults of all brokers, or the values of one broker, changed.
    package private(set) var brokerConfigsChanged = false
    /// Whether a link, or the state of one of its topics, changed.
    package private(set) var linksChanged = false
    /// The throttle of the balancer's moves follows their marks.
    private var balancerMovesChanged = false

    /// The removed topics without a recorded deletion: a snapshot lacks them, or a link has moved
    /// them aside.
    package private(set) var vanishedTopics: Set<KafkaUUID> = []

    /// For a `new` that was not replayed from `old`.
    package init(from old: MetadataImage, toSnapshot new: MetadataImage) {
        self.init(from: old, to: new)
        vanishedTopics = Set(removedTopics.map(\.id)).subtracting(new.topics.removed)
    }

    package init(from old: MetadataImage, to new: MetadataImage) {
        // Compared by id, because a topic that is recreated under its old name is a different
        // topic.
        new.topics.names.forEachDifference(from: old.topics.names) { id, before, after in
            guard before != after else { return }
            if before != nil, let topic = old.topic(id) { deletedTopics.append(topic) }
            if after != nil, let topic = new.topic(id) { createdTopics.append(topic) }
        }
        var topics: [(old: MetadataImage.Topic?, new: MetadataImage.Topic?, name: String)] = []
        new.topics.byName.forEachDifference(from: old.topics.byName) { topics.append(($1, $2, $0)) }
        topics.sort { $0.name < $1.name }
        for (before, after, _) in topics {
            // A removal comes before a creation under the same name.
            if let before, new.topics.storedNames[before.id] == nil { remove(before) }
            guard let after else { continue }
            if let earlier = old.storedTopic(after.id) {
                compare(earlier, after)
            } else {
                add(after)
            }
        }
        compareBrokers(old.brokers, new.brokers)
        brokerConfigsChanged =
            old.brokerConfigs != new.brokerConfigs
            || old.entityConfigs.brokers != new.entityConfigs.brokers
            || TopicConfigurationResolver(old).retentionDefaults
                != TopicConfigurationResolver(new).retentionDefaults
            || TopicConfigurationResolver(old).clusterValues
                != TopicConfigurationResolver(new).clusterValues
            // A node's own default.replication.path takes effect at this level.
            || (old.featureLevel < .level5) != (new.featureLevel < .level5)
        balancerMovesChanged = old.balancer.moves != new.balancer.moves
        compareLinks(old, new)
        compareActs(old, new)
        // Checks the new topic, because one delta may span the rejoin too.
        for gone in removedTopics {
            let successor = new.topic(gone.name).flatMap { new.links.mirror(of: $0.id) }
            guard successor?.wasPrimary == true, !new.topics.removed.contains(gone.id) else {
                continue
            }
            vanishedTopics.insert(gone.id)
        }
        createdTopics.sort { $0.name < $1.name }
        deletedTopics.sort { $0.name < $1.name }
    }

    private mutating func compare(_ old: MetadataImage.Topic, _ new: MetadataImage.Topic) {
        if old.name != new.name { renamedTopics.append((old, new)) }
        // One delta may span a deletion and its undo, which leave only a higher floor.
        if old.configs != new.configs || old.name != new.name || old.epochFloor != new.epochFloor {
            reconfiguredTopics.append(new)
        }
        new.partitions.forEachDifference(from: old.partitions) { before, after in
            guard let index = (after ?? before)?.index else { return }
            append(new, index, old: before, new: after)
        }
    }

    private mutating func compareLinks(_ old: MetadataImage, _ new: MetadataImage) {
        linksChanged = old.links.all != new.links.all
        var ids = linksChanged ? new.links.mirrors.keys : []
        new.links.mirrors.forEachDifference(from: old.links.mirrors) { id, before, after in
            if before != after { ids.append(id) }
        }
        guard !ids.isEmpty else { return }
        linksChanged = true
        reconfiguredTopics += Set(ids).subtracting(reconfiguredTopics.map(\.id))
            .filter { old.links.configuration(of: $0) != new.links.configuration(of: $0) }
            .compactMap { new.topic($0) }
        reconfiguredTopics.sort { $0.name < $1.name }
    }

    private mutating func compareActs(_ old: MetadataImage, _ new: MetadataImage) {
        var ids: Set<KafkaUUID> = []
        new.undo.byTopic.forEachDifference(from: old.undo.byTopic) { id, before, after in
            guard before != after else { return }
            ids.insert(id)
            finalActs += (before ?? []).filter { $0.state == .kept }.map(\.id)
                .filter(new.undo.isFinal)
        }
        guard !ids.isEmpty else { return }
        actsChanged = true
        reconfiguredTopics += ids.subtracting(reconfiguredTopics.map(\.id))
            .compactMap { new.storedTopic($0) }
        reconfiguredTopics.sort { $0.name < $1.name }
    }

    private mutating func add(_ topic: MetadataImage.Topic) {
        if !topic.configs.isEmpty { reconfiguredTopics.append(topic) }
        for partition in topic.partitions {
            append(topic, partition.index, old: nil, new: partition)
        }
    }

    private mutating func remove(_ topic: MetadataImage.Topic) {
        removedTopics.append(topic)
        for partition in topic.partitions {
            append(topic, partition.index, old: partition, new: nil)
        }
    }

    private mutating func append(
        _ topic: MetadataImage.Topic,
        _ index: Int32,
        old: MetadataImage.Partition?,
        new: MetadataImage.Partition?
    ) {
        partitions.append(
            PartitionChange(
                id: TopicPartition(topic: topic.name, partition: index),
                topicID: topic.id,
                directory: topic.directory(of: index),
                old: old,
                new: new
            )
        )
    }

    private mutating func compareBrokers(
        _ old: [MetadataImage.Broker],
        _ new: [MetadataImage.Broker]
    ) {
        guard old != new else { return }
        brokers = new.filter { !old.contains($0) }
        removedBrokers = old.filter { gone in !new.contains { $0.id == gone.id } }
    }

    package var isEmpty: Bool {
        createdTopics.isEmpty && deletedTopics.isEmpty && reconfiguredTopics.isEmpty
            && partitions.isEmpty && brokers.isEmpty && removedBrokers.isEmpty
            && !brokerConfigsChanged && !linksChanged && !balancerMovesChanged && !actsChanged
    }

    // MARK: Changes for one broker

    /// A partition whose replica on a broker was added, removed or reassigned.
    package struct Placement: Sendable {
        package let id: TopicPartition
        package let topicID: KafkaUUID
        package let directory: TopicPartition
        package let partition: MetadataImage.Partition

        fileprivate init(_ change: PartitionChange, _ partition: MetadataImage.Partition) {
            (id, topicID, directory) = (change.id, change.topicID, change.directory)
            self.partition = partition
        }
    }

    /// The partitions for which the broker must start a replica.
    package func placed(on broker: NodeID) -> [Placement] {
        partitions.compactMap { change in
            guard let new = change.new, new.assignment.isHosted(on: broker),
                change.old.map({ !$0.assignment.isHosted(on: broker) }) ?? true
            else { return nil }
            return Placement(change, new)
        }
    }

    /// The partitions that the broker has stopped hosting; it deletes their files.
    package func removed(from broker: NodeID) -> [Placement] {
        partitions.compactMap { change in
            guard let old = change.old, old.assignment.isHosted(on: broker),
                change.new.map({ !$0.assignment.isHosted(on: broker) }) ?? true
            else { return nil }
            return Placement(change, old)
        }
    }

    /// The hosted partitions whose assignment has changed, for their leaders to act on.
    package func reassigned(on broker: NodeID) -> [Placement] {
        partitions.compactMap { change in
            guard let old = change.old, let new = change.new, old.assignment != new.assignment,
                new.assignment.isHosted(on: broker)
            else { return nil }
            return Placement(change, new)
        }
    }
}

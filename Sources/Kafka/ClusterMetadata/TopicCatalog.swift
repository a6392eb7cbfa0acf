import KafkaProtocol
import KafkaWire
import Platform

extension MetadataImage {
    package struct Topic: Sendable {
        package let id: KafkaUUID
        package fileprivate(set) var name: String
        /// The prefix of the partitions' directory names; unlike the name, it never changes.
        package let directoryName: String
        /// In the order of their index, without gaps.
        package fileprivate(set) var partitions = PartitionList()
        package fileprivate(set) var configs: [String: String] = [:]
        package let isInternal: Bool
        /// Producers below this id may have written to an earlier topic of this name.
        package fileprivate(set) var firstNewProducerID: Int64
        /// Earlier topics of this name had no higher leader epoch.
        package fileprivate(set) var epochFloor: LeaderEpoch
        /// A mirror of a link that is not promoted yet: clients cannot write to it.
        package fileprivate(set) var isReadOnly = false

        /// Whether the topic exists only for an ``UndoAct``, under a name that no client can use.
        package var isKept: Bool { MetadataImage.isKept(name) }

        init(
            id: KafkaUUID,
            name: String,
            directoryName: String? = nil,
            firstNewProducerID: Int64 = 0,
            epochFloor: LeaderEpoch = 0
        ) {
            self.directoryName = directoryName ?? name
            self.epochFloor = epochFloor
            self.firstNewProducerID = firstNewProducerID
            self.id = id
            self.name = name
            isInternal = InternalTopic(rawValue: name) != nil
        }
    }
}

/// The topics of a ``MetadataImage``, with the indexes that follow from them and what removed
/// topics leave behind.
///
/// Only its own methods change a topic, and each of them updates all indexes.
package struct TopicCatalog: Sendable {
    package typealias Topic = MetadataImage.Topic
    package typealias Partition = MetadataImage.Partition
    package typealias PartitionKey = MetadataImage.PartitionKey

    static let rememberedRemovals = 4_096

    /// Includes the kept topics, like ``storedNames`` and ``groups``.
    private(set) var byName = PersistentMap<String, Topic>()
    private(set) var storedNames = PersistentMap<KafkaUUID, String>()
    /// The names of the topics that clients see.
    package private(set) var names = PersistentMap<KafkaUUID, String>()
    private var directories = PersistentMap<String, KafkaUUID>()
    package private(set) var groups = PersistentMap<UInt64, PartitionKey>()
    /// The names with a dot or an underscore, keyed by their form in Kafka's metrics.
    private var foldedNames = PersistentMap<String, String>()
    private(set) var epochFloors = EpochFloors()
    package private(set) var loads: [NodeID: MetadataImage.BrokerLoad] = [:]
    /// The ids of the most recently removed topics.
    ///
    /// They keep a delayed request from recreating a topic, and show a node that was down which
    /// directories it may delete.
    package private(set) var removed: [KafkaUUID] = []
    private var removedNames = RemovedTopicNames()

    // MARK: Reading

    private func stored(_ id: KafkaUUID) -> Topic? { storedNames[id].flatMap { byName[$0] } }

    package func storedTopic(inDirectory name: String) -> Topic? {
        directories[name].flatMap { stored($0) }
    }

    /// The Raft groups of all partitions, ordered by topic.
    package var allGroups: [UInt64] {
        byName.values.sorted { $0.name < $1.name }.flatMap { $0.partitions.map(\.groupID) }
    }

    package func isKept(group: UInt64) -> Bool {
        groups[group].map { MetadataImage.isKept($0.topic) } ?? false
    }

    /// The partition that a Raft group holds, if clients see it.
    package func name(ofGroup id: UInt64) -> TopicPartition? {
        storedName(ofGroup: id).flatMap { MetadataImage.isKept($0.topic) ? nil : $0 }
    }

    /// The partition that a Raft group holds, including those of kept topics.
    package func storedName(ofGroup id: UInt64) -> TopicPartition? {
        groups[id].map { TopicPartition(topic: $0.topic, partition: $0.index) }
    }

    package func directory(ofGroup id: UInt64) -> TopicPartition? {
        groups[id].flatMap { stored($0.topicID)?.directory(of: $0.index) }
    }

    /// The partition that has this directory.
    package func partition(inDirectory directory: TopicPartition) -> Partition? {
        guard let topic = storedTopic(inDirectory: directory.topic),
            topic.partitions.indices.contains(Int(directory.partition))
        else { return nil }
        return topic.partitions[Int(directory.partition)]
    }

    /// No deleted topic had a higher leader epoch.
    package var highestEpochFloor: LeaderEpoch { epochFloors.highest }

    /// Another topic whose name Kafka's metrics cannot distinguish from `name`.
    package func topicConfusable(with name: String) -> String? {
        guard let folded = Self.folded(name) else { return nil }
        return foldedNames[folded].flatMap { $0 == name ? nil : $0 }
    }

    /// The name with dots replaced by underscores; `nil` if it has neither.
    private static func folded(_ name: String) -> String? {
        let dot = UInt8(ascii: ".")
        guard name.utf8.contains(where: { $0 == dot || $0 == UInt8(ascii: "_") }) else {
            return nil
        }
        return String(
            decoding: name.utf8.map { $0 == dot ? UInt8(ascii: "_") : $0 },
            as: UTF8.self
        )
    }

    // MARK: Changing

    /// The caller has removed any topic with this name or id.
    mutating func add(_ id: KafkaUUID, named name: String, directory: String?, isReadOnly: Bool) {
        precondition(
            byName[name] == nil && storedNames[id] == nil,
            "the name '\(name)' or the id \(id) belongs to another topic"
        )
        var topic = Topic(
            id: id,
            name: name,
            directoryName: directory,
            firstNewProducerID: removedNames.firstNewProducerID(for: name),
            epochFloor: epochFloors[name]
        )
        topic.isReadOnly = isReadOnly
        put(topic)
    }

    /// Returns the topic under its old name; `nil` if it is unknown, or the new name is taken.
    mutating func rename(_ id: KafkaUUID, to name: String, nextProducerID: Int64) -> Topic? {
        guard byName[name] == nil, let oldName = storedNames[id], let old = byName.remove(oldName)
        else { return nil }
        releaseName(of: old, nextProducerID: nextProducerID)
        var topic = old
        topic.name = name
        topic.isReadOnly = false
        if !topic.isKept {
            topic.epochFloor = max(topic.epochFloor, epochFloors[name])
            topic.firstNewProducerID = removedNames.firstNewProducerID(for: name)
        }
        put(topic)
        for partition in topic.partitions {
            groups[partition.groupID] = PartitionKey(
                topicID: id,
                topic: name,
                index: partition.index
            )
        }
        return old
    }

    /// Returns the removed topic; `nil` if it is unknown.
    mutating func remove(_ id: KafkaUUID, nextProducerID: Int64) -> Topic? {
        guard let name = storedNames.remove(id), let topic = byName.remove(name) else { return nil }
        releaseName(of: topic, nextProducerID: nextProducerID)
        directories.remove(topic.directoryName)
        for partition in topic.partitions {
            groups.remove(partition.groupID)
            count(partition.assignment, by: -1)
        }
        return topic
    }

    /// Returns the oldest id of ``removed`` if the list was full, and has dropped it.
    mutating func remember(removed id: KafkaUUID) -> KafkaUUID? {
        let forgotten = removed.count == Self.rememberedRemovals ? removed.removeFirst() : nil
        removed.append(id)
        return forgotten
    }

    /// A snapshot has no names of removed topics, so any name may have had an earlier topic.
    mutating func noteUnknownRemovals(nextProducerID: Int64) {
        removedNames.addUnknown(nextProducerID: nextProducerID)
    }

    mutating func setConfig(_ key: String, to value: String?, of id: KafkaUUID) {
        guard let name = storedNames[id] else { return }
        byName.modify(name) { $0.configs[key] = value }
    }

    mutating func setReadOnly(_ isReadOnly: Bool, of id: KafkaUUID) {
        guard let name = names[id] else { return }
        byName.modify(name) { $0.isReadOnly = isReadOnly }
    }

    /// Sets the floor of the topic that has this name, or else raises that of later topics.
    mutating func replayEpochFloor(_ epoch: LeaderEpoch, of name: String?) {
        guard let name, byName[name] != nil else { return epochFloors.raise(name, to: epoch) }
        byName.modify(name) { $0.epochFloor = max(0, epoch) }
    }

    /// Returns false, and changes nothing, unless it is the topic's next partition and its group is new.
    mutating func add(_ partition: Partition, to topicID: KafkaUUID) -> Bool {
        guard let name = storedNames[topicID], groups[partition.groupID] == nil,
            byName[name]?.partitions.count == Int(partition.index)
        else { return false }
        byName.modify(name) { $0.partitions.append(partition) }
        groups[partition.groupID] = PartitionKey(
            topicID: topicID,
            topic: name,
            index: partition.index
        )
        count(partition.assignment, by: 1)
        return true
    }

    /// Returns the new assignment; `nil` if the group is unknown.
    mutating func modifyAssignment(
        ofGroup groupID: UInt64,
        _ change: (inout Partition) -> Void
    ) -> ReplicaAssignment? {
        let changed = modifyPartition(ofGroup: groupID) { partition in
            let old = partition.assignment
            change(&partition)
            return (old: old, new: partition.assignment)
        }
        guard let changed else { return nil }
        count(changed.old, by: -1)
        count(changed.new, by: 1)
        return changed.new
    }

    mutating func replay(_ report: GroupLeadership) {
        _ = modifyPartition(ofGroup: report.groupID) { partition in
            if report.leadership.supersedes(partition.leadership) {
                partition.leadership = report.leadership
            }
        }
    }

    private mutating func put(_ topic: Topic) {
        byName[topic.name] = topic
        storedNames[topic.id] = topic.name
        directories[topic.directoryName] = topic.id
        guard !topic.isKept else { return }
        names[topic.id] = topic.name
        if let folded = Self.folded(topic.name) { foldedNames[folded] = topic.name }
    }

    /// Hides the topic from clients.
    private mutating func releaseName(of topic: Topic, nextProducerID: Int64) {
        guard names.remove(topic.id) != nil else { return }
        if let folded = Self.folded(topic.name), foldedNames[folded] == topic.name {
            foldedNames.remove(folded)
        }
        removedNames.add(topic.name, nextProducerID: nextProducerID)
    }

    /// The change must leave the assignment as it is, unless the caller updates the brokers' loads.
    private mutating func modifyPartition<Result>(
        ofGroup groupID: UInt64,
        _ change: (inout Partition) -> Result
    ) -> Result? {
        guard let partition = groups[groupID] else { return nil }
        return byName.modify(partition.topic) { change(&$0.partitions[Int(partition.index)]) }
    }

    private mutating func count(_ assignment: ReplicaAssignment, by change: Int) {
        for replica in assignment.replicas { loads[replica, default: .init()].replicas += change }
        if let first = assignment.replicas.first {
            loads[first, default: .init()].preferred += change
        }
    }
}

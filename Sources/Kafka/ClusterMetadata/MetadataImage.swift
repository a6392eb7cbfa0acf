import KafkaProtocol
import KafkaWire
import Platform

/// An immutable view of the cluster's metadata as of some committed record.
///
/// Copies share their common parts, so keeping or publishing an image is free, and the cost of a
/// record is proportional to what it changes.
package struct MetadataImage: Sendable {
    package struct Topic: Sendable {
        package let id: KafkaUUID
        package fileprivate(set) var name: String
        /// The prefix of the partitions' directory names; unlike the name, it never changes.
        package let directoryName: String
        /// In the order of their index, without gaps.
        package internal(set) var partitions = PartitionList()
        package internal(set) var configs: [String: String] = [:]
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

    /// What a produce needs to know of a partition: its Raft group, and plain values of its topic.
    package struct PartitionGroup: Sendable {
        package let id: UInt64
        package let topicID: KafkaUUID
        package let isInternal: Bool
        package let firstNewProducerID: Int64
        package let isReadOnly: Bool
    }

    /// Includes the kept topics, like ``storedNames`` and ``groups``.
    private(set) var topics = PersistentMap<String, Topic>()
    private(set) var storedNames = PersistentMap<KafkaUUID, String>()
    /// The names of the topics that clients see.
    package private(set) var topicNames = PersistentMap<KafkaUUID, String>()
    private var directories = PersistentMap<String, KafkaUUID>()
    /// The deleted topics that are kept, by their last name.
    private(set) var keptByName = PersistentMap<String, [KafkaUUID]>()
    /// Maps the id of an uncompacted copy to the id of the topic that it follows.
    private(set) var copySources = PersistentMap<KafkaUUID, KafkaUUID>()
    package private(set) var undo = UndoState()
    package private(set) var groups = PersistentMap<UInt64, PartitionKey>()
    /// The names with a dot or an underscore, keyed by their form in Kafka's metrics.
    private var foldedNames = PersistentMap<String, String>()
    private(set) var epochFloors = EpochFloors()
    /// Sorted by id.
    package internal(set) var brokers: [Broker] = []
    /// The oldest first.
    package internal(set) var removedNodes: [RemovedNode] = []
    package private(set) var loads: [NodeID: BrokerLoad] = [:]
    var entityConfigs = EntityConfigs()
    var security = SecurityState()
    package internal(set) var policies = PolicyState()
    package private(set) var links = LinkState()
    /// The lowest unallocated producer id.
    package private(set) var nextProducerID: Int64 = 0
    /// The lowest group id never used; 0 is the metadata group itself.
    package private(set) var nextGroupID: UInt64 = 1
    /// Also rises with each removed node, so it orders the cluster's member lists.
    package internal(set) var nextBrokerEpoch: BrokerEpoch = 1
    /// Includes the partitions of kept topics.
    package var partitionCount: Int { groups.count }
    /// The ids of the most recently removed topics.
    ///
    /// They keep a delayed request from recreating a topic, and show a node that was down which
    /// directories it may delete.
    package private(set) var removedTopics: [KafkaUUID] = []
    /// `nil` below feature level 3.
    package private(set) var identity: ClusterIdentity?
    /// The level at which the cluster began; `nil` if that was below level 6.
    package private(set) var firstLevel: FeatureLevel?
    /// The finalized level: every node reads its formats.
    package private(set) var featureLevel = FeatureLevel.initial
    /// `nil` until a node with an object store has proposed one.
    package private(set) var bucketClaim: BucketClaim?
    package private(set) var bucketGenerations = BucketGenerations()
    /// `nil` for a cluster that began empty.
    package private(set) var restore: ClusterRestore?
    package private(set) var recovery = RecoveryState()
    package internal(set) var balancer = BalancerState()
    package private(set) var tables = TableState()
    private var removedNames = RemovedTopicNames()

    static let rememberedRemovals = 4_096

    package init() {}

    // MARK: Reading

    package func topic(_ name: String) -> Topic? { Self.isKept(name) ? nil : topics[name] }

    package func topic(_ id: KafkaUUID) -> Topic? { topicNames[id].flatMap { topics[$0] } }

    /// Also finds kept topics; for code that preserves data, never for a client.
    package func storedTopic(_ name: String) -> Topic? { topics[name] }

    package func storedTopic(_ id: KafkaUUID) -> Topic? { storedNames[id].flatMap { topics[$0] } }

    package func storedTopic(inDirectory name: String) -> Topic? {
        directories[name].flatMap { storedTopic($0) }
    }

    /// All topics, including the kept ones, sorted by name.
    package var storedTopics: [Topic] { topics.values.sorted { $0.name < $1.name } }

    /// The name of a topic while it is kept.
    package static func keptName(of id: KafkaUUID) -> String { "~\(id)" }

    package static func isKept(_ name: String) -> Bool { name.utf8.first == UInt8(ascii: "~") }

    /// Looks up what every produced batch needs, without copying the partition.
    package func group(of topic: String, _ index: Int32) -> PartitionGroup? {
        guard let topic = self.topic(topic), topic.partitions.indices.contains(Int(index)) else {
            return nil
        }
        return PartitionGroup(
            id: topic.partitions[Int(index)].groupID,
            topicID: topic.id,
            isInternal: topic.isInternal,
            firstNewProducerID: topic.firstNewProducerID,
            isReadOnly: topic.isReadOnly
        )
    }

    package var topicCount: Int { topicNames.count }

    /// In no particular order.
    package var allTopics: [Topic] { topics.values.filter { !$0.isKept } }

    /// Sorted by name.
    package var sortedTopics: [Topic] { allTopics.sorted { $0.name < $1.name } }

    /// The Raft groups of all partitions, ordered by topic.
    package var allGroups: [UInt64] { storedTopics.flatMap { $0.partitions.map(\.groupID) } }

    package func partition(_ id: PartitionKey) -> Partition? {
        guard let topic = topics[id.topic], topic.id == id.topicID,
            Int(id.index) < topic.partitions.count
        else { return nil }
        return topic.partitions[Int(id.index)]
    }

    package func partition(ofGroup groupID: UInt64) -> Partition? {
        groups[groupID].flatMap { partition($0) }
    }

    package func broker(_ id: NodeID) -> Broker? { brokers.first { $0.id == id } }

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

    // MARK: Replaying

    /// Applies a committed record; the only way to change an image.
    package mutating func replay(_ record: MetadataRecord) {
        switch record {
        case .topic(let id, let name): addTopic(id, name)
        case .partition(let topicID, let index, let groupID, let replicas):
            addPartition(
                Partition(index: index, groupID: groupID, replicas: replicas),
                to: topicID
            )
        case .partitionState(let topicID, let partition): addPartition(partition, to: topicID)
        case .topicConfig(let topicID, let key, let value):
            guard let name = storedNames[topicID] else { return }
            topics.modify(name) { $0.configs[key] = value }
        case .brokerConfig(let key, let value):
            entityConfigs.setDefault(key, to: value, at: featureLevel)
        case .entityConfig(let entity, let key, let value):
            entityConfigs.set(key, to: value, of: entity)
        case .removeTopic(let id): removeTopic(id)
        case .epochFloor(let name?, let epoch) where topics[name] != nil:
            topics.modify(name) { $0.epochFloor = max(0, epoch) }
        case .epochFloor(let name, let epoch): epochFloors.raise(name, to: epoch)
        case .producerIDs(let next): nextProducerID = max(nextProducerID, next)
        case .broker, .brokerRegistration, .brokerState, .brokerReplacement, .removeBroker,
            .brokerListeners, .brokerStatus, .removedNode, .brokerSnapshot:
            replayBroker(record)
        case .leaderships(let reports): for report in reports { replay(report) }
        case .assignment(let groupID, let assignment):
            modifyAssignment(ofGroup: groupID) { $0.assign(assignment) }
        case .balancer(let record): balancer.replay(record)
        case .counters(let nextGroupID, let nextProducerID, let nextBrokerEpoch):
            self.nextGroupID = max(self.nextGroupID, nextGroupID)
            self.nextProducerID = max(self.nextProducerID, nextProducerID)
            self.nextBrokerEpoch = max(self.nextBrokerEpoch, nextBrokerEpoch)
        case .removedTopics(let ids):
            for id in ids { remember(removed: id) }
            removedNames.addUnknown(nextProducerID: nextProducerID)
        case .clusterIdentity(let new): identity = identity ?? new
        case .firstLevel(let level): firstLevel = firstLevel ?? level
        case .featureLevel(let level): featureLevel = max(featureLevel, level)
        case .bucketClaim(let claim): bucketClaim = claim
        case .bucketGenerations(let generations): bucketGenerations = generations
        case .restore(let restore):
            // The data began in the saved cluster, whose first level is restored with its settings.
            if self.restore == nil { firstLevel = nil }
            self.restore = restore
        case .recovery(let record): recovery.replay(record)
        case .security(let record):
            security.replay(record)
            links.copiedRules.setOwner(of: record, to: nil)
        case .delegationToken(let record): security.replay(record)
        case .policy(let record): policies.replay(record)
        case .link(let record): replayLink(record)
        case .undo(let record): replayUndo(record)
        case .table(let record): tables.replay(record)
        case .snapshot: return
        }
    }

    private mutating func replayUndo(_ record: UndoRecord) {
        switch record {
        case .act(let act):
            if let old = undo[act.id] { index(old, isPresent: false) }
            undo.put(act)
            index(act, isPresent: !act.isPurging)
        case .end(let id, let ending):
            if let old = undo[id] { index(old, isPresent: false) }
            undo.end(id, ending)
        case .remains(let remains): undo.remains[remains.topicID] = remains
        case .endedEarly(let act, let ending): undo.noteEarlyEnd(of: act, ending)
        case .joined(let id, let principal): undo.add(principal: principal, to: id)
        case .nextID(let id): undo.raiseNextID(to: id)
        case .deferredMarker(let id, let marker): undo.add(marker, to: id)
        case .positions(let id, let state): undo.set(state, of: id)
        case .topic(let id, let name, let directory): addTopic(id, name, directory: directory)
        case .rename(let id, let name): rename(id, to: name)
        }
    }

    private mutating func index(_ act: UndoAct, isPresent: Bool) {
        switch act.kind {
        case .topicDeletion:
            var ids = keptByName[act.topic] ?? []
            if isPresent {
                ids.append(act.topicID)
            } else if let index = ids.firstIndex(of: act.topicID) {
                ids.remove(at: index)
            }
            keptByName[act.topic] = ids.isEmpty ? nil : ids
        case .compaction(_, let copy): copySources[copy] = isPresent ? act.topicID : nil
        case .recordDeletion, .mirrorStart, .retention, .tableDeletion: return
        }
    }

    private mutating func rename(_ id: KafkaUUID, to name: String) {
        guard topics[name] == nil, let old = storedNames[id], var topic = topics.remove(old) else {
            return
        }
        releaseName(of: topic)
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
    }

    private mutating func put(_ topic: Topic) {
        topics[topic.name] = topic
        storedNames[topic.id] = topic.name
        directories[topic.directoryName] = topic.id
        guard !topic.isKept else { return }
        topicNames[topic.id] = topic.name
        if let folded = Self.folded(topic.name) { foldedNames[folded] = topic.name }
    }

    /// Hides the topic from clients.
    private mutating func releaseName(of topic: Topic) {
        guard topicNames.remove(topic.id) != nil else { return }
        if let folded = Self.folded(topic.name), foldedNames[folded] == topic.name {
            foldedNames.remove(folded)
        }
        links.remove(topic, at: featureLevel)
        removedNames.add(topic.name, nextProducerID: nextProducerID)
    }

    private mutating func replayLink(_ record: LinkRecord) {
        links.replay(record)
        switch record {
        case .mirror(let id, let mirror):
            guard let name = topicNames[id] else { return }
            topics.modify(name) { $0.isReadOnly = mirror.isReadOnly }
        case .moveAside(let id): removeTopic(id, isDeleted: false)
        case .link, .removeLink, .released, .reclaimed, .terms, .producerIDFloor, .copied,
            .sourceBrokers:
            return
        }
    }

    private mutating func addTopic(_ id: KafkaUUID, _ name: String, directory: String? = nil) {
        // Earlier versions let clients create this topic, which took the directory of the metadata
        // log.
        guard name != InternalTopic.clusterMetadata.rawValue else { return }
        // No decision reuses the name or id of another topic, but replay must tolerate it.
        if let old = topics[name] { removeTopic(old.id) }
        if storedNames[id] != nil { removeTopic(id) }
        var topic = Topic(
            id: id,
            name: name,
            directoryName: directory,
            firstNewProducerID: removedNames.firstNewProducerID(for: name),
            epochFloor: epochFloors[name]
        )
        topic.isReadOnly = links.mirror(of: id)?.isReadOnly == true
        put(topic)
    }

    private mutating func removeTopic(_ id: KafkaUUID, isDeleted: Bool = true) {
        guard let name = storedNames.remove(id), let topic = topics.remove(name) else { return }
        releaseName(of: topic)
        directories.remove(topic.directoryName)
        balancer.remove(topic)
        tables.removeTopic(id)
        for partition in topic.partitions {
            groups.remove(partition.groupID)
            count(partition.assignment, by: -1)
        }
        if isDeleted { remember(removed: id) }
    }

    private mutating func remember(removed id: KafkaUUID) {
        if removedTopics.count == Self.rememberedRemovals {
            undo.remains.remove(removedTopics.removeFirst())
        }
        removedTopics.append(id)
    }

    private mutating func addPartition(_ partition: Partition, to topicID: KafkaUUID) {
        // Also if the topic was removed, so that the group id is never reused.
        nextGroupID = max(nextGroupID, partition.groupID + 1)
        guard let name = storedNames[topicID], groups[partition.groupID] == nil,
            topics[name]?.partitions.count == Int(partition.index)
        else { return }
        topics.modify(name) { $0.partitions.append(partition) }
        groups[partition.groupID] = PartitionKey(
            topicID: topicID,
            topic: name,
            index: partition.index
        )
        count(partition.assignment, by: 1)
        balancer.endEmptying(of: partition.assignment.target)
    }

    mutating func modifyAssignment(
        ofGroup groupID: UInt64,
        _ change: (inout Partition) -> Void
    ) {
        let changed = modifyPartition(ofGroup: groupID) { partition in
            let old = partition.assignment
            change(&partition)
            return (old: old, new: partition.assignment)
        }
        guard let changed else { return }
        count(changed.old, by: -1)
        count(changed.new, by: 1)
        balancer.follow(changed.new, ofGroup: groupID)
        if !isKept(group: groupID) { balancer.endEmptying(of: changed.new.target) }
    }

    /// The change must leave the assignment as it is, unless the caller updates the brokers' loads.
    private mutating func modifyPartition<Result>(
        ofGroup groupID: UInt64,
        _ change: (inout Partition) -> Result
    ) -> Result? {
        guard let partition = groups[groupID] else { return nil }
        return topics.modify(partition.topic) { change(&$0.partitions[Int(partition.index)]) }
    }

    private mutating func replay(_ report: GroupLeadership) {
        _ = modifyPartition(ofGroup: report.groupID) { partition in
            if report.leadership.supersedes(partition.leadership) {
                partition.leadership = report.leadership
            }
        }
    }

    private mutating func count(_ assignment: ReplicaAssignment, by change: Int) {
        for replica in assignment.replicas { loads[replica, default: .init()].replicas += change }
        if let first = assignment.replicas.first {
            loads[first, default: .init()].preferred += change
        }
    }
}

extension PartitionLeadership {
    /// Terms only rise, and a term has one leader.
    func supersedes(_ old: PartitionLeadership) -> Bool {
        epoch > old.epoch || (epoch == old.epoch && leader == old.leader && inSync != old.inSync)
    }
}

extension MetadataImage.Partition {
    mutating func assign(_ new: ReplicaAssignment) {
        assignment = new
        leadership.inSync.removeAll { !new.replicas.contains($0) }
    }
}

/// Topics the broker keeps for itself.
package enum InternalTopic: String, CaseIterable, Sendable {
    case clusterMetadata = "__chronik_metadata"
    case consumerOffsets = "__consumer_offsets"
    case transactionState = "__transaction_state"
}

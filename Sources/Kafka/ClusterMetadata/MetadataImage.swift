import KafkaProtocol
import KafkaWire
import Platform
import Security

/// An immutable view of the cluster's metadata as of some committed record.
///
/// Copies share their common parts, so keeping or publishing an image is free, and the cost of a
/// record is proportional to what it changes.
///
/// The image holds its parts, hands each record to them, and has the lookups that most callers
/// need. A query of one part belongs to that part, and a rule that reads several is a type that
/// takes an image, such as ``UndoPolicy``.
package struct MetadataImage: Sendable {
    /// What a produce needs to know of a partition: its Raft group, and plain values of its topic.
    package struct PartitionGroup: Sendable {
        package let id: UInt64
        package let topicID: KafkaUUID
        package let isInternal: Bool
        package let firstNewProducerID: Int64
        package let isReadOnly: Bool
    }

    package private(set) var topics = TopicCatalog()
    package private(set) var registry = BrokerRegistry()
    package private(set) var undo = UndoState()
    package internal(set) var entityConfigs = EntityConfigs()
    package private(set) var security = SecurityState()
    package private(set) var policies = PolicyState()
    package private(set) var links = LinkState()
    /// The lowest unallocated producer id.
    package private(set) var nextProducerID: Int64 = 0
    /// The lowest group id never used; 0 is the metadata group itself.
    package private(set) var nextGroupID: UInt64 = 1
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
    package private(set) var balancer = BalancerState()
    package private(set) var tables = TableState()

    package init() {}

    // MARK: Reading

    // Produce and fetch use these lookups, so they read the parts' maps without a further call.

    package func topic(_ name: String) -> Topic? { Self.isKept(name) ? nil : topics.byName[name] }

    package func topic(_ id: KafkaUUID) -> Topic? { topics.names[id].flatMap { topics.byName[$0] } }

    /// Also finds kept topics; for code that preserves data, never for a client.
    package func storedTopic(_ name: String) -> Topic? { topics.byName[name] }

    package func storedTopic(_ id: KafkaUUID) -> Topic? {
        topics.storedNames[id].flatMap { topics.byName[$0] }
    }

    /// All topics, including the kept ones, sorted by name.
    package var storedTopics: [Topic] { topics.byName.values.sorted { $0.name < $1.name } }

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

    /// Includes the partitions of kept topics.
    package var partitionCount: Int { topics.groups.count }

    package var topicCount: Int { topics.names.count }

    /// In no particular order.
    package var allTopics: [Topic] { topics.byName.values.filter { !$0.isKept } }

    /// Sorted by name.
    package var sortedTopics: [Topic] { allTopics.sorted { $0.name < $1.name } }

    package func partition(_ id: PartitionKey) -> Partition? {
        guard let topic = topics.byName[id.topic], topic.id == id.topicID,
            Int(id.index) < topic.partitions.count
        else { return nil }
        return topic.partitions[Int(id.index)]
    }

    package func partition(ofGroup groupID: UInt64) -> Partition? {
        topics.groups[groupID].flatMap { partition($0) }
    }

    package func broker(_ id: NodeID) -> Broker? { registry.all.first { $0.id == id } }

    /// Sorted by id.
    package var brokers: [Broker] { registry.all }

    /// The dynamic defaults of all brokers.
    package var brokerConfigs: [String: String] { entityConfigs.defaults }

    /// The values that were set for this entity alone.
    package func configs(of entity: ConfigEntity) -> [String: String] {
        switch entity {
        case .group(let id): return entityConfigs.groups[id] ?? [:]
        case .clientMetrics(let name): return entityConfigs.clientMetrics[name] ?? [:]
        case .broker(let id):
            var own = entityConfigs.brokers[id] ?? [:]
            for key in defaultsOwnedByOnlyBroker where own[key] == nil {
                own[key] = brokerConfigs[key]
            }
            return own
        }
    }

    /// See ``EntityConfigs/initialLevelKeys``.
    var defaultsOwnedByOnlyBroker: Set<String> {
        brokers.count == 1 ? entityConfigs.initialLevelKeys : []
    }

    package var users: UserTable { security.users }

    package var acls: AclSet { security.acls }

    package var quotas: QuotaTable { security.quotas }

    package var delegationTokens: DelegationTokenTable { security.delegationTokens }

    /// `nil` below feature level 3.
    package var clusterUUID: KafkaUUID? { identity?.uuid }

    /// Whether no release before 0.6.0 can have served the cluster's data.
    package var beganAtLevel6: Bool { firstLevel != nil }

    /// The cluster id that clients see, given the cluster's configured name.
    package func clusterID(named name: String) -> String {
        guard let identity, identity.isShownToClients else { return name }
        return "\(identity.uuid)"
    }

    /// While true, no recovery point may be taken and no object collected.
    package var isRestoring: Bool { restore.map { $0.stage != .done } ?? false }

    /// Throws `INVALID_REQUEST`, naming `subject`, unless `level` is finalized.
    package func require(_ level: FeatureLevel, for subject: String) throws(MetadataError) {
        guard featureLevel < level else { return }
        throw .init(.invalidRequest, subject, needs: level, at: featureLevel)
    }

    /// Without users, ACLs and quotas, for a file that leaves the data directory.
    package var withoutSecurity: MetadataImage {
        var image = self
        image.security = SecurityState()
        return image
    }

    /// The same image for a place that must hold no credential, of a user or of a token.
    package var withoutUsers: MetadataImage {
        guard !users.records.isEmpty || delegationTokens.count > 0 else { return self }
        var image = self
        image.security = SecurityState()
        for record in security.rules { image.security.replay(record) }
        return image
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
            topics.setConfig(key, to: value, of: topicID)
        case .brokerConfig(let key, let value):
            entityConfigs.setDefault(key, to: value, at: featureLevel)
        case .entityConfig(let entity, let key, let value):
            entityConfigs.set(key, to: value, of: entity)
        case .removeTopic(let id): removeTopic(id)
        case .epochFloor(let name, let epoch): topics.replayEpochFloor(epoch, of: name)
        case .producerIDs(let next): nextProducerID = max(nextProducerID, next)
        case .broker, .brokerRegistration, .brokerState, .brokerReplacement, .removeBroker,
            .brokerListeners, .brokerStatus, .removedNode, .brokerSnapshot:
            replayBroker(record)
        case .leaderships(let reports): for report in reports { topics.replay(report) }
        case .assignment(let groupID, let assignment):
            modifyAssignment(ofGroup: groupID) { $0.assign(assignment) }
        case .balancer(let record): balancer.replay(record)
        case .counters(let nextGroupID, let nextProducerID, let nextBrokerEpoch):
            self.nextGroupID = max(self.nextGroupID, nextGroupID)
            self.nextProducerID = max(self.nextProducerID, nextProducerID)
            registry.raiseNextBrokerEpoch(to: nextBrokerEpoch)
        case .removedTopics(let ids):
            for id in ids { remember(removed: id) }
            topics.noteUnknownRemovals(nextProducerID: nextProducerID)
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

    private mutating func replayBroker(_ record: MetadataRecord) {
        switch registry.replay(record) {
        case .replacedDirectory(let id): renewReplicas(on: id)
        case .left(let id):
            entityConfigs.removeBroker(id)
            balancer.endEmptying(of: [id])
            policies.replay(.node(id, NodePolicy()))
        case nil: return
        }
    }

    /// Renews the replicas of a broker that has returned without its acknowledged entries and
    /// votes.
    ///
    /// The broker must not count as the same voter, so each of its groups removes it and adds it
    /// again.
    private mutating func renewReplicas(on broker: NodeID) {
        var affected: [(UInt64, ReplicaAssignment)] = []
        topics.byName.forEach { _, topic in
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

    private mutating func replayUndo(_ record: UndoRecord) {
        undo.replay(record)
        switch record {
        case .topic(let id, let name, let directory): addTopic(id, name, directory: directory)
        case .rename(let id, let name):
            let old = topics.rename(id, to: name, nextProducerID: nextProducerID)
            if let old, !old.isKept { links.remove(old, at: featureLevel) }
        case .act, .end, .remains, .endedEarly, .joined, .nextID, .deferredMarker, .positions:
            return
        }
    }

    private mutating func replayLink(_ record: LinkRecord) {
        links.replay(record)
        switch record {
        case .mirror(let id, let mirror): topics.setReadOnly(mirror.isReadOnly, of: id)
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
        if let old = topics.byName[name] { removeTopic(old.id) }
        if topics.storedNames[id] != nil { removeTopic(id) }
        let isReadOnly = links.mirror(of: id)?.isReadOnly == true
        topics.add(id, named: name, directory: directory, isReadOnly: isReadOnly)
    }

    private mutating func removeTopic(_ id: KafkaUUID, isDeleted: Bool = true) {
        guard let topic = topics.remove(id, nextProducerID: nextProducerID) else { return }
        if !topic.isKept { links.remove(topic, at: featureLevel) }
        balancer.remove(topic)
        tables.removeTopic(id)
        if isDeleted { remember(removed: id) }
    }

    private mutating func remember(removed id: KafkaUUID) {
        if let forgotten = topics.remember(removed: id) { undo.remains.remove(forgotten) }
    }

    private mutating func addPartition(_ partition: Partition, to topicID: KafkaUUID) {
        // Also if the topic was removed, so that the group id is never reused.
        nextGroupID = max(nextGroupID, partition.groupID + 1)
        guard topics.add(partition, to: topicID) else { return }
        balancer.endEmptying(of: partition.assignment.target)
    }

    mutating func modifyAssignment(ofGroup groupID: UInt64, _ change: (inout Partition) -> Void) {
        guard let new = topics.modifyAssignment(ofGroup: groupID, change) else { return }
        balancer.follow(new, ofGroup: groupID)
        if !topics.isKept(group: groupID) { balancer.endEmptying(of: new.target) }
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

/// Topics the broker keeps for itself.
package enum InternalTopic: String, CaseIterable, Sendable {
    case clusterMetadata = "__chronik_metadata"
    case consumerOffsets = "__consumer_offsets"
    case transactionState = "__transaction_state"
}

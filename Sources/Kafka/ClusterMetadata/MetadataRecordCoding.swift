import Bytes
import KafkaWire

extension MetadataRecord: BinaryCodable {
    package static let layout = Layout<Self>(tag: typeAndVersion, cases: cases) { type in
        .unsupportedVersion(Int16(bitPattern: UInt16(type) << 8))
    }

    /// Every type has only version 0.
    private static let typeAndVersion = Layout.pair(UInt8.layout, UInt8.layout).map(
        { type, version in version == 0 ? type : nil },
        encoding: { (type: UInt8) in (type, 0) },
        else: { .unsupportedVersion(Int16(bitPattern: UInt16($0) << 8 | UInt16($1))) }
    )

    private static let cases: [Case<Self>] = [
        Case(1, Self.topic) { if case .topic(let id, let name) = $0 { (id, name) } else { nil } },
        Case(2, Self.partition, as: .standard, .standard, .groupID, .standard) {
            guard case .partition(let id, let index, let group, let replicas) = $0 else {
                return nil
            }
            return (id, index, group, replicas)
        },
        Case(3, Self.topicConfig) {
            if case .topicConfig(let id, let key, let value) = $0 { (id, key, value) } else { nil }
        },
        Case(4, Self.brokerConfig) {
            if case .brokerConfig(let key, let value) = $0 { (key, value) } else { nil }
        },
        Case(5, Self.removeTopic) { if case .removeTopic(let id) = $0 { id } else { nil } },
        Case(6, Self.producerIDs) { if case .producerIDs(let next) = $0 { next } else { nil } },
        Case(7, Self.broker) {
            guard case .broker(let id, let host, let port, let rack) = $0 else { return nil }
            return (id, host, port, rack)
        },
        Case(8, Self.brokerRegistration) {
            if case .brokerRegistration(let broker, let epoch) = $0 { (broker, epoch) } else { nil }
        },
        Case(9, Self.brokerState) {
            guard case .brokerState(let id, let epoch, let fenced, let stopping) = $0 else {
                return nil
            }
            return (id, epoch, fenced, stopping)
        },
        Case(10, Self.brokerReplacement) {
            if case .brokerReplacement(let id, let directory) = $0 { (id, directory) } else { nil }
        },
        Case(11, Self.removeBroker) {
            if case .removeBroker(let id, let epoch) = $0 { (id, epoch) } else { nil }
        },
        Case(12, Self.leaderships) { if case .leaderships(let all) = $0 { all } else { nil } },
        assignment(13, hasElection: false),
        partitionState(14, hasElection: false),
        Case(15, Self.brokerSnapshot) {
            if case .brokerSnapshot(let broker) = $0 { broker } else { nil }
        },
        Case(16, Self.counters) {
            guard case .counters(let group, let producer, let epoch) = $0 else { return nil }
            return (group, producer, epoch)
        },
        Case(17, Self.removedTopics) { if case .removedTopics(let ids) = $0 { ids } else { nil } },
        Case(18, Self.snapshot) { if case .snapshot(let piece) = $0 { piece } else { nil } },
        Case(19, Self.featureLevel) { if case .featureLevel(let new) = $0 { new } else { nil } },
        Case(20, Self.entityConfig) {
            if case .entityConfig(let entity, let key, let value) = $0 {
                (entity, key, value)
            } else {
                nil
            }
        },
        Case(21, Self.bucketClaim) { if case .bucketClaim(let claim) = $0 { claim } else { nil } },
        Case(22, Self.restore) { if case .restore(let restore) = $0 { restore } else { nil } },
        Case(23, Self.brokerListeners) {
            if case .brokerListeners(let listeners) = $0 { listeners } else { nil }
        },
        Case(24, Self.security) { if case .security(let record) = $0 { record } else { nil } },
        Case(25, Self.brokerStatus) {
            if case .brokerStatus(let id, let status) = $0 { (id, status) } else { nil }
        },
        Case(26, Self.removedNode) { if case .removedNode(let node) = $0 { node } else { nil } },
        Case(30, Self.clusterIdentity) {
            if case .clusterIdentity(let identity) = $0 { identity } else { nil }
        },
        Case(34, Self.bucketGenerations) {
            if case .bucketGenerations(let generations) = $0 { generations } else { nil }
        },
        Case(38, Self.recovery) { if case .recovery(let record) = $0 { record } else { nil } },
        Case(42, Self.policy) { if case .policy(let record) = $0 { record } else { nil } },
        Case(46, Self.epochFloor) {
            if case .epochFloor(let topic, let epoch) = $0 { (topic, epoch) } else { nil }
        },
        assignment(50, hasElection: true),
        partitionState(51, hasElection: true),
        Case(125, Self.link) { if case .link(let record) = $0 { record } else { nil } },
        Case(130, Self.undo) { if case .undo(let record) = $0 { record } else { nil } },
        Case(140, Self.balancer) { if case .balancer(let record) = $0 { record } else { nil } },
        Case(150, Self.delegationToken) {
            if case .delegationToken(let record) = $0 { record } else { nil }
        },
        Case(160, Self.firstLevel) { if case .firstLevel(let level) = $0 { level } else { nil } },
        Case(170, Self.table) { if case .table(let record) = $0 { record } else { nil } },
    ]

    private static func assignment(_ tag: UInt8, hasElection: Bool) -> Case<Self> {
        Case(
            tag,
            Self.assignment,
            as: .standard,
            ReplicaAssignment.layout(hasElection: hasElection)
        ) {
            guard case .assignment(let group, let new) = $0 else { return nil }
            return (new.election != nil) == hasElection ? (group, new) : nil
        }
    }

    private static func partitionState(_ tag: UInt8, hasElection: Bool) -> Case<Self> {
        let partition = Layout(
            MetadataImage.Partition.init,
            fields: Field(\.index),
            Field(\.groupID, as: .groupID),
            Field(\.firstReplicas),
            Field(\.initialVoters),
            Field(\.assignment, as: ReplicaAssignment.layout(hasElection: hasElection)),
            Field(\.leadership)
        )
        return Case(tag, Self.partitionState, as: .standard, partition) {
            guard case .partitionState(let id, let state) = $0 else { return nil }
            return (state.assignment.election != nil) == hasElection ? (id, state) : nil
        }
    }
}

extension Layout<UInt64> {
    /// The next id must not overflow.
    fileprivate static let groupID = standard.require(
        { $0 < .max },
        else: { _ in .invalidLength(-1) }
    )
}

extension ReplicaAssignment {
    /// The record's type says whether an election follows the other fields.
    fileprivate static func layout(hasElection: Bool) -> Layout<Self> {
        let fields = Layout(
            Self.init,
            \.replicas,
            \.adding,
            \.removing,
            \.renewing,
            \.rejoining,
            \.original,
            \.revision,
            \.settledIndex
        )
        let election = Layout.optional(SurvivorElection.layout, flag: .constant(hasElection))
        return fields.then(\.election, as: election)
    }
}

extension FeatureLevel: BinaryCodable {}

extension ClusterIdentity: BinaryCodable {
    package static let layout = Layout(Self.init, \.uuid, \.isShownToClients)
}

extension ConfigEntity: BinaryCodable {
    package static let layout = Layout<Self>(cases: [
        Case(0, Self.broker) { if case .broker(let id) = $0 { id } else { nil } },
        Case(1, Self.group) { if case .group(let id) = $0 { id } else { nil } },
        Case(2, Self.clientMetrics) { if case .clientMetrics(let id) = $0 { id } else { nil } },
    ])
}

extension BrokerEndpoint: BinaryCodable {
    package static let layout = Layout(Self.init, \.host, \.port)
}

extension BrokerRegistration: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        \.id,
        \.directoryID,
        \.incarnation,
        \.kafka,
        \.raft,
        \.rack
    )
}

extension MetadataImage.Broker: BinaryCodable {
    package static let layout = Layout(
        { Self(registration: $0, epoch: $1) },
        \.registration,
        \.epoch
    )
    .then(\.isFenced)
    .then(\.isStopping)
    .then(\.mayBeReplaced)
}

extension PartitionLeadership: BinaryCodable {
    package static let layout = Layout(Self.init, \.leader, \.epoch, \.inSync)
}

extension GroupLeadership: BinaryCodable {
    package static let layout = Layout(Self.init, \.groupID, \.leadership)
}

import Bytes
import KafkaWire

extension MetadataRecord {
    private enum Tag: UInt8 {
        case topic = 1
        case partition = 2
        case topicConfig = 3
        case brokerConfig = 4
        case removeTopic = 5
        case epochFloor = 46
        case producerIDs = 6
        case broker = 7
        case brokerRegistration = 8
        case brokerState = 9
        case brokerReplacement = 10
        case removeBroker = 11
        case leaderships = 12
        case assignment = 13
        case partitionState = 14
        /// The last two, where a ``SurvivorElection`` follows the assignment's other fields.
        case assignmentWithElection = 50
        case partitionStateWithElection = 51
        case brokerSnapshot = 15
        case counters = 16
        case removedTopics = 17
        case snapshot = 18
        case featureLevel = 19
        case clusterIdentity = 30
        case entityConfig = 20
        case bucketClaim = 21
        case bucketGenerations = 34
        case restore = 22
        case recovery = 38
        case brokerListeners = 23
        case security = 24
        case policy = 42
        case link = 125
        case undo = 130
        case brokerStatus = 25
        case removedNode = 26
    }

    private var tag: Tag {
        switch self {
        case .topic: .topic
        case .partition: .partition
        case .topicConfig: .topicConfig
        case .brokerConfig: .brokerConfig
        case .removeTopic: .removeTopic
        case .epochFloor: .epochFloor
        case .producerIDs: .producerIDs
        case .broker: .broker
        case .brokerRegistration: .brokerRegistration
        case .brokerState: .brokerState
        case .brokerReplacement: .brokerReplacement
        case .removeBroker: .removeBroker
        case .leaderships: .leaderships
        case .assignment(_, let new): new.election == nil ? .assignment : .assignmentWithElection
        case .partitionState(_, let partition):
            partition.assignment.election == nil ? .partitionState : .partitionStateWithElection
        case .brokerSnapshot: .brokerSnapshot
        case .counters: .counters
        case .removedTopics: .removedTopics
        case .snapshot: .snapshot
        case .clusterIdentity: .clusterIdentity
        case .featureLevel: .featureLevel
        case .entityConfig: .entityConfig
        case .bucketClaim: .bucketClaim
        case .bucketGenerations: .bucketGenerations
        case .restore: .restore
        case .recovery: .recovery
        case .brokerListeners: .brokerListeners
        case .security: .security
        case .policy: .policy
        case .link: .link
        case .undo: .undo
        case .brokerStatus: .brokerStatus
        case .removedNode: .removedNode
        }
    }

    package func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 128)
        writer.write(tag.rawValue)
        writer.write(UInt8(0))
        write(to: &writer)
        return writer.finishContiguous()
    }

    private func write(to writer: inout ByteWriter) {
        switch self {
        case .topic(let id, let name):
            writer.write(id)
            writer.write(text: name)
        case .partition(let topicID, let index, let groupID, let replicas):
            writer.write(topicID)
            writer.write(index)
            writer.write(groupID)
            writer.write(brokers: replicas)
        case .topicConfig(let topicID, let key, let value):
            writer.write(topicID)
            writer.write(text: key)
            writer.write(optionalText: value)
        case .brokerConfig(let key, let value):
            writer.write(text: key)
            writer.write(optionalText: value)
        case .entityConfig(let entity, let key, let value):
            writer.write(entity)
            writer.write(text: key)
            writer.write(optionalText: value)
        case .removeTopic(let id): writer.write(id)
        case .epochFloor(let topic, let epoch):
            writer.write(optionalText: topic)
            writer.write(epoch)
        case .producerIDs(let next): writer.write(next)
        case .leaderships(let reports): writer.write(list: reports) { $0.write($1) }
        case .assignment(let groupID, let assignment):
            writer.write(groupID)
            writer.write(assignment)
        case .partitionState(let topicID, let partition):
            writer.write(topicID)
            writer.write(partition)
        case .counters(let nextGroupID, let nextProducerID, let nextBrokerEpoch):
            writer.write(nextGroupID)
            writer.write(nextProducerID)
            writer.write(nextBrokerEpoch)
        case .removedTopics(let ids): writer.write(list: ids) { $0.write($1) }
        case .clusterIdentity(let identity):
            writer.write(identity.uuid)
            writer.write(flag: identity.isShownToClients)
        case .featureLevel(let level): writer.write(level.rawValue)
        case .bucketClaim(let claim): claim.write(to: &writer)
        case .bucketGenerations(let generations): generations.write(to: &writer)
        case .restore(let restore): restore.write(to: &writer)
        case .recovery(let record): record.write(to: &writer)
        case .brokerListeners(let listeners): listeners.write(to: &writer)
        case .security(let record): record.write(to: &writer)
        case .policy(let record): record.write(to: &writer)
        case .link(let record): record.write(to: &writer)
        case .undo(let record): record.write(to: &writer)
        case .brokerStatus(let id, let status):
            writer.write(id)
            writer.write(status.rawValue)
        case .removedNode(let node): node.write(to: &writer)
        case .snapshot(let piece):
            writer.write(UInt32(piece.count))
            writer.write(piece)
        case .broker, .brokerRegistration, .brokerState, .brokerReplacement, .removeBroker,
            .brokerSnapshot:
            writeBroker(to: &writer)
        }
    }

    private func writeBroker(to writer: inout ByteWriter) {
        switch self {
        case .broker(let id, let host, let port, let rack):
            writer.write(id)
            writer.write(text: host)
            writer.write(port)
            writer.write(optionalText: rack)
        case .brokerRegistration(let registration, let epoch):
            writer.write(registration)
            writer.write(epoch)
        case .brokerState(let id, let epoch, let isFenced, let isStopping):
            writer.write(id)
            writer.write(epoch)
            writer.write(flag: isFenced)
            writer.write(flag: isStopping)
        case .brokerReplacement(let id, let directoryID):
            writer.write(id)
            writer.write(directoryID)
        case .removeBroker(let id, let epoch):
            writer.write(id)
            writer.write(epoch)
        case .brokerSnapshot(let broker):
            writer.write(broker.registration)
            writer.write(broker.epoch)
            writer.write(flag: broker.isFenced)
            writer.write(flag: broker.isStopping)
            writer.write(flag: broker.mayBeReplaced)
        default: preconditionFailure("\(self) is not of a broker")
        }
    }

    package init(decoding slice: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(slice)
        let raw: UInt8 = try reader.read()
        let version: UInt8 = try reader.read()
        guard let tag = Tag(rawValue: raw), version == 0 else {
            throw .unsupportedVersion(Int16(bitPattern: UInt16(raw) << 8 | UInt16(version)))
        }
        switch tag {
        case .topic, .partition, .topicConfig, .brokerConfig, .removeTopic, .producerIDs:
            self = try Self.readTopic(tag, &reader)
        case .epochFloor:
            self = .epochFloor(topic: try reader.readOptionalText(), try reader.read())
        case .broker, .brokerRegistration, .brokerState, .brokerReplacement, .removeBroker,
            .brokerSnapshot:
            self = try Self.readBroker(tag, &reader)
        case .leaderships, .assignment, .partitionState, .counters, .removedTopics, .snapshot,
            .assignmentWithElection, .partitionStateWithElection:
            self = try Self.readState(tag, &reader)
        case .clusterIdentity:
            let uuid = try reader.readUUID()
            self = .clusterIdentity(.init(uuid: uuid, isShownToClients: try reader.readFlag()))
        case .featureLevel: self = .featureLevel(try reader.readFeatureLevel())
        case .bucketClaim: self = .bucketClaim(try BucketClaim(from: &reader))
        case .bucketGenerations: self = .bucketGenerations(try BucketGenerations(from: &reader))
        case .restore: self = .restore(try ClusterRestore(from: &reader))
        case .recovery: self = .recovery(try RecoveryRecord(from: &reader))
        case .brokerListeners: self = .brokerListeners(try BrokerListeners(from: &reader))
        case .security: self = .security(try SecurityRecord(from: &reader))
        case .link: self = .link(try LinkRecord(from: &reader))
        case .undo: self = .undo(try UndoRecord(from: &reader))
        case .policy: self = .policy(try PolicyRecord(from: &reader))
        case .brokerStatus:
            self = .brokerStatus(id: try reader.read(), try BrokerStatus(from: &reader))
        case .removedNode: self = .removedNode(try RemovedNode(from: &reader))
        case .entityConfig:
            self = .entityConfig(
                try reader.readConfigEntity(),
                key: try reader.readText(),
                value: try reader.readOptionalText()
            )
        }
        guard reader.remaining == 0 else { throw .trailingBytes(reader.remaining) }
    }

    private static func readTopic(
        _ tag: Tag,
        _ reader: inout ByteReader
    ) throws(MalformedBytes) -> MetadataRecord {
        switch tag {
        case .topic: .topic(id: try reader.readUUID(), name: try reader.readText())
        case .partition:
            .partition(
                topicID: try reader.readUUID(),
                index: try reader.read(),
                groupID: try reader.readGroupID(),
                replicas: try reader.readBrokers()
            )
        case .topicConfig:
            .topicConfig(
                topicID: try reader.readUUID(),
                key: try reader.readText(),
                value: try reader.readOptionalText()
            )
        case .brokerConfig:
            .brokerConfig(key: try reader.readText(), value: try reader.readOptionalText())
        case .removeTopic: .removeTopic(id: try reader.readUUID())
        case .producerIDs: .producerIDs(next: try reader.read())
        default: preconditionFailure("\(tag) is not of a topic")
        }
    }

    private static func readBroker(
        _ tag: Tag,
        _ reader: inout ByteReader
    ) throws(MalformedBytes) -> MetadataRecord {
        switch tag {
        case .broker:
            .broker(
                id: try reader.read(),
                host: try reader.readText(),
                port: try reader.read(),
                rack: try reader.readOptionalText()
            )
        case .brokerRegistration:
            .brokerRegistration(try reader.readRegistration(), epoch: try reader.read())
        case .brokerState:
            .brokerState(
                id: try reader.read(),
                epoch: try reader.read(),
                isFenced: try reader.readFlag(),
                isStopping: try reader.readFlag()
            )
        case .brokerReplacement:
            .brokerReplacement(id: try reader.read(), directoryID: try reader.readUUID())
        case .removeBroker: .removeBroker(id: try reader.read(), epoch: try reader.read())
        case .brokerSnapshot:
            .brokerSnapshot(
                MetadataImage.Broker(
                    registration: try reader.readRegistration(),
                    epoch: try reader.read(),
                    isFenced: try reader.readFlag(),
                    isStopping: try reader.readFlag(),
                    mayBeReplaced: try reader.readFlag()
                )
            )
        default: preconditionFailure("\(tag) is not of a broker")
        }
    }

    private static func readState(
        _ tag: Tag,
        _ reader: inout ByteReader
    ) throws(MalformedBytes) -> MetadataRecord {
        switch tag {
        case .leaderships:
            .leaderships(
                try reader.readList(elementBytes: 20) { (reader) throws(MalformedBytes) in
                    try reader.readGroupLeadership()
                }
            )
        case .assignment, .assignmentWithElection:
            .assignment(
                groupID: try reader.read(),
                try reader.readAssignment(hasElection: tag != .assignment)
            )
        case .partitionState, .partitionStateWithElection:
            .partitionState(
                topicID: try reader.readUUID(),
                try reader.readPartition(hasElection: tag != .partitionState)
            )
        case .counters:
            .counters(
                nextGroupID: try reader.read(),
                nextProducerID: try reader.read(),
                nextBrokerEpoch: try reader.read()
            )
        case .removedTopics:
            .removedTopics(
                try reader.readList(elementBytes: 16) { (reader) throws(MalformedBytes) in
                    try reader.readUUID()
                }
            )
        case .snapshot: .snapshot(piece: try reader.readSlice(Int(try reader.readUInt32())))
        default: preconditionFailure("\(tag) is not of state")
        }
    }
}

// MARK: What records, commands and answers have in common

extension ByteWriter {
    /// Layout: 0 and a broker id, 1 and a group id, or 2 and a subscription's name.
    mutating func write(_ entity: ConfigEntity) {
        switch entity {
        case .broker(let id):
            write(UInt8(0))
            write(id)
        case .group(let id):
            write(UInt8(1))
            write(text: id)
        case .clientMetrics(let name):
            write(UInt8(2))
            write(text: name)
        }
    }

    mutating func write(_ endpoint: BrokerEndpoint) {
        write(text: endpoint.host)
        write(endpoint.port)
    }

    mutating func write(_ registration: BrokerRegistration) {
        write(registration.id)
        write(registration.directoryID)
        write(registration.incarnation)
        write(registration.kafka)
        write(registration.raft)
        write(optionalText: registration.rack)
    }

    mutating func write(_ leadership: PartitionLeadership) {
        write(leadership.leader)
        write(leadership.epoch)
        write(brokers: leadership.inSync)
    }

    mutating func write(_ report: GroupLeadership) {
        write(report.groupID)
        write(report.leadership)
    }

    fileprivate mutating func write(_ assignment: ReplicaAssignment) {
        write(brokers: assignment.replicas)
        write(brokers: assignment.adding)
        write(brokers: assignment.removing)
        write(brokers: assignment.renewing)
        write(brokers: assignment.rejoining)
        write(brokers: assignment.original)
        write(assignment.revision)
        write(assignment.settledIndex)
        assignment.election?.write(to: &self)
    }

    fileprivate mutating func write(_ partition: MetadataImage.Partition) {
        write(partition.index)
        write(partition.groupID)
        write(brokers: partition.firstReplicas)
        write(brokers: partition.initialVoters)
        write(partition.assignment)
        write(partition.leadership)
    }
}

extension ByteReader {
    /// Leaves room for the next one.
    fileprivate mutating func readGroupID() throws(MalformedBytes) -> UInt64 {
        let id: UInt64 = try read()
        guard id < UInt64.max else { throw .invalidLength(-1) }
        return id
    }

    fileprivate mutating func readFeatureLevel() throws(MalformedBytes) -> FeatureLevel {
        let raw: Int16 = try read()
        guard let level = FeatureLevel(rawValue: raw) else { throw .unsupportedVersion(raw) }
        return level
    }

    mutating func readConfigEntity() throws(MalformedBytes) -> ConfigEntity {
        switch try read(UInt8.self) {
        case 0: return .broker(try read())
        case 1: return .group(try readText())
        case 2: return .clientMetrics(try readText())
        case let other: throw .unsupportedVersion(Int16(other))
        }
    }

    mutating func readEndpoint() throws(MalformedBytes) -> BrokerEndpoint {
        BrokerEndpoint(host: try readText(), port: try read())
    }

    mutating func readRegistration() throws(MalformedBytes) -> BrokerRegistration {
        BrokerRegistration(
            id: try read(),
            directoryID: try readUUID(),
            incarnation: try readUUID(),
            kafka: try readEndpoint(),
            raft: try readEndpoint(),
            rack: try readOptionalText()
        )
    }

    mutating func readLeadership() throws(MalformedBytes) -> PartitionLeadership {
        PartitionLeadership(leader: try read(), epoch: try read(), inSync: try readBrokers())
    }

    mutating func readGroupLeadership() throws(MalformedBytes) -> GroupLeadership {
        GroupLeadership(groupID: try read(), try readLeadership())
    }

    fileprivate mutating func readAssignment(
        hasElection: Bool
    ) throws(MalformedBytes) -> ReplicaAssignment {
        var assignment = ReplicaAssignment(
            replicas: try readBrokers(),
            adding: try readBrokers(),
            removing: try readBrokers(),
            renewing: try readBrokers(),
            rejoining: try readBrokers(),
            original: try readBrokers(),
            revision: try read(),
            settledIndex: try read()
        )
        if hasElection { assignment.election = try SurvivorElection(from: &self) }
        return assignment
    }

    fileprivate mutating func readPartition(
        hasElection: Bool
    ) throws(MalformedBytes) -> MetadataImage.Partition {
        MetadataImage.Partition(
            index: try read(),
            groupID: try readGroupID(),
            firstReplicas: try readBrokers(),
            initialVoters: try readBrokers(),
            assignment: try readAssignment(hasElection: hasElection),
            leadership: try readLeadership()
        )
    }
}

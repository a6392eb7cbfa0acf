import Bytes
import KafkaProtocol
import KafkaWire

extension MetadataCommand: BinaryCodable {
    /// Version 1 adds the principal, and version 2 the host.
    package static let layout = Layout<Self>(cases: [
        Case(0, version(principal: absent, host: absent)) { $0.principal == nil },
        Case(1, version(principal: present, host: absent)) { $0.host == nil },
        Case(2, version(principal: present, host: present)) { _ in true },
    ])

    private static let absent = Layout<String?>.constant(nil)
    private static let present = String.layout.map(String?.some, encoding: { $0 ?? "" })

    private static func version(principal: Layout<String?>, host: Layout<String?>) -> Layout<Self> {
        Layout(
            { isRetry, principal, host, request in
                var command = MetadataCommand(request, isRetry: isRetry)
                (command.principal, command.host) = (principal, host)
                return command
            },
            fields: Field(\Self.isRetry),
            Field(\Self.principal, as: principal),
            Field(\Self.host, as: host),
            Field(\Self.request)
        )
    }
}

extension MetadataCommand.Request: BinaryCodable {
    package static let layout = Layout<Self>(cases: [
        Case(1, Self.createTopics) {
            if case .createTopics(let topics, let validateOnly) = $0 {
                (topics, validateOnly)
            } else {
                nil
            }
        },
        Case(2, Self.deleteTopics) { if case .deleteTopics(let ids) = $0 { ids } else { nil } },
        Case(3, Self.createPartitions) {
            if case .createPartitions(let growths, let validateOnly) = $0 {
                (growths, validateOnly)
            } else {
                nil
            }
        },
        Case(4, Self.alterTopicConfigs) {
            guard case .alterTopicConfigs(let topic, let changes, let validateOnly) = $0 else {
                return nil
            }
            return (topic, changes, validateOnly)
        },
        Case(5, Self.alterBrokerConfigs) {
            guard case .alterBrokerConfigs(let changes, let validateOnly) = $0 else { return nil }
            return (changes, validateOnly)
        },
        Case(6, Self.registerBroker) {
            if case .registerBroker(let broker, let cluster) = $0 { (broker, cluster) } else { nil }
        },
        Case(7, Self.stopBroker) {
            if case .stopBroker(let id, let epoch) = $0 { (id, epoch) } else { nil }
        },
        Case(8, Self.replaceBroker) {
            if case .replaceBroker(let id, let directory) = $0 { (id, directory) } else { nil }
        },
        Case(9, Self.unregisterBroker) {
            if case .unregisterBroker(let id) = $0 { id } else { nil }
        },
        Case(10, Self.allocateProducerIDs) {
            if case .allocateProducerIDs(let id, let epoch) = $0 { (id, epoch) } else { nil }
        },
        Case(11, Self.reportLeaderships) {
            if case .reportLeaderships(let id, let epoch, let all) = $0 {
                (id, epoch, all)
            } else {
                nil
            }
        },
        Case(12, Self.reportMembers) {
            if case .reportMembers(let reports) = $0 { reports } else { nil }
        },
        Case(13, Self.reassign) { if case .reassign(let moves) = $0 { moves } else { nil } },
        Case(14, Self.alterEntityConfigs) {
            guard case .alterEntityConfigs(let entity, let changes, let validateOnly) = $0 else {
                return nil
            }
            return (entity, changes, validateOnly)
        },
        Case(15, Self.bucket) { if case .bucket(let command) = $0 { command } else { nil } },
        Case(16, Self.registerListeners) {
            if case .registerListeners(let listeners) = $0 { listeners } else { nil }
        },
        Case(17, Self.security) { if case .security(let command) = $0 { command } else { nil } },
        Case(18, Self.setBrokerStatus) {
            if case .setBrokerStatus(let id, let status) = $0 { (id, status) } else { nil }
        },
        Case(50, Self.survivors) { if case .survivors(let steps) = $0 { steps } else { nil } },
        Case(125, Self.link) { if case .link(let command) = $0 { command } else { nil } },
        Case(130, Self.undo) { if case .undo(let command) = $0 { command } else { nil } },
        Case(140, Self.reassignByPlan) {
            if case .reassignByPlan(let moves) = $0 { moves } else { nil }
        },
        Case(141, Self.pin) {
            if case .pin(let topic, let isPinned) = $0 { (topic, isPinned) } else { nil }
        },
        Case(150, Self.delegationToken) {
            if case .delegationToken(let command) = $0 { command } else { nil }
        },
        Case(170, Self.table) { if case .table(let command) = $0 { command } else { nil } },
    ])
}

extension MetadataCommand.TopicCreation: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        \.id,
        \.name,
        \.partitions,
        \.replicationFactor,
        \.assignments,
        \.configs
    )
}

extension MetadataCommand.ConfigValue: BinaryCodable {
    package static let layout = Layout(Self.init, \.key, \.value)
}

extension MetadataCommand.PartitionGrowth: BinaryCodable {
    package static let layout = Layout(Self.init, \.topic, \.count, \.assignments)
}

extension MetadataCommand.PartitionReassignment: BinaryCodable {
    package static let layout = Layout(Self.init, \.topic, \.partition, \.replicas)
}

extension MetadataCommand.ConfigAlteration: BinaryCodable {
    package static let layout = Layout(Self.init, \.key, \.change)
}

extension MetadataController.ConfigChange: BinaryCodable {
    package static let layout = Layout<Self>(cases: [
        Case(0, .delete),
        Case(1, Self.set) { if case .set(let value) = $0 { value } else { nil } },
        Case(2, Self.append) { if case .append(let value) = $0 { value } else { nil } },
        Case(3, Self.subtract) { if case .subtract(let value) = $0 { value } else { nil } },
    ])
}

extension GroupMembersReport: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        \.groupID,
        \.epoch,
        \.revision,
        \.members,
        \.commit
    )
}

extension GroupMembers: BinaryCodable {
    package static let layout = Layout(Self.init, \.voters, \.outgoing, \.learners)
}

extension MetadataResult: BinaryCodable {
    package static let layout = Layout<Self>(cases: [
        Case(1, Self.outcomes) { if case .outcomes(let outcomes) = $0 { outcomes } else { nil } },
        Case(2, Self.topics) { if case .topics(let topics) = $0 { topics } else { nil } },
        Case(3, Self.brokerEpoch) { if case .brokerEpoch(let epoch) = $0 { epoch } else { nil } },
        Case(4, { .producerIDs(first: $0.0, count: $0.1) }, as: idRange) {
            if case .producerIDs(let first, let count) = $0 { (first, count) } else { nil }
        },
        Case(5, Self.refused) { if case .refused(let outcome) = $0 { outcome } else { nil } },
        Case(6, Self.act) { if case .act(let id) = $0 { id } else { nil } },
    ]).version(0)

    /// The first id and the count, whose sum must not overflow.
    private static let idRange = Layout.pair(Int64.layout, Int64.layout).require(
        { first, count in first >= 0 && count >= 0 && count <= Int64.max - first },
        else: { _, count in .invalidLength(count) }
    )
}

extension MetadataResult.TopicOutcome: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        \.outcome,
        \.id,
        \.partitions,
        \.replicationFactor
    )
}

extension MetadataResult.Outcome: BinaryCodable {
    package static let layout = Layout(Self.init, \.code, \.shortenedMessage)

    /// A message quotes the request, which may be longer than a text can be.
    private var shortenedMessage: String? {
        message.map { $0.utf8.count < 4096 ? $0 : String($0.unicodeScalars.prefix(1000)) + "…" }
    }
}

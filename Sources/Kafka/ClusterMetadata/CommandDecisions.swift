import KafkaProtocol
import KafkaWire

/// Carries commands out.
extension MetadataController {
    /// The records a command leads to, and what to answer once they are committed.
    ///
    /// Each topic or partition named succeeds or fails by itself, as in Kafka's own requests; all
    /// that succeed are one batch of records, so they take effect together.
    ///
    /// `time` is the cluster's, in milliseconds since 1970.
    package mutating func handle(
        _ command: MetadataCommand,
        at time: Int64 = 0
    ) -> Decision<MetadataResult> {
        if let refusal = refusalDuringRestore(of: command.request) {
            return Decision(records: [], result: .refused(refusal.outcome))
        }
        origin = Origin(principal: command.principal, host: command.host, time: time)
        let before = decided
        var decision = carryOut(command)
        switch command.request {
        // A restore and an undo bring back the configurations that the data was kept by.
        case .bucket, .undo: break
        default: decision.records += acts(for: decision.records, since: before)
        }
        decision.records += yieldToActLimit()
        return decision
    }

    private mutating func carryOut(_ command: MetadataCommand) -> Decision<MetadataResult> {
        switch command.request {
        case .createTopics(let topics, let validateOnly):
            create(topics, validateOnly: validateOnly)
        case .deleteTopics(let ids):
            each(ids) { (controller, id) throws(MetadataError) in
                try controller.delete(id, isRetry: command.isRetry)
            }
        case .createPartitions(let growths, let validateOnly):
            each(growths) { (controller, growth) throws(MetadataError) in
                try controller.grow(
                    growth,
                    validateOnly: validateOnly,
                    isRetry: command.isRetry
                )
            }
        case .alterTopicConfigs(let topic, let changes, let validateOnly):
            one { (controller) throws(MetadataError) in
                try controller.alterTopicConfigs(
                    topic,
                    changes.map { ($0.key, $0.change) },
                    validateOnly: validateOnly
                )
            }
        case .alterBrokerConfigs(let changes, let validateOnly):
            one { (controller) throws(MetadataError) in
                try controller.alterBrokerConfigs(
                    changes.map { ($0.key, $0.change) },
                    validateOnly: validateOnly
                )
            }
        case .alterEntityConfigs(let entity, let changes, let validateOnly):
            one { (controller) throws(MetadataError) in
                try controller.alterConfigs(
                    of: entity,
                    changes.map { ($0.key, $0.change) },
                    validateOnly: validateOnly
                )
            }
        case .reportMembers(let reports):
            each(reports) { (controller, report) throws(MetadataError) in
                try controller.groupHasMembers(report)
            }
        case .survivors(let steps):
            each(steps) { (controller, step) throws(MetadataError) in try controller.handle(step)
            }
        case .reassign(let reassignments):
            each(reassignments) { (controller, asked) throws(MetadataError) in
                try controller.reassign(
                    asked.topic,
                    asked.partition,
                    to: asked.replicas,
                    isRetry: command.isRetry
                )
            }
        case .registerListeners(let listeners):
            one { (controller) throws(MetadataError) in try controller.register(listeners) }
        case .bucket(let command):
            one { (controller) throws(MetadataError) in try controller.handle(command) }
        case .setBrokerStatus(let id, let status):
            one { (controller) throws(MetadataError) in
                try controller.setStatus(of: id, to: status)
            }
        case .link(let change): handle(change)
        case .undo(let change): handle(change, isRetry: command.isRetry)
        case .security(let change): handle(change, isRetry: command.isRetry)
        case .registerBroker, .stopBroker, .replaceBroker, .unregisterBroker,
            .allocateProducerIDs, .reportLeaderships:
            handleBroker(command)
        }
    }

    private mutating func handleBroker(_ command: MetadataCommand) -> Decision<MetadataResult> {
        switch command.request {
        case .registerBroker(let registration, let clusterID):
            result { (controller) throws(MetadataError) in
                let decision = try controller.register(registration, clusterID: clusterID)
                return Decision(
                    records: decision.records,
                    result: .brokerEpoch(decision.result)
                )
            }
        case .stopBroker(let id, let epoch):
            one { (controller) throws(MetadataError) in
                try controller.brokerIsStopping(id, epoch: epoch)
            }
        case .replaceBroker(let id, let directoryID):
            one { (controller) throws(MetadataError) in
                try controller.replaceBroker(id, directoryID: directoryID)
            }
        case .unregisterBroker(let id):
            one { (controller) throws(MetadataError) in
                if command.isRetry && controller.decided.broker(id) == nil {
                    return Decision(records: [], result: ())
                }
                return try controller.unregisterBroker(id)
            }
        case .allocateProducerIDs(let broker, let epoch):
            result { (controller) throws(MetadataError) in
                let decision = try controller.allocateProducerIDs(to: broker, epoch: epoch)
                return Decision(
                    records: decision.records,
                    result: .producerIDs(
                        first: decision.result.lowerBound,
                        count: Int64(decision.result.count)
                    )
                )
            }
        case .reportLeaderships(let broker, let epoch, let reports):
            one { (controller) throws(MetadataError) in
                try controller.reportLeaderships(reports, by: broker, epoch: epoch)
            }
        default: preconditionFailure("\(command) is not of a broker")
        }
    }

    // MARK: Topics

    private mutating func create(
        _ topics: [MetadataCommand.TopicCreation],
        validateOnly: Bool
    ) -> Decision<MetadataResult> {
        var records: [MetadataRecord] = []
        var outcomes: [MetadataResult.TopicOutcome] = []
        for asked in topics {
            do {
                let topic = NewTopic(
                    name: asked.name,
                    partitions: asked.partitions,
                    replicationFactor: asked.replicationFactor,
                    assignments: asked.assignments,
                    configs: asked.configs.map { ($0.key, $0.value) }
                )
                let decision = try createTopic(topic, id: asked.id, validateOnly: validateOnly)
                records += decision.records
                let made = decision.result
                outcomes.append(
                    .init(
                        .done,
                        id: validateOnly ? .zero : made.id,
                        partitions: Int32(made.partitions.count),
                        replicationFactor: Int16(
                            clamping: made.partitions.first?.replicas.count ?? 1
                        )
                    )
                )
            } catch {
                outcomes.append(.init(error.outcome))
            }
        }
        return Decision(records: records, result: .topics(outcomes))
    }

    private mutating func delete(
        _ id: KafkaUUID,
        isRetry: Bool
    ) throws(MetadataError) -> Decision<Void> {
        if let topic = decided.topic(id) { return try deleteTopic(topic) }
        if isRetry, decided.removedTopics.contains(id) || decided.storedTopic(id) != nil {
            return Decision(records: [], result: ())
        }
        throw .init(.unknownTopicId, "there is no topic with the id \(id)")
    }

    private mutating func grow(
        _ growth: MetadataCommand.PartitionGrowth,
        validateOnly: Bool,
        isRetry: Bool
    ) throws(MetadataError) -> Decision<Void> {
        guard decided.topic(growth.topic)?.isReadOnly != true else {
            throw .init(
                .policyViolation,
                "topic '\(growth.topic)' is a mirror; add the partitions on its source"
            )
        }
        if isRetry && decided.topic(growth.topic)?.partitions.count == Int(growth.count) {
            return Decision(records: [], result: ())
        }
        return try addPartitions(
            to: growth.topic,
            count: growth.count,
            assignments: growth.assignments,
            validateOnly: validateOnly
        )
    }

    // MARK: Answers

    mutating func result(
        _ decide: (inout Self) throws(MetadataError) -> Decision<MetadataResult>
    ) -> Decision<MetadataResult> {
        do {
            return try decide(&self)
        } catch {
            return Decision(records: [], result: .refused(error.outcome))
        }
    }

    mutating func one(
        _ decide: (inout Self) throws(MetadataError) -> Decision<Void>
    ) -> Decision<MetadataResult> {
        result { (controller) throws(MetadataError) in
            Decision(records: try decide(&controller).records, result: .outcomes([.done]))
        }
    }

    mutating func each<Item>(
        _ items: [Item],
        _ decide: (inout Self, Item) throws(MetadataError) -> Decision<Void>
    ) -> Decision<MetadataResult> {
        var records: [MetadataRecord] = []
        var outcomes: [MetadataResult.Outcome] = []
        for item in items {
            do {
                records += try decide(&self, item).records
                outcomes.append(.done)
            } catch {
                outcomes.append(error.outcome)
            }
        }
        return Decision(records: records, result: .outcomes(outcomes))
    }
}

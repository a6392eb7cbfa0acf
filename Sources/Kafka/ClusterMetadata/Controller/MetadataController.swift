import KafkaProtocol
import Platform

/// The records to commit, and the response to give once they are committed.
package struct Decision<Value> {
    package var records: [MetadataRecord]
    package var result: Value

    package init(records: [MetadataRecord], result: Value) {
        self.records = records
        self.result = result
    }
}

extension Decision: Sendable where Value: Sendable {}

/// Turns commands into metadata records, by routing each to the manager of its subject.
///
/// A decision takes effect only once its records are committed and replayed into the committed
/// image. Until then `decided` includes the earlier, uncommitted decisions, so that two concurrent
/// requests cannot both create a topic.
package struct MetadataController: Sendable {
    /// What decisions depend on beside the metadata itself.
    package struct Settings: Sendable {
        package var nodeID: NodeID
        /// The id that a registering node must have; empty if none is checked.
        package var clusterID: String
        /// The identity that the cluster gets if this node leads when one is due.
        package var proposedIdentity: ClusterIdentity?
        package var defaultPartitions: Int32
        package var defaultReplicationFactor: Int16
        package var maxPartitions: Int
        /// Broker-wide values that are set in the broker's own configuration.
        package var brokerConfigs: [String: String]
        package var hasObjectStore: Bool
        package var usage = ClusterUsage()

        package init(
            nodeID: NodeID,
            clusterID: String = "",
            proposedIdentity: ClusterIdentity? = nil,
            defaultPartitions: Int32 = 1,
            defaultReplicationFactor: Int16 = 1,
            maxPartitions: Int = 100_000,
            brokerConfigs: [String: String] = [:],
            hasObjectStore: Bool = false
        ) {
            self.nodeID = nodeID
            self.clusterID = clusterID
            self.proposedIdentity = proposedIdentity
            self.defaultPartitions = defaultPartitions
            self.defaultReplicationFactor = defaultReplicationFactor
            self.maxPartitions = maxPartitions
            self.brokerConfigs = brokerConfigs
            self.hasObjectStore = hasObjectStore
        }
    }

    /// One change of one configuration key (KIP-339).
    package enum ConfigChange: Sendable, Equatable {
        case set(String)
        /// Deleting a key that is not set, even an unknown one, is no error: tools clean up that way.
        case delete
        /// Adds elements to a list.
        case append(String)
        /// Removes elements from a list.
        case subtract(String)
    }

    private var draft: MetadataDraft

    package init(settings: Settings, committed: MetadataImage) {
        draft = MetadataDraft(on: committed, settings: settings)
    }

    package var settings: Settings { draft.settings }
    package var decided: MetadataImage { draft.image }

    /// Forgets the decisions that are not in `committed`.
    package mutating func reset(to committed: MetadataImage) {
        draft = MetadataDraft(on: committed, settings: settings, origin: draft.origin)
    }

    /// Makes one decision of the records that `body` adds.
    package mutating func decide<Value, Failure>(
        _ body: (inout MetadataDraft) throws(Failure) -> Value
    ) throws(Failure) -> Decision<Value> {
        let result = try body(&draft)
        return Decision(records: draft.takeRecords(), result: result)
    }

    /// The next decisions put no replica on these nodes, unless a partition needs them all.
    package mutating func avoid(failedDisks: Set<NodeID>) {
        draft.settings.usage.failedDisks = failedDisks
    }

    /// Makes a decision on the leader's own initiative, for which no client awaits an outcome.
    package mutating func maintain(
        _ body: (inout MetadataDraft) -> Void
    ) -> Decision<MetadataResult> {
        body(&draft)
        return Decision(records: draft.takeRecords(), result: .outcomes([]))
    }

    /// Decides a command.
    ///
    /// Each topic or partition of a command succeeds or fails by itself, as in Kafka's requests. The
    /// records of all that succeed are one batch, so they take effect together.
    package mutating func handle(
        _ command: MetadataCommand,
        at time: ClusterTime = 0
    ) -> Decision<MetadataResult> {
        if let refusal = BucketManager.refusalDuringRestore(of: command.request, in: decided) {
            return Decision(records: [], result: .refused(refusal.outcome))
        }
        draft.origin = .init(
            principal: command.principal,
            host: command.host,
            groups: command.groups,
            time: time
        )
        let before = decided
        let response: MetadataResult
        do {
            response = try Self.route(command.request, isRetry: command.isRetry, in: &draft)
        } catch {
            precondition(
                draft.records.isEmpty,
                "a command that was refused with \(error.code) left \(draft.records.count) records"
            )
            response = .refused(error.outcome)
        }
        switch command.request {
        // A restore and an undo only bring back the configurations that the data was kept under.
        case .bucket, .undo: break
        default: ActManager.recordReducedRetention(since: before, in: &draft)
        }
        ActManager.enforceActLimit(in: &draft)
        return Decision(records: draft.takeRecords(), result: response)
    }

    private static func route(
        _ request: MetadataCommand.Request,
        isRetry: Bool,
        in draft: inout MetadataDraft
    ) throws(MetadataError) -> MetadataResult {
        switch request {
        case .createTopics(let topics, let validateOnly):
            return .topics(
                topics.map { TopicManager.create($0, validateOnly: validateOnly, in: &draft) }
            )
        case .deleteTopics(let ids):
            return .each(ids) { (id) throws(MetadataError) in
                try TopicManager.delete(id, isRetry: isRetry, in: &draft)
            }
        case .createPartitions(let growths, let validateOnly):
            return .each(growths) { (growth) throws(MetadataError) in
                try TopicManager.grow(
                    growth,
                    validateOnly: validateOnly,
                    isRetry: isRetry,
                    in: &draft
                )
            }
        case .alterTopicConfigs(let topic, let changes, let validateOnly):
            let pairs = changes.map { ($0.key, $0.change) }
            try ConfigurationManager.alterTopic(
                topic,
                pairs,
                validateOnly: validateOnly,
                in: &draft
            )
        case .alterBrokerConfigs(let changes, let validateOnly):
            let pairs = changes.map { ($0.key, $0.change) }
            try ConfigurationManager.alterDefaults(pairs, validateOnly: validateOnly, in: &draft)
        case .alterEntityConfigs(let entity, let changes, let validateOnly):
            let pairs = changes.map { ($0.key, $0.change) }
            try ConfigurationManager.alter(entity, pairs, validateOnly: validateOnly, in: &draft)
        case .reassign(let reassignments):
            return ReplicationManager.reassignByHand(reassignments, isRetry: isRetry, in: &draft)
        case .reassignByPlan(let reassignments):
            return .each(reassignments) { (asked) throws(MetadataError) in
                try ReplicationManager.reassign(asked, isRetry: isRetry, in: &draft)
            }
        case .pin(let name, let isPinned): try ReplicationManager.pin(name, isPinned, in: &draft)
        case .reportMembers(let reports):
            return .each(reports) { (report) throws(MetadataError) in
                try ReplicationManager.record(report, in: &draft)
            }
        case .survivors(let steps):
            return .each(steps) { (step) throws(MetadataError) in
                try ReplicationManager.handle(step, in: &draft)
            }
        case .reportLeaderships(let broker, let epoch, let reports):
            try ReplicationManager.record(reports, by: broker, epoch: epoch, in: &draft)
        case .registerBroker(let broker, let clusterID):
            return .brokerEpoch(
                try BrokerManager.register(broker, clusterID: clusterID, in: &draft)
            )
        case .registerListeners(let listeners): try BrokerManager.register(listeners, in: &draft)
        case .stopBroker(let id, let epoch):
            try BrokerManager.beginStop(id, epoch: epoch, in: &draft)
        case .setBrokerStatus(let id, let status):
            try BrokerManager.setStatus(of: id, to: status, in: &draft)
        case .replaceBroker(let id, let directoryID):
            try BrokerManager.replace(id, directoryID: directoryID, in: &draft)
        case .unregisterBroker(let id):
            try BrokerManager.unregister(id, isRetry: isRetry, in: &draft)
        case .allocateProducerIDs(let broker, let epoch):
            let ids = try ProducerIDManager.allocate(to: broker, epoch: epoch, in: &draft)
            return .producerIDs(first: ids.lowerBound, count: Int64(ids.count))
        case .bucket(let command): try BucketManager.handle(command, in: &draft)
        case .delegationToken(let command): try DelegationTokenManager.handle(command, in: &draft)
        case .table(let command): try TableManager.handle(command, isRetry: isRetry, in: &draft)
        case .link(let command): return try LinkManager.handle(command, in: &draft)
        case .undo(let command):
            return try UndoManager.handle(command, isRetry: isRetry, in: &draft)
        case .security(let command):
            return try SecurityManager.handle(command, isRetry: isRetry, in: &draft)
        }
        return .outcomes([.done])
    }
}

extension MetadataResult {
    /// One outcome per item: done, or the error that `decide` throws for it.
    static func each<Item>(_ items: [Item], _ decide: (Item) throws(MetadataError) -> Void) -> Self
    {
        .outcomes(
            items.map { item in
                do throws(MetadataError) { try decide(item) } catch { return error.outcome }
                return .done
            }
        )
    }
}

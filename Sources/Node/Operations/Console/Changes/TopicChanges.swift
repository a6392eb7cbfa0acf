import Admin
import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Security
import Undo

struct TopicCreation: ConsoleChange {
    private let request: CreateTopicsRequest
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let edits = try ConfigurationEdit.all(in: parameters)
        let name = try parameters.text("topic", maxBytes: 256)
        let partitions = try parameters.integer("partitions", in: 1...Int(Int32.max), default: -1)
        let replicas = try parameters.integer(
            "replication_factor",
            in: 1...Int(Int16.max),
            default: -1
        )
        request = CreateTopicsRequest(
            [name],
            partitions: Int32(partitions),
            replicas: Int16(replicas),
            configs: edits.map { ($0.name, $0.value) },
            timeoutMs: ConsoleContext.changeTimeoutMilliseconds
        )
        var trial = request
        trial.validateOnly = true
        let result = try await Self.send(trial, as: client)
        let size =
            result.numPartitions > 0
            ? " with \(counted(result.numPartitions, "partition")) of "
                + counted(result.replicationFactor, "replica") : ""
        func value(_ key: String) -> String? {
            edits.last { $0.name == key }?.value ?? result.configs?.first { $0.name == key }?.value
        }
        var warnings = [
            TopicWriteCaching.risk(replicas: Int(result.replicationFactor), value),
            ReplicationPath.warning(from: nil, to: value(ReplicationPath.key)),
            TableSettings.accessWarning(from: nil, to: value(TableSettings.modeKey.name)),
        ].compactMap(\.self)
        if result.replicationFactor == 1, client.image.brokers.count > 1 {
            warnings.append(
                "With one replica, one node's failure stops or loses a partition. Three replicas"
                    + " tolerate it."
            )
        }
        plan = ChangePlan(
            resource: "topic:\(name)",
            summary: "Create the topic \(name)\(size).",
            details: edits.map(\.description),
            warnings: warnings
        )
    }

    private static func send(
        _ request: CreateTopicsRequest,
        as client: ConsoleContext
    ) async throws(ConsoleError) -> CreateTopicsResponse.CreatableTopicResult {
        try await client.send(request, version: 7).topics.onlySuccess()
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        "Created the topic \(try await Self.send(request, as: client).name)."
    }
}

struct TopicReconfiguration: ConsoleChange {
    private let update: ConfigurationUpdate
    let plan: ChangePlan
    let undoSubject: ActSummary.Subject?

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let topic = try client.topic(
            parameters.text("topic"),
            for: .alterConfigs,
            .incrementalAlterConfigs
        )
        update = try await ConfigurationUpdate(
            of: topic.name,
            type: .topic,
            ConfigurationEdit.all(in: parameters),
            client: client
        )
        let edits = update.edits
        let current = try await ConfigurationPages(client: client).entries(ofTopic: topic.name)
        let old = Dictionary(
            current.compactMap { entry in entry.value.map { (entry.name, $0.wireText) } }
        ) { $1 }
        let inherited = ConfigurationLookup(
            topic: [:],
            on: client.cluster.nodeID,
            in: client.image,
            staticBroker: client.sources.staticConfigs
        )
        var new: [String: String] = [:]
        for edit in edits {
            new[edit.name] =
                edit.value
                ?? TopicConfigurationKey.named(edit.name).flatMap {
                    inherited.layers(of: $0).first?.value
                }
        }
        let steps = edits.map {
            ConfigUnits.change(of: $0.name, from: old[$0.name], to: new[$0.name])
        }
        var plan = ChangePlan(
            resource: "topic:\(topic.name)",
            summary: "Configure \(topic.name): \(update.description).",
            details: steps,
            basis: "\(topic.id) \(steps)"
        )
        let replicas = topic.partitions.map(\.replicas.count).min()
        if let risk = TopicWriteCaching.risk(replicas: replicas, { new[$0] ?? old[$0] }),
            risk != TopicWriteCaching.risk(replicas: replicas, { old[$0] })
        {
            plan.warnings.append(risk)
        }
        let path = ReplicationPath.key
        if let warning = ReplicationPath.warning(from: old[path], to: new[path]) {
            plan.warnings.append(warning)
        }
        let (mode, retention) = (TableSettings.modeKey.name, TableSettings.retentionKey.name)
        plan.warnings += [
            TableSettings.accessWarning(from: old[mode], to: new[mode]),
            TableSettings.retentionWarning(from: old[retention], to: new[retention]),
        ].compactMap(\.self)
        if try parameters.flag("dry_run") {
            let planned = PlannedAct.configure(topic: topic.name, edits.map(\.alteration))
            let forecast = await client.sources.undo.forecasts.forecast(for: planned)
            if forecast.deletes != false {
                let sentences = forecast.loss.sentences + [forecast.sentence]
                plan.warnings.append(sentences.joined(separator: " "))
            }
        }
        (self.plan, undoSubject) = (plan, .topic(topic.name))
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        try await update.apply(as: client)
    }
}

struct PartitionAddition: ConsoleChange {
    private let request: CreatePartitionsRequest
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let topic = try client.topic(parameters.text("topic"), for: .alter, .createPartitions)
        let total = Int32(try parameters.integer("partitions", in: 1...Int(Int32.max)))
        request = CreatePartitionsRequest(
            topic: topic.name,
            total: total,
            timeoutMs: ConsoleContext.changeTimeoutMilliseconds
        )
        var trial = request
        trial.validateOnly = true
        try await Self.send(trial, as: client)
        plan = ChangePlan(
            resource: "topic:\(topic.name)",
            summary: "Grow \(topic.name) from \(topic.partitions.count) to \(total) partitions.",
            warnings: [
                "Partitions cannot be removed. New records of a key may go to another partition "
                    + "than its earlier ones."
            ],
            basis: "\(topic.id)"
        )
    }

    private static func send(
        _ request: CreatePartitionsRequest,
        as client: ConsoleContext
    ) async throws(ConsoleError) {
        try await client.send(request, version: 3).results.onlySuccess()
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        try await Self.send(request, as: client)
        return "Added the partitions."
    }
}

struct TopicDeletion: ConsoleChange {
    private static let listedGroups = 20

    private let topic: MetadataImage.Topic
    let plan: ChangePlan

    var undoSubject: ActSummary.Subject? { .topic(topic.name) }

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let name = try parameters.text("topic")
        if !client.mayDelete(topic: name) {
            try client.require(.delete, on: .topic(name), for: .deleteTopics)
        }
        let topic = try client.topic(name, for: .describe, .deleteTopics)
        self.topic = topic
        let leaders = await client.statistics.partitions(of: [name]).values.compactMap(\.leader)
        let (groups, isComplete) = await GroupPages(client: client).lags(of: .topic(name))
        let (records, isExact) = leaders.records
        let unknown = topic.partitions.count - leaders.count
        let bound = unknown > 0 ? (isExact ? "at least " : "about ") : (isExact ? "" : "up to ")
        var plan = ChangePlan(
            resource: "topic:\(name)",
            summary: "Delete the topic \(name) with all its records.",
            details: [
                "\(counted(topic.partitions.count, "partition")) with "
                    + bound + counted(records, "record")
            ],
            warnings: [await client.undoSentence(for: .deleteTopics([name]))],
            basis: "\(topic.id)"
        )
        let readers = groups.filter { $0.partitions.contains { $0.id.topic == name } }
        plan.details += readers.prefix(Self.listedGroups).map {
            "The group \($0.summary.id.wireText), with "
                + "\(counted($0.summary.members, "member")), loses its offsets in it"
        }
        if readers.count > Self.listedGroups {
            plan.details.append("So do \(readers.count - Self.listedGroups) more groups")
        }
        if unknown > 0 || !isComplete {
            plan.warnings.append(
                "Some leaders did not respond; their records and groups are not counted."
            )
        }
        self.plan = plan
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        let request = DeleteTopicsRequest(
            ids: [topic.id],
            timeoutMs: ConsoleContext.changeTimeoutMilliseconds
        )
        try await client.send(request, version: 6).responses.onlySuccess()
        return "Deleted the topic \(topic.name)."
    }
}

import Arguments
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

/// A broker commits the topics of a request one by one, so a long request would time out.
///
/// Concurrent requests share their commits.
enum TopicBatch {
    static let topics = 50
    static let inFlight = 8
}

enum TopicCreate: Command {
    static let names = Positional(.wireName("TOPIC"), count: .oneOrMore, "The new topics.")
    static let partitions = Option<Int32>(
        "--partitions",
        short: "-p",
        .integer(1...100_000),
        "Partitions of each topic [the broker's num.partitions]."
    )
    static let replicas = Option<Int16>(
        "--replicas",
        short: "-r",
        .integer(1...Int16.max),
        "Replicas of each partition [the broker's default.replication.factor]."
    )
    static let config = Option("--config", short: "-c", .pair, "A topic configuration; repeatable.")
    static let ifNotExists = Flag(
        "--if-not-exists",
        "Leave an existing topic as it is, and name the given settings that differ."
    )
    static let spec = CommandSpec(
        "create",
        "Creates topics.",
        parameters: [names, partitions, replicas, config, ifNotExists, Plan.dryRun]
    )

    static func run(_ context: CommandContext) async throws {
        let arguments = context.arguments
        let names = arguments.all(names).distinct
        let isDryRun = arguments[Plan.dryRun]
        let configs: [ConfigChange] = arguments.all(config).map {
            ($0.key, ConfigUnits.plain($0.value, of: $0.key))
        }
        let fitting = BatchClient.itemsPerRequest / Int(arguments[partitions] ?? 1)
        let limit = max(1, min(TopicBatch.topics, fitting))
        try await BatchClient.run(context) { client in
            let results = try await client.ask(
                about: names,
                .to(.controller),
                limit: limit,
                inFlight: TopicBatch.inFlight
            ) {
                var request = CreateTopicsRequest(
                    $0,
                    partitions: arguments[partitions] ?? -1,
                    replicas: arguments[replicas] ?? -1,
                    configs: configs,
                    timeoutMs: BatchClient.changeTimeoutMilliseconds
                )
                request.validateOnly = isDryRun
                return request
            } entries: { response, _ in
                response.topics.map { .init($0.name, $0, $0, "topic \($0.name)") }
            }
            let mayExist = arguments[ifNotExists]
            let existing = names.filter {
                mayExist && results[$0]?.error?.code == .topicAlreadyExists
            }
            let differences = await TopicComparison(
                partitions: arguments[partitions],
                replicas: arguments[replicas],
                configs: configs
            ).report(on: existing, client)
            var table = Table(
                ["topic", "partitions", "replicas", "status"] + (mayExist ? ["differs"] : [])
            )
            var (singles, pairs): ([String], [String]) = ([], [])
            var warnings: [String] = []
            var lines: [String] = []
            for name in names {
                if mayExist, results[name]?.error?.code == .topicAlreadyExists {
                    table.append([
                        .name(name), .none, .none, "exists", differences[name]?.names ?? .none,
                    ])
                    lines.append(
                        (differences[name] ?? []).sentence(about: "Topic \(name.wireText)")
                    )
                } else if let topic = client.failures.value(of: results[name]) {
                    let row: [Cell] = [
                        .name(name), .known(topic.numPartitions), .known(topic.replicationFactor),
                        isDryRun ? "new" : "created",
                    ]
                    table.append(row + (mayExist ? [.list([])] : []))
                    let verb = isDryRun ? "Create" : "Created"
                    lines.append("\(verb) topic \(name.wireText)\(Self.layout(of: topic)).")
                    if topic.replicationFactor == 1 { singles.append(name) }
                    if topic.replicationFactor == 2 { pairs.append(name) }
                    func value(_ key: String) -> String? {
                        topic.configs?.first { $0.name == key }?.value
                            ?? configs.last { $0.key == key }?.value
                    }
                    warnings = [
                        CachingRisk(replicas: Int(topic.replicationFactor), context, value: value)?
                            .text,
                        ReplicationPath.warning(from: nil, to: value(ReplicationPath.key)),
                        TableRisk(of: configs, []).access,
                    ].compactMap(\.self)
                }
            }
            ReplicaRisk.warn(ofSingleReplicas: singles, client)
            if !pairs.isEmpty, context.target.isChronik {
                context.output.note(
                    "Two replicas tolerate no failure, since a majority is both: \(abridged(pairs))."
                )
            }
            guard !isDryRun else {
                let summary = (["Create the new topics."] + warnings).joined(separator: " ")
                return context.output.print(
                    Plan(summary, steps: table).worded(as: lines + warnings)
                )
            }
            for warning in warnings { context.output.warn(warning) }
            context.output.print(lines, json: table.json)
        }
    }

    /// Empty if the broker does not report it.
    private static func layout(of topic: CreateTopicsResponse.CreatableTopicResult) -> String {
        guard topic.numPartitions >= 0, topic.replicationFactor >= 0 else { return "" }
        return " with \(counted(topic.numPartitions, "partition"))"
            + " and a replication factor of \(topic.replicationFactor)"
    }
}

enum TopicDelete: Command {
    static let names = Positional(.wireName("TOPIC"), count: .any, "The topics.")
    static let spec = CommandSpec(
        "delete",
        "Deletes topics with all their records.",
        details: """
            The plan lists what a pattern matches, and only those topics are deleted. A pattern \
            matches no internal topic, and a name that begins with _ only if it does so itself.
            """,
        parameters: [names, TopicChoice.pattern] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let choice = try TopicChoice(names, in: context.arguments)
        try choice.requireSome()
        try await BatchClient.run(context) { client in
            let queries = TopicQueries(client: client)
            let topics = try await choice.topics(in: .deletable, with: client) {
                client.failures.add($0)
            }
            .filter { client.failures.passes($0.requireUserTopic) }
            guard !topics.isEmpty else { return context.output.printNoChanges() }
            let sizes = await queries.sizes(of: topics)
            let steps = topics.map { topic -> [Cell] in
                [
                    .name(topic.name), .integer(topic.replicaSets.count),
                    .size(topic.size(in: sizes)),
                ]
            }
            let loss = await LossQueries(client: client).ofDeleting(topics)
            let undo = await UndoHint(for: .topics(topics.map(\.name)), context)
            let effect = loss.records.text + undo.sentence
            var plan = Plan(
                "Delete \(counted(topics.count, "topic")) with all records." + effect,
                steps: Table(["topic", "partitions", "size"], rows: steps),
                differences: loss.differences
            )
            if topics.count == 1, let topic = topics.first {
                let partitions = counted(topic.replicaSets.count, "partition")
                let size = topic.size(in: sizes).map { Cell.size($0).text } ?? "an unknown size"
                let deletion = "Delete topic \(topic.name), which has \(partitions) and \(size)."
                plan = plan.worded(as: [deletion + effect]).omitting { $0.kind == .records }
            }
            guard try await plan.confirm(context) else { return }
            let names = Dictionary(topics.map { ($0.id, $0.name) }) { $1 }
            let ids = topics.map(\.id)
            let results = try await client.ask(
                about: ids,
                .to(.controller),
                versions: 6...6,
                limit: TopicBatch.topics,
                inFlight: TopicBatch.inFlight
            ) {
                DeleteTopicsRequest(ids: $0, timeoutMs: BatchClient.changeTimeoutMilliseconds)
            } entries: { response, _ in
                response.responses.map {
                    let name = names[$0.topicId] ?? ""
                    return .init($0.topicId, name, $0, "topic \(name)")
                }
            }
            let rows = client.failures.values(of: ids, in: results).map {
                [Cell.name($1), "deleted"]
            }
            context.output.print(changes: Table(["topic", "status"], rows: rows)) {
                "Deleted topic \($0[0].text)."
            }
            if !rows.isEmpty { await undo.print() }
        }
    }
}

enum TopicAddPartitions: Command {
    static let name = Positional(.wireName("TOPIC"), "The topic.")
    static let total = Option<Int32>("--total", .integer(1...100_000), "Partitions afterwards.")
    static let spec = CommandSpec(
        "add-partitions",
        "Raises a topic's number of partitions.",
        details: "A topic that has this total already stays as it is.",
        parameters: [name, total] + Plan.parameters
    )

    static func run(_ context: CommandContext) async throws {
        guard let total = context.arguments[total] else {
            throw CommandError.usage(
                "--total is missing",
                remedy: "give the new number of partitions"
            )
        }
        try await BatchClient.run(context) { client in
            let topic = try await TopicQueries(client: client).topic(context.arguments[name])
            try topic.requireUserTopic()
            let count = topic.replicaSets.count
            guard total >= count else {
                throw CommandError(
                    "topic \(topic.name) has \(counted(count, "partition")) already",
                    remedy: "give a larger --total; partitions cannot be removed"
                )
            }
            func report(_ status: Cell, _ time: String) {
                let row: [Cell] = [.name(topic.name), .integer(total), status]
                context.output.print(
                    "Topic \(topic.name) has \(counted(total, "partition")) \(time).",
                    json: Table(["topic", "partitions", "status"], rows: [row]).json
                )
            }
            guard total > count else {
                guard context.arguments[Plan.dryRun] else { return report("unchanged", "already") }
                let summary = "Add no partition: the topic has \(count) already."
                return context.output.print(Plan(summary, steps: Table([])))
            }
            let change = Table(
                ["topic", "old_partitions", "partitions"],
                rows: [[.name(topic.name), .integer(count), .integer(total)]]
            )
            let addition = "Add \(counted(Int(total) - count, "partition"))"
            let warning =
                " This cannot be undone, and producers will send existing keys to other partitions."
            let plan = Plan(addition + "." + warning, steps: change)
                .worded(as: ["\(addition) to topic \(topic.name), which has \(count)." + warning])
            guard try await plan.confirm(context) else { return }
            let results = try await client.ask(about: [topic.name], .to(.controller)) { _ in
                CreatePartitionsRequest(
                    topic: topic.name,
                    total: total,
                    timeoutMs: BatchClient.changeTimeoutMilliseconds
                )
            } entries: { response, _ in
                response.results.map { .init($0.name, (), $0, "topic \($0.name)") }
            }
            try results[topic.name]?.get()
            report("added", "now")
        }
    }
}

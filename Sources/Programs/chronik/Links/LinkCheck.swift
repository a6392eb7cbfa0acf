import Arguments
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

enum LinkCheck: Command {
    static let spec = CommandSpec(
        "check",
        "Says how much a link would copy, and what would not carry over.",
        details: """
            It changes nothing. Exits with 1 if the link could not be created, would not fit, or \
            would have a difference that stops a cut-over.
            """,
        parameters: LinkOptions.parameters + [Differences.accept] + LinkSource.parameters
    )

    static func run(_ context: CommandContext) async throws {
        let arguments = context.arguments
        let bootstrap = try LinkOptions.bootstrap(arguments)
        let here = BatchClient(context, try await context.connect())
        let topics = LinkOptions.filter(
            LinkOptions.topics,
            LinkOptions.excludedTopics,
            in: arguments
        )
        let groups = LinkOptions.filter(
            LinkOptions.groups,
            LinkOptions.excludedGroups,
            in: arguments
        )
        var (surveyed, hidden): ([Finding], HiddenState?) = ([], nil)
        do {
            let source = try await LinkSource.connect(to: bootstrap, context)
            hidden = try await HiddenState(at: source, topics: topics, groups: groups)
            surveyed = try await SourceSurvey(source, here, topics: topics).findings()
        } catch {
            surveyed = [Finding(.failed, "source", CommandError(error))]
        }
        let (reached, response) = try await rehearse(context)
        var differences = Differences(in: .null)
        if let response { differences = try await Differences(in: response, with: hidden, context) }
        // The link's login may see the transactional ids too.
        if differences.all.contains(where: { $0.kind == .producers }) {
            surveyed.removeAll { $0.check == "transactions" }
        }
        let findings = Findings(all: [reached] + surveyed)
        let rows = (findings.json.arrayValue ?? []) + differences.all.map { row($0, differences) }
        context.output.print(differences.below(findings.text, json: .array(rows)))
        if response != nil { differences.warn(context.output) }
        if findings.all.contains(where: { $0.status == .failed }) || !differences.obstacles.isEmpty
        {
            throw CommandError(nil)
        }
    }

    /// A difference with the fields of a finding, since the JSON is an array of those.
    private static func row(_ entry: Differences.Entry, _ differences: Differences) -> JSONValue {
        let status: Finding.Status = differences.isObstacle(entry) ? .failed : .warning
        let finding: JSONFields = [
            ("status", .string(status.rawValue)), ("check", entry.json["kind"] ?? .null),
        ]
        return .object(finding + (entry.json.members ?? []))
    }

    /// A node connects to the source as the link would, and compares the two clusters.
    private static func rehearse(_ context: CommandContext) async throws -> (Finding, JSONValue?) {
        let fields = LinkOptions.fields(context.arguments) + [("dry_run", .bool(true))]
        let result: AdminDocument
        do {
            result = try await LinkClient(context, name: "link-check").post("create", fields)
        } catch let refusal as AdminClient.Refusal where ![401, 403].contains(refusal.status) {
            return (Finding(.failed, "link", refusal.commandError), nil)
        }
        let reached =
            "a node reaches cluster \(try result.text("source_cluster_id")), and sees "
            + counted(try result.list("topics").count, "topic")
        return (Finding(.ok, "link", reached), result.json)
    }
}

/// Reads sizes and transactional ids, which need more rights on the source than a link has.
private struct SourceSurvey {
    let source: BatchClient
    let here: BatchClient
    private let topics: [TopicInfo]

    init(_ source: BatchClient, _ here: BatchClient, topics filter: NameFilter) async throws {
        self.source = source
        self.here = here
        topics = try await TopicQueries(client: source).topics(nil).filter {
            !$0.isInternal && filter.selects(topic: $0.name)
        }
    }

    /// A check that lacks a right or an API is skipped, and the others go on.
    func findings() async -> [Finding] {
        func attempt(_ check: String, _ body: () async throws -> [Finding]) async -> [Finding] {
            do {
                return try await body()
            } catch {
                return [Finding(.skipped, check, CommandError(error))]
            }
        }
        return await attempt("records", records) + attempt("transactions", transactions)
    }

    private func records() async throws -> [Finding] {
        let partitions = topics.flatMap(\.partitions)
        let extents = try await LogExtent.all(of: partitions, in: source.cluster)
        let offsets = extents.values.map { Optional($0.end - $0.start) }.total
        let sizes = await TopicQueries(client: source).sizes(of: topics)
        let bytes = topics.map { $0.size(in: sizes) }.total
        let summary =
            "\(counted(topics.count, "topic")), \(counted(partitions.count, "partition")), "
            + "\(counted(offsets ?? .max, "offset")), \(bytes.map { Cell.size($0).text } ?? "of unknown size")"
        var findings = [
            Finding(
                topics.isEmpty ? .warning : .ok,
                "records",
                summary,
                remedy: "check --topic, and the user's ACLs"
            )
        ]
        findings.append(try await space(for: bytes))
        return await findings + tiering()
    }

    private func tiering() async -> [Finding] {
        func keys(of topic: String) -> [ConfigValues.Key] {
            ["remote.storage.enable", "confluent.tier.enable", "redpanda.remote.write"].map {
                ConfigValues.Key(resource: .topic, name: topic, key: $0)
            }
        }
        let names = topics.map(\.name)
        // This is only advice, so a login without DescribeConfigs still gets the other findings.
        let values = try? await ConfigValues(client: source.cluster).read(names.flatMap(keys))
        let tiered = names.filter { keys(of: $0).contains { values?[$0]?.text == "true" } }
        guard !tiered.isEmpty else { return [] }
        return [
            Finding(
                .warning,
                "topics",
                "the size lacks the remote records of these, which are not tiered here: \(abridged(tiered))",
                remedy: "set remote.storage.enable=true on the mirrors"
            )
        ]
    }

    private func space(for bytes: Int64?) async throws -> Finding {
        guard let bytes else {
            return Finding(
                .skipped,
                "space",
                "the size of the source's topics is unknown",
                remedy: "check that its brokers run, and that the user has Describe on its cluster"
            )
        }
        var request = DescribeLogDirsRequest()
        request.topics = []
        let free = await here.askEveryBroker(request) { $0.errorCode }.map {
            (try? $0.get())?.results.first?.usableBytes
        }
        guard let total = free.total, total >= 0, let node = here.cluster.routes.brokers.keys.min()
        else {
            return Finding(
                .skipped,
                "space",
                "a node here did not report its free space",
                remedy: "check the nodes with `chronik doctor`"
            )
        }
        let key = ConfigValues.Key(
            resource: .broker,
            name: "\(node)",
            key: "default.replication.factor"
        )
        let replicas =
            try await ConfigValues(client: here.cluster).read([key])[key]?.text.flatMap {
                Int64($0)
            } ?? 1
        let (needed, overflow) = bytes.multipliedReportingOverflow(by: replicas)
        return Finding(
            !overflow && needed < total ? .ok : .failed,
            "space",
            "\(counted(replicas, "replica")) of each partition: \(Cell.size(needed).text), of \(Cell.size(total).text) free",
            remedy: "add disks or nodes, or copy less with --topic or `create --since`"
        )
    }

    private func transactions() async throws -> [Finding] {
        let ids = try await source.askEveryBroker(ListTransactionsRequest()) { $0.errorCode }
            .flatMap { try $0.get().transactionStates }.map(\.transactionalId).distinct.sorted()
        guard !ids.isEmpty else { return [] }
        return [
            Finding(
                .warning,
                "transactions",
                "these are transactional ids, whose epochs are not copied: \(abridged(ids))",
                remedy: "stop their producers before the cut-over, and start them anew here"
            )
        ]
    }
}

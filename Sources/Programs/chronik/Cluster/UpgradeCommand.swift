import Arguments
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

struct UpgradeCommand: Command {
    /// What a node found when it read the files that its next start needs.
    private struct StartCheck {
        enum Outcome: String { case passed, failed, unknown }

        static let unsupported = Self(
            outcome: .unknown,
            reason: "the responding node is to be upgraded"
        )

        let outcome: Outcome
        let reason: String
    }

    static let node = Option<Int32>(
        "--can-restart",
        .node,
        "Exit with 1 unless this node can stop without interrupting a partition, and could start again."
    )
    static let wait = Option<Milliseconds>("--wait", .duration(), "Wait this long until it can.")
    static let spec = CommandSpec(
        "upgrade",
        "Shows each node's release and feature level, and whether it can be restarted now.",
        details: "It changes nothing: the cluster finalizes a feature level by itself.",
        parameters: [node, wait]
    )

    static func run(_ context: CommandContext) async throws {
        let (asked, milliseconds) = (context.arguments[node], context.arguments[wait])
        guard asked != nil || milliseconds == nil else {
            throw CommandError.usage("--wait needs --can-restart")
        }
        let client = try await context.connect()
        let admin = try AdminClient(context)
        let (cluster, ofPartitions) = try await context.poll(milliseconds: milliseconds ?? 0) {
            let cluster = try await ClusterMembership(admin)
            if let asked { _ = try cluster.member(asked) }
            let partitions = try await partitions(admin, client)
            let verdicts = cluster.members.map {
                RestartVerdict(node: $0.id, partitions: partitions)
            }
            return (cluster, Dictionary(zip(cluster.members.map(\.id), verdicts)) { $1 })
        } until: { _, verdicts in
            if case .notYet = asked.flatMap({ verdicts[$0] }) { false } else { true }
        }
        let checks = try await startChecks(admin)
        var verdicts = ofPartitions
        for (id, check) in checks where check.outcome == .failed {
            verdicts[id] = .cannotReturn(check.reason)
        }
        context.output.print(report(cluster, verdicts, checks))
        guard let asked else { return }
        if let verdict = verdicts[asked], let reason = verdict.reason {
            throw CommandError(
                "node \(asked) cannot be restarted: \(reason)",
                remedy: verdict.remedy
            )
        }
        // No refusal, because that would stop every rolling upgrade from a release without the check.
        let check = checks[asked] ?? .unsupported
        if check.outcome == .unknown {
            context.output.warn(
                "it is unknown whether node \(asked) could start again: \(check.reason)"
            )
        }
    }

    /// Empty if the responding node's release has no such checks.
    private static func startChecks(_ admin: AdminClient) async throws -> [Int32: StartCheck] {
        var checks: [Int32: StartCheck] = [:]
        do {
            for node in try await admin.get("admin/cluster/start-checks").list("nodes") {
                checks[try node.id("id")] = StartCheck(
                    outcome: .init(rawValue: try node.text("result")) ?? .unknown,
                    reason: node.json["reason"]?.stringValue ?? ""
                )
            }
        } catch let refusal as AdminClient.Refusal where refusal.code == .unknownRoute {
            return [:]
        }
        return checks
    }

    private static func partitions(
        _ admin: AdminClient,
        _ client: ClusterClient
    ) async throws -> [RestartVerdict.Partition] {
        let key = { ConfigValues.Key(resource: .topic, name: $0, key: "min.insync.replicas") }
        // Internal topics need only a majority.
        let topics = try await client.metadata(of: nil).topics.filter { !$0.isInternal }
        let minimums = try await ConfigValues(client: client).read(
            topics.compactMap(\.name).map(key)
        )
        return try await PartitionState.all(admin).map {
            RestartVerdict.Partition(
                id: $0.id,
                replicas: $0.replicas,
                inSync: $0.inSync,
                minInSync: minimums[key($0.id.topic)]?.text.flatMap { Int($0) } ?? 1
            )
        }
    }

    private static func report(
        _ cluster: ClusterMembership,
        _ verdicts: [Int32: RestartVerdict],
        _ checks: [Int32: StartCheck]
    ) -> Details {
        let rows: [[Cell]] = cluster.members.map {
            [
                .integer($0.id), .text($0.state.rawValue), .text($0.release),
                .integer($0.maxFeatureLevel), .bool(verdicts[$0.id] == .safe),
                .text((checks[$0.id] ?? .unsupported).outcome.rawValue),
                .text(verdicts[$0.id]?.reason),
            ]
        }
        let columns = [
            "node", "state", "release", "max_level", "can_restart", "start_check", "reason",
        ]
        let status = finalization(
            of: cluster.featureLevel,
            nodes: cluster.members.map { ($0.id, $0.maxFeatureLevel, $0.state == .down) }
        )
        return Details(
            ["feature_level": .integer(cluster.featureLevel), "finalizing": .text(status)],
            tables: ["nodes": Table(columns, rows: rows)]
        )
    }

    /// What the next feature level waits for.
    static func finalization(
        of level: Int64,
        nodes: [(id: Int32, maxLevel: Int64?, isDown: Bool)]
    ) -> String {
        guard let newest = nodes.compactMap(\.maxLevel).max() else {
            return "unknown: the responding node is to be upgraded"
        }
        guard newest > level else { return "done: no node supports a higher level" }
        let down = nodes.filter(\.isDown).map(\.id)
        let old = nodes.filter { !$0.isDown && $0.maxLevel ?? newest < newest }.map(\.id)
        let waits = [
            old.isEmpty
                ? nil : "node \(abridged(old)) to be upgraded, or to drop feature.level.max",
            down.isEmpty ? nil : "node \(abridged(down)) to return, or to be decommissioned",
        ].compactMap { $0 }
        return "level \(newest) waits for "
            + (waits.isEmpty ? "the metadata leader" : waits.joined(separator: "; and for "))
    }
}

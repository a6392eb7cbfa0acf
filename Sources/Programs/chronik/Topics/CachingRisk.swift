import ClusterMetadata
import KafkaClient
import KafkaMessages
import Platform

/// The text about a Chronik topic's `write.caching` in plans and `topic describe`.
struct CachingRisk {
    /// Short, as for an undo hint: a firewall may drop what is sent to the admin port.
    private static let probeMilliseconds: Milliseconds = 2_000

    private(set) var isInEffect: Bool
    private(set) var text: String

    /// `nil` unless the topic sets `write.caching=true`; `value` gives a key's effective value.
    init?(replicas: Int?, _ context: CommandContext, value: (String) -> String?) {
        guard context.target.isChronik, let text = TopicWriteCaching.risk(replicas: replicas, value)
        else { return nil }
        self.text = text
        isInEffect = TopicWriteCaching(value) == .on
    }

    /// The risk after the changes; `nil` if they do not affect it.
    init?(
        after changes: [ConfigChange],
        to resource: ConfigResource,
        _ entries: [ConfigEntry],
        _ client: BatchClient
    ) async {
        func old(_ key: String) -> String? { entries.first { $0.key == key }?.value }
        func new(_ key: String) -> String? {
            guard let change = changes.last(where: { $0.key == key }) else { return old(key) }
            return resource.value(after: change, in: entries)
        }
        guard case .topic(let name) = resource,
            let after = Self(replicas: nil, client.context, value: new),
            after.text != Self(replicas: nil, client.context, value: old)?.text
        else { return nil }
        // The risk is stated even if the number of replicas is unknown.
        let topic = try? await TopicQueries(client: client).topic(name)
        let replicas = topic?.replicaSets.map(\.replicaNodes.count).min()
        self.init(replicas: replicas, client.context, value: new)
    }

    /// Adds the risk and the recorded losses to the description of a topic that sets the key.
    static func describe(
        _ topic: String,
        replicas: Int?,
        _ entries: [ConfigEntry],
        in details: inout Details,
        _ context: CommandContext
    ) async {
        guard context.target.isChronik, entries.contains(where: { $0.key == TopicWriteCaching.key })
        else { return }
        var risk = Self(replicas: replicas, context) { key in
            entries.first { $0.key == key }?.value
        }
        let found = await partitions(of: topic, context)
        if risk?.isInEffect == true, found?.first?.json["mirror"]?.boolValue == true {
            risk?.isInEffect = false
            risk?.text = "\(TopicWriteCaching.key) is not in effect until the mirror is promoted."
        }
        let counts = found?.map { $0.json["losses"]?.integerValue } ?? []
        let known = counts.compactMap(\.self).reduce(0, &+)
        let unknown = Cell(text: known > 0 ? "at least \(known)" : "unknown", json: .null)
        details.fields += [
            ("write_caching", .bool(risk?.isInEffect == true)), ("risk", .text(risk?.text)),
            ("possible_losses", counts.isEmpty || counts.contains(nil) ? unknown : .integer(known)),
        ]
        let rows: [[Cell]] = (found ?? []).compactMap { partition in
            func number(_ name: String) -> Int64? { partition.json[name]?.integerValue }
            guard let time = number("time_ms") else { return nil }
            return [
                .integer(number("partition")), .integer(number("losses")),
                .time(milliseconds: time), .integer(number("first_offset")),
                .integer(number("next_offset")),
            ]
        }
        let columns = ["partition", "losses", "last_loss", "missing_from", "continues_at"]
        details.tables.append(("losses", Table(columns, rows: rows)))
    }

    private static func partitions(
        of topic: String,
        _ context: CommandContext
    ) async -> [AdminDocument]? {
        do {
            let admin = try AdminClient(context, probeMilliseconds: probeMilliseconds)
            return try await admin.get("admin/cluster/cached-writes").list("partitions").filter {
                try $0.text("topic") == topic
            }
        } catch {
            let cause = CommandError(error).message ?? "the admin port did not respond"
            context.output.note("note: whether cached records were lost is not known: \(cause)")
            return nil
        }
    }
}

import Arguments
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform

/// The link by which `switch` makes the old primary the standby.
///
/// The initializer changes nothing, and fails for anything that would keep that link from working.
struct ReverseLink {
    /// Keeps a request below the admin port's limit for a body.
    private static let requestBytes = 128 << 10

    /// Per topic, the number of offsets that the source has beyond the promotion, as after a
    /// failover.
    private(set) var surplus: [String: Int64] = [:]
    private let client: LinkClient
    private let source: BatchClient
    /// `nil` if an earlier run has created the link.
    private var creation: JSONFields?
    private let sourceTopics: [String: TopicInfo]

    private var movesAside: Bool { client.context.arguments[LinkSwitch.movesAside] }

    var surplusText: String {
        abridged(surplus.sorted { $0.key < $1.key }.map { "\($0.value) in \($0.key)" })
    }

    init(of link: LinkView, at source: BatchClient, _ context: CommandContext) async throws {
        client = try LinkClient(source.context)
        self.source = source
        let listed = try await source.cluster.metadata(of: nil).topics.compactMap(TopicInfo.init)
        sourceTopics = Dictionary(listed.map { ($0.name, $0) }) { first, _ in first }
        let links = try await client.admin.get("admin/links").list("links").map(LinkView.init)
        let existing = links.first { $0.name == link.name }
        if let existing {
            try Self.requireUsable(existing, context)
        } else {
            let fields = try await Self.fields(reversing: link, context)
            creation = try await rehearse(fields, for: link, beside: links)
        }
        let done = Set((existing?.topics ?? []).filter { $0.state != "failed" }.map(\.name))
        let rejoining = link.topics.filter {
            !done.contains($0.name) && sourceTopics[$0.name] != nil
        }
        try requireSameTopics(rejoining, beside: links.filter { $0.name != link.name })
        surplus = try await surplus(of: rejoining.filter(\.isPromoted))
        try await requireQuarantine()
    }

    // MARK: Before anything changes

    private static func refusal(_ reason: String, remedy: String) -> CommandError {
        CommandError("nothing was changed: \(reason)", remedy: remedy)
    }

    private static func requireUsable(_ link: LinkView, _ context: CommandContext) throws {
        let here = context.target.fingerprint
        guard [here?.name, here?.uuid].contains(link.sourceClusterID), link.state != "promoted"
        else {
            throw refusal(
                "the source has another link named \(link.name)",
                remedy: "delete that link there"
            )
        }
        guard link.state == "active" else {
            throw refusal("link \(link.name) is paused on the source", remedy: "resume it there")
        }
    }

    /// The reverse link has the link's name and options, except those for a first copy from a
    /// foreign source.
    private static func fields(
        reversing link: LinkView,
        _ context: CommandContext
    ) async throws -> JSONFields {
        var brokers = context.arguments[LinkSwitch.addresses] ?? []
        if brokers.isEmpty {
            brokers = try await context.connect().routes.brokers.sorted { $0.key < $1.key }.map(
                \.value
            )
        }
        var fields: JSONFields = link.json["filters"]?.members ?? []
        fields += (link.json.members ?? []).filter { name, value in
            switch name {
            case "acls", "quotas", "bytes_per_second": true
            // A source below feature level 4 refuses `true`, which is the default from there on.
            case "users": value.boolValue == false
            default: false
            }
        }
        fields.append(
            ("bootstrap", .strings(brokers.prefix(ClusterLink.maxAddresses).map(\.description)))
        )
        fields.append(("reverse", .bool(true)))
        if let name = context.arguments[LinkSwitch.credentials] {
            fields.append(("credentials", .string(name)))
        }
        return fields
    }

    /// Has a node of the source log in here, as the link will; returns the fields that the node
    /// accepts.
    private func rehearse(
        _ fields: JSONFields,
        for link: LinkView,
        beside others: [LinkView]
    ) async throws -> JSONFields {
        guard others.count < ClusterLink.maxCount else {
            throw Self.refusal(
                "the source has \(others.count) links, the most",
                remedy: "delete one there"
            )
        }
        let response: JSONValue
        do {
            response = try await client.post("create", fields + [("dry_run", .bool(true))]).json
        } catch let refusal as AdminClient.Refusal where [400, 409, 502].contains(refusal.status) {
            // Release 0.3.0 does not know this option, and copies no users anyway.
            if refusal.status == 400, fields.contains(where: { $0.name == "users" }) {
                let older = fields.filter { $0.name != "users" }
                return try await rehearse(older, for: link, beside: others)
            }
            throw Self.refusal(
                "the source could not link to this cluster: \(refusal.message)",
                remedy: "see --reverse-from and --reverse-credentials"
            )
        }
        let names = Set(link.topics.map(\.name))
        let seen = response["source_topics"]?.arrayValue?.compactMap(\.stringValue)
        let obstacles = Differences(in: response).obstacles
        let unread = obstacles.filter { $0.kind == .records && names.contains($0.name) }
        let closed = seen.map(names.subtracting) ?? []
        guard closed.isEmpty, unread.isEmpty else {
            throw Self.refusal(
                "the reverse link could not read \(abridged(closed.union(unread.map(\.name)).sorted()))",
                remedy:
                    "grant the user of --reverse-credentials Read and DescribeConfigs on them here"
            )
        }
        for entry in obstacles where entry.name == Difference.wholeKind || entry.kind == .acl {
            client.context.output.warn("for the reverse link, \(entry.detail)")
        }
        return fields
    }

    private func requireSameTopics(_ topics: [LinkView.Topic], beside links: [LinkView]) throws {
        let others = try topics.filter {
            try sourceTopics[$0.name].map { "\($0.id)" } != $0.document.text("source_topic_id")
        }
        guard others.isEmpty else {
            throw Self.refusal(
                "the source has created \(abridged(others.map(\.name))) anew",
                remedy: "delete each on the cluster whose records you do not need"
            )
        }
        let names = Set(topics.map(\.name))
        for link in links {
            let mirrors = link.topics.filter { !$0.isPromoted && names.contains($0.name) }
            guard !mirrors.isEmpty else { continue }
            throw Self.refusal(
                "the source itself mirrors \(abridged(mirrors.map(\.name))), by link \(link.name)",
                remedy: "promote them there first"
            )
        }
    }

    private func surplus(of topics: [LinkView.Topic]) async throws -> [String: Int64] {
        let partitions = topics.flatMap { sourceTopics[$0.name]?.partitions ?? [] }
        guard !partitions.isEmpty else { return [:] }
        let ends = try await OffsetLookup(.latest, in: source.cluster).offsets(of: partitions)
        let promoted = Dictionary(
            topics.flatMap(\.partitions).map { ($0.id, $0.promotionOffset ?? 0) }
        ) { $1 }
        return Dictionary(grouping: partitions, by: \.topic).mapValues { ids in
            ids.map { max(0, max(0, ends[$0] ?? 0) - max(0, promoted[$0] ?? 0)) }.total ?? .max
        }.filter { $0.value > 0 }
    }

    /// A topic with a surplus can only be copied anew, and not every topic has a quarantine.
    private func requireQuarantine() async throws {
        guard !surplus.isEmpty else { return }
        let tiering = { ConfigValues.Key(resource: .topic, name: $0, key: "remote.storage.enable") }
        let names = surplus.keys.sorted()
        let values = try await ConfigValues(client: source.cluster).read(names.map(tiering))
        let fixed = names.filter { $0 == SchemasTopic.name || values[tiering($0)]?.text == "true" }
        let reason = "the source has records that this cluster lacks, up to \(surplusText)"
        guard fixed.isEmpty else {
            throw Self.refusal(
                reason,
                remedy:
                    "tiered topics and the registry's have no quarantine: save what you need of "
                    + "\(abridged(fixed)), and delete them on the source, which then copies them anew"
            )
        }
        guard movesAside else {
            throw Self.refusal(
                reason,
                remedy: "read them there if you need them, and add --move-aside to give them up"
            )
        }
    }

    // MARK: After the promotion

    /// Returns once the source mirrors those of these topics that it has; it copies the others anew.
    func establish(for promoted: [LinkView.Topic]) async throws {
        if let creation { try await client.post("create", creation) }
        // The source may have got topics since the plan.
        let listed = Set(try await source.cluster.metadata(of: nil).topics.compactMap(\.name))
        let topics = promoted.filter { listed.contains($0.name) }
        let mirrored = Set(
            try await client.readWhole().topics.filter { $0.state != "failed" }.map(\.name)
        )
        for batch in try Self.batches(of: topics.filter { !mirrored.contains($0.name) }) {
            try await client.post(
                "rejoin",
                [("topics", .array(batch)), ("move_aside", .bool(movesAside))]
            )
        }
        let (context, names) = (client.context, Set(topics.map(\.name)))
        let link = try await context.poll(
            milliseconds: context.arguments[Promotion.wait] ?? 300_000,
            client.read
        ) {
            names.isSubset(of: $0.topics.filter { $0.state != "rejoining" }.map(\.name))
        }
        let left = names.subtracting(link.topics.filter { $0.state == "mirroring" }.map(\.name))
        guard left.isEmpty else {
            let errors = link.topics.filter { left.contains($0.name) }.compactMap(\.error)
            throw CommandError(
                "this cluster is the primary, but the source does not mirror \(abridged(left.sorted()))"
                    + (errors.first.map { ": \($0)" } ?? ""),
                remedy:
                    "run the command again; --move-aside sets aside the records that only the source has"
            )
        }
    }

    private static func batches(of topics: [LinkView.Topic]) throws -> [[JSONValue]] {
        var (batches, bytes): ([[JSONValue]], Int) = ([], requestBytes)
        for topic in topics {
            let entry = JSONValue.object([
                "name": .string(topic.name),
                "topic_id": .string(try topic.document.text("topic_id")),
                "source_topic_id": .string(try topic.document.text("source_topic_id")),
                "promoted_ms": topic.promotion?["time_ms"] ?? .null,
                "offsets": .array(topic.partitions.map { .optional($0.promotionOffset) }),
            ])
            let size = entry.text.utf8.count
            if bytes + size > requestBytes {
                batches.append([])
                bytes = 0
            }
            bytes += size
            batches[batches.count - 1].append(entry)
        }
        return batches
    }
}

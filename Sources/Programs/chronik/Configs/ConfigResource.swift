import Arguments
import Bytes
import ClusterMetadata
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform

/// A key with its value and the value's source.
struct ConfigEntry {
    /// The names of the source codes in DescribeConfigs.
    private static let sources: [Int8: String] = [
        1: "topic", 2: "broker", 3: "cluster", 4: "static", 5: "default", 6: "logger",
        7: "subscription", 8: "group",
    ]

    let key: String
    let value: String?
    let source: String
    /// The value of the next layer, if the broker gives that in the same unit.
    let fallback: String?
    /// A broker sends no value for a password.
    let isHidden: Bool

    init(_ entry: DescribeConfigsResponse.DescribeConfigsResourceResult) {
        (key, value) = (entry.name, entry.value)
        isHidden = entry.isSensitive
        source = Self.sources[entry.configSource] ?? "unknown"
        let next = entry.synonyms.first { $0.source != entry.configSource }
        fallback = next?.name.hasSuffix(entry.name) == true ? next?.value : nil
    }

    var isChanged: Bool { source != "default" }

    /// Whether two values are equal, in whichever spelling a broker returns them.
    static func isSame(_ one: String, _ other: String) -> Bool {
        let spelling = { (text: String) in text.lowercased().filter { !$0.isWhitespace } }
        return spelling(one) == spelling(other)
            || Double(spelling(one)).map { $0 == Double(spelling(other)) } == true
    }

    static func table(_ entries: [ConfigEntry]) -> Table {
        Table(
            ["key", "source", "value"],
            rows: entries.map { [.name($0.key), .text($0.source), .name($0.value)] }
        )
    }
}

/// Something that has a configuration.
enum ConfigResource: CustomStringConvertible {
    case topic(String)
    case broker(Int32)
    case cluster
    case group(String)
    case loggers(Int32)
    case clientMetrics(String)

    private static let topicOption = Option("--topic", short: "-t", .wireName("TOPIC"), "A topic.")
    private static let brokerOption = Option("--broker", nodeID, "One broker.")
    private static let clusterFlag = Flag("--cluster", "The defaults of all brokers.")
    private static let groupOption = Option("--group", short: "-g", .wireName("GROUP"), "A group.")
    private static let loggersOption = Option(
        "--loggers",
        nodeID,
        "The log levels of a broker, until it restarts."
    )
    private static let clientMetricsOption = Option(
        "--client-metrics",
        .wireName("NAME"),
        "A subscription to clients' metrics; it exists while a key is set."
    )
    private static let nodeID = ValueKind<Int32>.integer(0...Int32.max, "ID")
    static let parameters: [any Parameter] = [
        topicOption, brokerOption, clusterFlag, groupOption, loggersOption, clientMetricsOption,
    ]

    init(_ arguments: ParsedArguments) throws(CommandError) {
        try arguments.requireOne(of: Self.parameters)
        var named = arguments.all(Self.topicOption).map(Self.topic)
        named += arguments.all(Self.groupOption).map(Self.group)
        named += arguments.all(Self.brokerOption).map(Self.broker)
        named += arguments.all(Self.loggersOption).map(Self.loggers)
        named += arguments.all(Self.clientMetricsOption).map(Self.clientMetrics)
        guard named.count <= 1 else { throw .usage("config takes one resource at a time") }
        self = named.first ?? .cluster
    }

    var description: String {
        switch self {
        case .topic(let name): "topic \(name.wireText)"
        case .broker(let id): "broker \(id)"
        case .cluster: "the cluster's defaults"
        case .group(let id): "group \(id.wireText)"
        case .loggers(let id): "the loggers of broker \(id)"
        case .clientMetrics(let name): "subscription \(name.wireText)"
        }
    }

    func lacks(_ key: String, among known: [String]) -> CommandError {
        CommandError("there is no \(key) in \(self)" + Spelling.suggestion(for: key, among: known))
    }

    /// Whether a broker that describes these entries has the change.
    func shows(_ change: ConfigChange, in entries: [ConfigEntry]) -> Bool {
        let source: String
        switch self {
        case .topic: source = "topic"
        case .broker: source = "broker"
        case .cluster: source = "cluster"
        case .group: source = "group"
        case .clientMetrics: source = "subscription"
        // The broker changes its loggers itself, before it responds.
        case .loggers: return true
        }
        let entry = entries.first { $0.key == change.key && $0.source == source }
        guard let wanted = change.value else { return entry == nil }
        // A secret has no value.
        guard let shown = entry?.value else { return entry != nil }
        return ConfigEntry.isSame(shown, wanted)
    }

    /// Whether the value in effect is known to be the same after the change.
    func keepsValue(after change: ConfigChange, in entries: [ConfigEntry]) -> Bool {
        guard let old = entries.first(where: { $0.key == change.key })?.value,
            let new = value(after: change, in: entries)
        else { return change.value == nil && shows(change, in: entries) }
        return ConfigEntry.isSame(old, new)
    }

    /// The value after a change; `nil` if it is a default that is not known.
    func value(after change: ConfigChange, in entries: [ConfigEntry]) -> String? {
        if let value = change.value { return value }
        let entry = entries.first { $0.key == change.key }
        return shows(change, in: entries) ? entry?.value : entry?.fallback
    }

    /// Reads and changes go to the same broker, so that on Chronik a read sees the change before it.
    private var address: (type: ConfigResourceType, name: String, destination: Destination) {
        switch self {
        case .topic(let name): (.topic, name, .controller)
        case .broker(let id): (.broker, "\(id)", .broker(id))
        case .cluster: (.broker, "", .controller)
        case .loggers(let id): (.brokerLogger, "\(id)", .broker(id))
        case .clientMetrics(let name): (.clientMetrics, name, .controller)
        case .group(let id): (.group, id, .controller)
        }
    }

    /// All keys, sorted; the cluster's defaults have only those that were set.
    func read(from cluster: ClusterClient) async throws(ClientError) -> [ConfigEntry] {
        try await describe(in: cluster).configs.map(ConfigEntry.init).sorted { $0.key < $1.key }
    }

    /// Throws if a change removes a key that does not exist.
    ///
    /// A broker accepts the removal of any key, so a misspelt one would look removed.
    func requireKeys(
        removedBy changes: [ConfigChange],
        among entries: [ConfigEntry],
        in cluster: ClusterClient
    ) async throws {
        var known = entries.map(\.key)
        func unknown() -> String? {
            changes.first { $0.value == nil && !known.contains($0.key) }?.key
        }
        if case .cluster = self, unknown() != nil, let id = cluster.routes.brokers.keys.min() {
            known += try await Self.broker(id).read(from: cluster).map(\.key)
        }
        if let key = unknown() { throw lacks(key, among: known.distinct.sorted()) }
    }

    /// Warnings on how a group's or a topic's configuration loses or discloses the jobs of share
    /// groups.
    ///
    /// Only Chronik has any; a failure to read them is printed as a note.
    func warnings(_ context: CommandContext, _ cluster: ClusterClient) async -> [String] {
        switch self {
        case .topic, .group: guard context.target.isChronik else { return [] }
        case .broker, .cluster, .loggers, .clientMetrics: return []
        }
        do {
            let asked = TaggedField(tag: PrivateTag.queueWarnings, data: ByteSlice())
            let fields = try await describe(in: cluster, tags: [asked]).unknownTaggedFields
            let text = fields.first { $0.tag == asked.tag }?.data.array ?? []
            return text.split(separator: UInt8(ascii: "\n")).map {
                String(decoding: $0, as: UTF8.self)
            }
        } catch {
            let cause = CommandError(error).message ?? ""
            context.output.note("note: the warnings about queues could not be read: \(cause)")
            return []
        }
    }

    private func describe(
        in cluster: ClusterClient,
        tags: [TaggedField] = []
    ) async throws(ClientError) -> DescribeConfigsResponse.DescribeConfigsResult {
        var request = DescribeConfigsRequest(address.type, [address.name])
        (request.includeSynonyms, request.unknownTaggedFields) = (true, tags)
        let response = try await cluster.send(request, to: address.destination, versions: 1...4) {
            $0.results.map(\.errorCode)
        }
        guard let result = response.results.first else {
            throw .malformedResponse("DescribeConfigs without \(self)")
        }
        let subject = "the configuration of \(self)"
        try ClientError.check(result.errorCode, subject, message: result.errorMessage)
        return result
    }

    /// Makes all of the changes or none.
    func alter(
        _ changes: [ConfigChange],
        validateOnly: Bool,
        in cluster: ClusterClient
    ) async throws(ClientError) {
        var request = IncrementalAlterConfigsRequest(address.type, address.name, changes)
        request.validateOnly = validateOnly
        let response = try await cluster.send(request, to: address.destination) {
            $0.responses.map(\.errorCode)
        }
        guard let result = response.responses.first else {
            throw .malformedResponse("IncrementalAlterConfigs without \(self)")
        }
        try ClientError.check(result.errorCode, description, message: result.errorMessage)
    }
}

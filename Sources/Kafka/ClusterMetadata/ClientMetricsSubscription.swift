import KafkaProtocol
import Patterns

/// Which metrics some clients are to push, and how often (KIP-714).
///
/// It is the configuration of a ``ConfigEntity/clientMetrics(_:)``, and exists while a key is set.
package struct ClientMetricsSubscription: Sendable {
    /// A property of a client that `match` can test.
    package enum Selector: String, CaseIterable, Sendable {
        case instanceID = "client_instance_id"
        case clientID = "client_id"
        case softwareName = "client_software_name"
        case softwareVersion = "client_software_version"
        case sourceAddress = "client_source_address"
        case sourcePort = "client_source_port"
    }

    package static let maxCount = 100
    package static let maxNameBytes = 255
    package static let maxValueBytes = 8192
    package static let defaultIntervalMilliseconds: Int32 = 300_000

    private static let intervalKey = ConfigurationKey(
        "interval.ms",
        .int(100...3_600_000),
        String(defaultIntervalMilliseconds),
        "The time between two pushes of a client."
    )
    private static let matchKey = ConfigurationKey(
        "match",
        .textList,
        "",
        "Pairs of selector=pattern, all of which a client must match; empty for every client."
    )
    private static let metricsKey = ConfigurationKey(
        "metrics",
        .textList,
        "",
        "Prefixes of the names of the metrics to push, or * for all."
    )
    package static let keys = [intervalKey, matchKey, metricsKey]

    /// Prefixes of names, or `*`.
    package let metrics: [String]
    package let intervalMilliseconds: Int32
    private var patterns: [Selector: Pattern] = [:]

    /// Compiles the patterns of stored values.
    package init(_ configs: [String: String]) throws(MetadataError) {
        func list(_ key: ConfigurationKey) throws(MetadataError) -> [String] {
            let text = configs[key.name] ?? ""
            guard text.utf8.count <= Self.maxValueBytes else {
                throw .init(
                    .invalidConfig,
                    "\(key.name) has at most \(Self.maxValueBytes) bytes; split the subscription"
                )
            }
            return ConfigurationValueType.elements(of: text)
        }
        metrics = try list(Self.metricsKey)
        intervalMilliseconds =
            configs[Self.intervalKey.name].flatMap { Int32($0) } ?? Self.defaultIntervalMilliseconds
        for element in try list(Self.matchKey) { try addPattern(element) }
    }

    private mutating func addPattern(_ element: String) throws(MetadataError) {
        let parts = element.utf8.split(separator: UInt8(ascii: "="), maxSplits: 1)
            .map(ConfigurationValueType.trimmed)
        guard parts.count == 2, let selector = Selector(rawValue: parts[0]) else {
            throw .init(
                .invalidConfig,
                "match has \(element.quotedInput); expected selector=pattern, with one of"
                    + " \(Selector.allCases.map(\.rawValue).joined(separator: ", "))"
            )
        }
        // Kafka would silently use only the last pattern.
        guard patterns[selector] == nil else {
            throw .init(.invalidConfig, "match has \(parts[0]) twice; join the patterns with |")
        }
        do {
            patterns[selector] = try Pattern(parts[1])
        } catch {
            let reason =
                if case .tooLong = error { "It has over \(Pattern.maxLength) bytes." } else {
                    error.description
                }
            throw .init(.invalidConfig, "match has a bad pattern for \(parts[0]). \(reason)")
        }
    }

    /// Whether each pattern matches the whole of the client's property.
    package func matches(_ property: (Selector) -> String) -> Bool {
        patterns.allSatisfy { $1.matchesWhole(property($0)) }
    }

    static func key(_ name: String) throws(MetadataError) -> ConfigurationKey {
        guard let key = keys.first(where: { $0.name == name }) else {
            throw .init(
                .invalidRequest,
                "unknown client metrics configuration \(name.quotedInput); expected one of"
                    + " \(keys.map(\.name).joined(separator: ", "))"
            )
        }
        return key
    }
}

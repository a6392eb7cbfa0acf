import Platform

/// A setting that decides what is deleted; the raw values are stored.
///
/// The cluster uses the value of a majority of its nodes, so that a node that lacks the setting
/// deletes nothing earlier than the others.
package enum RetentionDefault: UInt8, CaseIterable, Sendable {
    case milliseconds = 1
    case bytes = 2
    case cleanupPolicy = 3
    case deleteRetention = 4
    case minCompactionLag = 5
    case undo = 6
    case offsets = 7
    case localMilliseconds = 8
    case localBytes = 9

    init?(brokerKey: String) {
        guard let key = Self.allCases.first(where: { $0.brokerKey == brokerKey }) else {
            return nil
        }
        self = key
    }

    /// The name of the node's setting.
    package var brokerKey: String {
        switch self {
        case .milliseconds: "log.retention.ms"
        case .bytes: "log.retention.bytes"
        case .cleanupPolicy: "log.cleanup.policy"
        case .deleteRetention: "log.cleaner.delete.retention.ms"
        case .minCompactionLag: "log.cleaner.min.compaction.lag.ms"
        case .undo: "undo.retention.ms"
        case .offsets: "offsets.retention.minutes"
        case .localMilliseconds: "log.local.retention.ms"
        case .localBytes: "log.local.retention.bytes"
        }
    }

    /// The feature level from which the cluster keeps a value.
    package var level: FeatureLevel {
        isLocal ? .level6 : self == .undo || self == .offsets ? .level4 : .level3
    }

    /// Whether each node applies its own value to its disk; only the end of tiering uses the cluster's.
    package var isLocal: Bool { self == .localMilliseconds || self == .localBytes }

    /// The value of a node that does not set it.
    package var builtIn: String {
        switch self {
        case .milliseconds: TopicConfigurationKey.known("retention.ms").defaultValue
        case .bytes: TopicConfigurationKey.known("retention.bytes").defaultValue
        case .cleanupPolicy: TopicConfigurationKey.known("cleanup.policy").defaultValue
        case .deleteRetention: TopicConfigurationKey.known("delete.retention.ms").defaultValue
        case .minCompactionLag: TopicConfigurationKey.known("min.compaction.lag.ms").defaultValue
        case .undo: "86400000"
        case .offsets: "10080"
        case .localMilliseconds: TopicConfigurationKey.known("local.retention.ms").defaultValue
        case .localBytes: TopicConfigurationKey.known("local.retention.bytes").defaultValue
        }
    }

    /// The value of ``offsets``: minutes, or milliseconds with their unit if those are not whole.
    package static func offsetsValue(milliseconds: Milliseconds) -> String {
        milliseconds.rawValue % 60_000 == 0
            ? "\(milliseconds.divided(by: 60_000))" : "\(milliseconds)ms"
    }

    /// A numeric value, in milliseconds if it is a time; `.max` stands for no limit.
    func limit(_ text: String) -> Int64 {
        let isMinutes = self == .offsets && !text.hasSuffix("ms")
        let digits = self == .offsets && !isMinutes ? text.dropLast(2) : text[...]
        guard let number = Int64(digits), number >= 0 else { return .max }
        return isMinutes ? min(number, .max / 60_000) * 60_000 : number
    }

    /// Whether `value` deletes nothing that `other` keeps.
    func keepsAll(with value: String, as other: String) -> Bool {
        if value == other { return true }
        guard self == .cleanupPolicy else { return limit(value) >= limit(other) }
        return Set(value.split(separator: ",")).isSubset(of: other.split(separator: ","))
    }

    /// The value that keeps the most data, among those that a majority of the nodes meets or
    /// exceeds.
    func agreed(among values: [String], nodeCount: Int) -> String? {
        // Every change of the metadata asks this, and the nodes nearly always agree.
        if let first = values.first, values.allSatisfy({ $0 == first }) {
            return values.count > nodeCount / 2 ? first : nil
        }
        let reached = values.sorted().filter { value in
            values.count { keepsAll(with: $0, as: value) } > nodeCount / 2
        }
        return reached.first { value in reached.allSatisfy { keepsAll(with: value, as: $0) } }
    }
}

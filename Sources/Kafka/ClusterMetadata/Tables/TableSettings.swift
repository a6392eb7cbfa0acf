import KafkaProtocol
import Platform

/// The `iceberg.*` keys of a topic; they have no default for the cluster, since each needs Read.
package struct TableSettings: Sendable, Equatable {
    /// How values become columns; the names are Redpanda's.
    package enum Mode: Sendable, Equatable {
        case disabled
        case keyValue
        case schemaIDPrefix
        /// The subject's latest schema; by default the subject is named after the topic.
        case latestSchema(subject: String?, messageName: String?)

        init?(_ text: String) {
            let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            switch (parts[0], parts.count) {
            case ("disabled", 1): self = .disabled
            case ("key_value", 1): self = .keyValue
            case ("value_schema_id_prefix", 1): self = .schemaIDPrefix
            case ("value_schema_latest", _):
                var options: [Substring: String] = [:]
                for option in parts.dropFirst().flatMap({ $0.split(separator: ",") }) {
                    let pair = option.split(separator: "=", maxSplits: 1)
                    guard pair.count == 2, ["subject", "protobuf_name"].contains(pair[0]),
                        options.updateValue(String(pair[1]), forKey: pair[0]) == nil
                    else { return nil }
                }
                self = .latestSchema(
                    subject: options["subject"],
                    messageName: options["protobuf_name"]
                )
            default: return nil
            }
        }
    }

    package static let keyPrefix = "iceberg."

    package static let modeKey = ConfigurationKey(
        "iceberg.mode",
        .text,
        "disabled",
        support: .since(.level6),
        "Whether the topic is also an Iceberg table, and how values become columns: disabled,"
            + " key_value, value_schema_id_prefix or value_schema_latest."
    )
    package static let retentionKey = ConfigurationKey(
        "iceberg.retention.ms",
        .long(-1...Int64.max),
        "-1",
        support: .since(.level6),
        "The age of its newest row at which a file is dropped from the table; -1: never."
    )
    package static let lagKey = ConfigurationKey(
        "iceberg.target.lag.ms",
        .long(1_000...7 * 86_400_000),
        "60000",
        support: .since(.level6),
        "How long a record may take to reach the table."
    )

    package let mode: Mode
    package let lagMilliseconds: Milliseconds
    /// `nil` for no limit.
    package let retentionMilliseconds: Milliseconds?

    package init(_ configs: [String: String]) {
        func long(_ key: ConfigurationKey) -> Int64 {
            Int64(configs[key.name] ?? key.defaultValue) ?? -1
        }
        mode = configs[Self.modeKey.name].flatMap(Mode.init) ?? .disabled
        lagMilliseconds = Milliseconds(long(Self.lagKey))
        retentionMilliseconds =
            long(Self.retentionKey) < 0 ? nil : Milliseconds(long(Self.retentionKey))
    }

    /// Whether setting the key to this value lets records out of the topic, and so needs Read.
    package static func exports(key: String, value: String?) -> Bool {
        key == modeKey.name
            && value.map { modeKey.type.canonical($0) != modeKey.defaultValue } == true
    }

    /// What a plan says about a new value of `iceberg.mode` that turns the table on.
    package static func accessWarning(from old: String?, to new: String?) -> String? {
        guard exports(key: modeKey.name, value: new), !exports(key: modeKey.name, value: old) else {
            return nil
        }
        return "Whoever can read the object store, or the data directory of a node without one, can"
            + " read the topic's table, whatever the ACLs."
    }

    /// What a plan says about a new value of `iceberg.retention.ms` that keeps fewer rows.
    package static func retentionWarning(from old: String?, to new: String?) -> String? {
        func limit(_ text: String?) -> Int64 {
            text.flatMap(retentionKey.type.canonical).flatMap { Int64($0) }
                .flatMap { $0 < 0 ? nil : $0 } ?? .max
        }
        guard limit(new) < limit(old) else { return nil }
        return
            "The topic's table drops the files whose rows are all older than \(retentionKey.name)."
            + " This cannot be undone."
    }

    /// Checks a new value of `iceberg.mode`.
    static func check(
        mode text: String,
        of topic: String,
        among brokers: [MetadataImage.Broker],
        _ settings: MetadataController.Settings
    ) throws(MetadataError) {
        guard let mode = Mode(text) else {
            throw .init(
                .invalidConfig,
                "\(modeKey.name) is \(text.quotedInput); expected disabled, key_value,"
                    + " value_schema_id_prefix, or value_schema_latest with optional"
                    + " :subject=NAME,protobuf_name=NAME"
            )
        }
        guard mode != .disabled else { return }
        guard InternalTopic(rawValue: topic) == nil else {
            throw .init(.invalidConfig, "'\(topic)' is an internal topic, and cannot be a table")
        }
        guard brokers.count > 1 else { return }
        try settings.requireObjectStore(for: "in a cluster, \(modeKey.name)", or: .invalidConfig)
    }
}

extension MetadataImage.Topic {
    /// Whether `iceberg.mode` asks for the topic's records to be written to a table.
    package var writesTable: Bool {
        configs[TableSettings.modeKey.name].map { $0 != TableSettings.modeKey.defaultValue }
            ?? false
    }
}

import KafkaProtocol
import Platform

/// What a topic's configuration says about the object store.
package struct TopicTiering: Sendable, Equatable {
    package enum Mode: Sendable {
        /// Nothing is uploaded; existing objects stay readable until retention deletes them.
        case notUploading
        case uploading
        /// The log is trimmed to what local retention keeps, and its objects are then collected.
        case deletingRemote
    }

    /// How long uploads wait (KIP-1241): until either limit is reached, where -1 is no limit.
    package struct CopyLag: Sendable, Equatable {
        package let bytes: Int64
        package let milliseconds: Milliseconds
    }

    /// The value of a local limit that stands for the limit of the whole log.
    private static let sameAsTotal: Int64 = -2
    private static let enable = "remote.storage.enable"
    static var enableKey: ConfigurationKey { Keys.enable }

    package var mode: Mode
    /// -1: no limit.
    package var localBytes: Int64
    /// -1: no limit.
    package var localMilliseconds: Milliseconds
    /// `nil` if uploads do not wait.
    package var copyLag: CopyLag?

    /// Never `deletingRemote`: only a topic's own values may delete records.
    init(_ lookup: (TopicConfigurationKey) -> String) {
        func limit(_ local: TopicConfigurationKey, or total: TopicConfigurationKey) -> Int64 {
            let value = Int64(lookup(local)) ?? -1
            return max(-1, value == Self.sameAsTotal ? Int64(lookup(total)) ?? -1 : value)
        }
        let uploads = lookup(Keys.enable) == "true" && lookup(Keys.copyDisable) != "true"
        mode = uploads ? .uploading : .notUploading
        localBytes = limit(Keys.localBytes, or: Keys.bytes)
        localMilliseconds = Milliseconds(limit(Keys.localMilliseconds, or: Keys.milliseconds))
        // An inherited lag is not validated, so it is capped at the local retention.
        func lag(_ key: TopicConfigurationKey, within local: Int64) -> Int64 {
            let value = Int64(lookup(key)) ?? 0
            return value < 0 || (0..<value).contains(local) ? local : value
        }
        let bytes = lag(Keys.lagBytes, within: localBytes)
        let milliseconds = Milliseconds(
            lag(Keys.lagMilliseconds, within: localMilliseconds.rawValue)
        )
        if bytes != 0 && milliseconds != 0 {
            copyLag = CopyLag(bytes: bytes, milliseconds: milliseconds)
        }
    }

    /// Whether a topic's own values ask for the deletion of its remote records.
    static func deletesRemote(_ topic: [String: String]) -> Bool {
        topic[enable] == "false" && topic[Keys.deleteOnDisable.name] == "true"
    }

    private enum Keys {
        static let enable = ConfigurationKey.known(TopicTiering.enable)
        static let copyDisable = ConfigurationKey.known("remote.log.copy.disable")
        static let deleteOnDisable = ConfigurationKey.known("remote.log.delete.on.disable")
        static let localBytes = ConfigurationKey.known("local.retention.bytes")
        static let localMilliseconds = ConfigurationKey.known("local.retention.ms")
        static let lagBytes = ConfigurationKey.known("remote.copy.lag.bytes")
        static let lagMilliseconds = ConfigurationKey.known("remote.copy.lag.ms")
        static let bytes = ConfigurationKey.known("retention.bytes")
        static let milliseconds = ConfigurationKey.known("retention.ms")
    }

    /// Kafka's rules for a change of a topic's values (KIP-405, KIP-950, KIP-1241).
    ///
    /// A local limit that the topic inherits is not checked: the smaller limit applies anyway, and a
    /// broker-wide default must not fail the creation of a topic with short retention.
    struct Change {
        let topic: String
        /// `nil` for a new topic.
        let old: [String: String]?
        let new: [String: String]
        let defaults: [String: String]
        let settings: MetadataController.Settings

        func check() throws(MetadataError) {
            // That key tiers a topic too.
            guard new[SchemasTopic.key] != "true" || topic == SchemasTopic.name else {
                throw .init(.invalidConfig, "\(SchemasTopic.key) is only for \(SchemasTopic.name)")
            }
            let isSwitchedOn = new[enable] == "true" && old?[enable] != "true"
            guard InternalTopic(rawValue: topic) == nil else {
                guard isSwitchedOn else { return }
                throw .init(
                    .invalidConfig,
                    "'\(topic)' is an internal topic and is never tiered;"
                        + " recovery points save the committed offsets"
                )
            }
            if isSwitchedOn {
                try settings.requireObjectStore(for: "\(enable)=true", or: .invalidConfig)
            }
            if value(Keys.enable, new) == "true" {
                try checkLimit(Keys.localBytes, within: Keys.bytes)
                try checkLimit(Keys.localMilliseconds, within: Keys.milliseconds)
                let tiering = TopicTiering { value($0, new) }
                try checkLag(Keys.lagBytes, within: Keys.localBytes, tiering.localBytes)
                try checkLag(
                    Keys.lagMilliseconds,
                    within: Keys.localMilliseconds,
                    tiering.localMilliseconds.rawValue
                )
            } else if let old, value(Keys.enable, old) == "true", !deletesRemote(new) {
                throw .init(
                    .invalidConfig,
                    "switching \(enable) off deletes the records that only the object store has."
                        + " To keep them and stop uploading, set remote.log.copy.disable=true. To"
                        + " delete them, set \(enable)=false and remote.log.delete.on.disable=true"
                )
            }
        }

        private func value(_ key: TopicConfigurationKey, _ own: [String: String]) -> String {
            ConfigurationLookup(
                topic: own,
                dynamicBroker: defaults,
                staticBroker: settings.brokerConfigs
            ).value(of: key)
        }

        private func checkLag(
            _ key: TopicConfigurationKey,
            within localKey: TopicConfigurationKey,
            _ local: Int64
        ) throws(MetadataError) {
            guard let lag = new[key.name].flatMap({ Int64($0) }), local >= 0, lag > local else {
                return
            }
            throw .init(
                .invalidConfig,
                "\(key.name) is \(lag); expected at most \(localKey.name), which comes to \(local)"
            )
        }

        private func checkLimit(
            _ localKey: TopicConfigurationKey,
            within totalKey: TopicConfigurationKey
        ) throws(MetadataError) {
            guard let local = new[localKey.name].flatMap({ Int64($0) }), local != sameAsTotal,
                let total = Int64(value(totalKey, new))
            else { return }
            if total >= 0, !(0...total).contains(local) {
                throw .init(
                    .invalidConfig,
                    "\(localKey.name) is \(local); expected -2, or 0 to \(totalKey.name), \(total)"
                )
            }
            if value(Keys.copyDisable, new) == "true", local != total {
                throw .init(
                    .invalidConfig,
                    "\(localKey.name) is \(local); with remote.log.copy.disable=true it must be -2"
                        + " or equal \(totalKey.name), \(total)"
                )
            }
        }
    }
}

extension MetadataController.Settings {
    func requireObjectStore(for setting: String, or code: ErrorCode) throws(MetadataError) {
        guard !hasObjectStore else { return }
        throw .init(
            code,
            "\(setting) needs an object store; set object.store.url on every node"
                + " (node \(nodeID) has none)"
        )
    }
}

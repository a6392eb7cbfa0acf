import KafkaProtocol

/// A setting of a node that a value in the metadata overrides while the node runs.
package enum DynamicSetting: String, CaseIterable, Sendable {
    case autoCreateTopics = "auto.create.topics.enable"
    case assignmentInterval = "group.consumer.assignment.interval.ms"
    case shareAssignmentInterval = "group.share.assignment.interval.ms"
    case streamsAssignmentInterval = "group.streams.assignment.interval.ms"
    case cleanerBackoff = "log.cleaner.backoff.ms"
    case cleanerKeyMapBytes = "log.cleaner.dedupe.buffer.size"
    case maxConnections = "max.connections"
    case maxConnectionsPerAddress = "max.connections.per.ip"
    case addressLimits = "max.connections.per.ip.overrides"
    case producerExpiration = "producer.id.expiration.ms"

    /// Its default and its documentation are those of the node's setting.
    var key: ConfigurationKey {
        let type: ConfigurationValueType =
            switch self {
            case .assignmentInterval, .shareAssignmentInterval, .streamsAssignmentInterval,
                .maxConnectionsPerAddress:
                .int(0...Int64(Int32.max))
            case .maxConnections, .producerExpiration: .int(1...Int64(Int32.max))
            case .cleanerBackoff: .long(0...Int64.max)
            case .cleanerKeyMapBytes: .long(1_024...Int64.max)
            case .addressLimits: .addressLimits
            case .autoCreateTopics: .boolean
            }
        return ConfigurationKey(
            rawValue,
            type,
            "",
            broker: rawValue,
            "Overrides the node's setting."
        )
    }

    /// Refuses dynamic values that would block all connections, even one to revert them.
    static func checkReachable(with configs: [String: String]) throws(MetadataError) {
        guard configs[maxConnectionsPerAddress.rawValue] == "0" else { return }
        let limits = configs[addressLimits.rawValue].flatMap(ConfigurationValueType.limitsByAddress)
        guard !(limits ?? [:]).values.contains(where: { $0 > 0 }) else { return }
        throw .init(
            .invalidRequest,
            "max.connections.per.ip is 0, so no client could connect; list the allowed addresses in"
                + " max.connections.per.ip.overrides, in the same request"
        )
    }
}

import Configuration
import NodeCore

/// The node's settings as DescribeConfigs lists them.
enum ReportedSettings {
    /// Kafka's names of the settings that have another name here.
    private static let kafkaNames: [String: [String]] = [
        "listen.addr": ["listeners"], "advertised.addr": ["advertised.listeners"],
        "data.dir": ["log.dirs", "log.dir"], "node.id": ["broker.id"],
    ]

    /// Sizes and durations that Kafka declares as 32-bit numbers; the others are 64-bit.
    private static let kafkaInts: Set<String> = [
        "socket.request.max.bytes", "fetch.max.bytes", "log.retention.minutes",
        "log.retention.hours", "log.roll.hours", "offsets.retention.minutes",
        "offset.metadata.max.bytes", "group.initial.rebalance.delay.ms",
        "group.min.session.timeout.ms", "group.max.session.timeout.ms", "producer.id.expiration.ms",
    ]

    /// Every setting of the given scopes, under its own name and under Kafka's.
    static func make(
        _ configuration: ServerConfiguration,
        scopes: [SettingGroup.Scope]
    ) -> [ReportedSetting] {
        let settings = ServerSettings.groups.filter { scopes.contains($0.scope) }.flatMap(
            \.settings
        )
        return (settings + configuration.overridingSettings).flatMap { setting in
            ([setting.key] + (kafkaNames[setting.key] ?? storeNames(of: setting.key))).map { name in
                let value = setting.isSecret ? nil : setting.plainText(configuration)
                return ReportedSetting(
                    name: name,
                    value: name.hasSuffix("listeners") ? value.map(named) : value,
                    type: type(of: setting, named: name),
                    isGiven: configuration.origins[setting.key] != nil,
                    documentation: setting.help
                )
            }
        }
    }

    /// Kafka's names for the store settings, also after a listener's prefix.
    private static func storeNames(of key: String) -> [String] {
        [("ssl.cert.file", "ssl.keystore.location"), ("ssl.ca.file", "ssl.truststore.location")]
            .filter { key.hasSuffix($0.0) }.map { String(key.dropLast($0.0.count)) + $0.1 }
    }

    /// Kafka's tools expect a name before every address.
    private static func named(_ listeners: String) -> String {
        listeners.contains("://") ? listeners : "PLAINTEXT://" + listeners
    }

    private static func type(of setting: Setting, named name: String) -> ConfigType {
        if setting.isFlag { return .boolean }
        if setting.isSecret { return .password }
        if name.hasSuffix("listeners") || name.hasPrefix("log.dir") { return .list }
        switch setting.placeholder {
        case "N": return .int
        case "SIZE", "DURATION": return kafkaInts.contains(name) ? .int : .long
        default: return .string
        }
    }
}

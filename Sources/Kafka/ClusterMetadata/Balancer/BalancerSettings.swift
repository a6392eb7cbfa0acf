import Platform
import ReplicaPlanning

/// The balancer's settings: the cluster's dynamic values, or else those of the metadata's leader.
package struct BalancerSettings: Sendable, Equatable {
    package static let enableKey = key(
        "auto.balance.enable",
        .boolean,
        "",
        "Whether the cluster heals and balances itself."
    )
    package static let pausedKey = key(
        "auto.balance.paused",
        .boolean,
        "false",
        "While true, the balancer starts no move, not even to heal."
    )
    package static let healKey = key(
        "auto.heal.after.ms",
        .long(1_000...1 << 40),
        "900000",
        "How long a node is down before its replicas are replaced."
    )
    private static let intervalKey = key(
        "auto.balance.interval.ms",
        .long(50...86_400_000),
        "30000",
        "Time between two rounds of the balancer."
    )
    private static let rateKey = key(
        "auto.balance.bytes.per.second",
        .long(1_024...1 << 40),
        "\(32 << 20)",
        "What each node sends and receives for the balancer's moves, beyond their produce rate."
    )
    private static let toleranceKey = key(
        "auto.balance.tolerance.bytes",
        .long(1...1 << 50),
        "\(MovePlanner.defaultTolerance)",
        "A difference from the mean, stored or in a minute's traffic, that is never worth a move."
    )
    package static let keys = [enableKey, pausedKey, healKey, intervalKey, rateKey, toleranceKey]

    /// The keys that can also be settings of a node.
    package static let nodeKeys = [enableKey, healKey]

    package let isEnabled: Bool
    package let isPaused: Bool
    package let healAfterMilliseconds: Milliseconds
    package let intervalMilliseconds: Milliseconds
    package let bytesPerSecond: Int64
    package let toleranceBytes: Int64

    package init(_ image: MetadataImage, staticBroker: [String: String] = [:]) {
        func text(_ key: ConfigurationKey) -> String {
            image.brokerConfigs[key.name] ?? staticBroker[key.name] ?? key.defaultValue
        }
        func number(_ key: ConfigurationKey) -> Int64 {
            guard case .long(let range) = key.type, let value = Int64(text(key)), range ~= value
            else { return Int64(key.defaultValue) ?? 0 }
            return value
        }
        isEnabled = Bool(text(Self.enableKey)) ?? image.balancer.isOnByDefault
        isPaused = text(Self.pausedKey) == "true"
        healAfterMilliseconds = Milliseconds(number(Self.healKey))
        intervalMilliseconds = Milliseconds(number(Self.intervalKey))
        bytesPerSecond = number(Self.rateKey)
        toleranceBytes = number(Self.toleranceKey)
    }

    private static func key(
        _ name: String,
        _ type: ConfigurationValueType,
        _ value: String,
        _ documentation: String
    ) -> ConfigurationKey {
        ConfigurationKey(name, type, value, broker: name, support: .since(.level5), documentation)
    }
}

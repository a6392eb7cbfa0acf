import KafkaProtocol

/// Kafka's `cordoned.log.dirs` (KIP-1066): a cordoned broker keeps its replicas, and gets no new one.
///
/// A broker has one log directory, so any value that is not empty cordons the whole broker.
package enum Cordon {
    package static let key = ConfigurationKey(
        "cordoned.log.dirs",
        .textList,
        "",
        broker: "cordoned.log.dirs",
        support: .since(.level6),
        "With * or its data directory, this broker gets no new replica."
    )

    /// The directories that a value names.
    package static func directories(in value: String?) -> [String] {
        ConfigurationValueType.elements(of: value ?? "").filter { !$0.isEmpty }
    }
}

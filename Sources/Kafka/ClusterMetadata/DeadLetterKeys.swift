import KafkaProtocol

/// The keys about dead letters that are set for all brokers at once.
package enum DeadLetterKeys {
    static let autoCreate = key(
        "errors.deadletterqueue.auto.create.topics.enable",
        .boolean,
        "false",
        "Whether a share group's dead-letter topic is created when it is first needed."
    )
    static let prefix = key(
        "errors.deadletterqueue.topic.name.prefix",
        .text,
        "dlq.",
        "What the name of a dead-letter topic must begin with."
    )
    /// The keys of KIP-1191.
    static let all = [autoCreate, prefix]

    package static let requireReadName = "errors.deadletterqueue.require.read.enable"
    static let requireRead = key(
        requireReadName,
        .boolean,
        "false",
        "Whether whoever names a group's dead-letter topic, or turns copies on, needs Read on the"
            + " group's topics."
    )

    private static func key(
        _ name: String,
        _ type: ConfigurationValueType,
        _ defaultValue: String,
        _ documentation: String
    ) -> ConfigurationKey {
        ConfigurationKey(name, type, defaultValue, broker: name, documentation)
    }

    static func checkTarget(_ topic: String, in image: MetadataImage) throws(MetadataError) {
        let subject =
            "\(GroupConfigurationKey.deadLetterTopic.definition.name) is \(topic.quotedInput)"
        do {
            try TopicName.check(topic)
        } catch {
            throw .init(.invalidConfig, "\(subject); \(error.message)")
        }
        guard !topic.hasPrefix("__") else {
            throw .init(
                .invalidConfig,
                "\(subject); names that begin with __ are for internal topics"
            )
        }
        let required = image.brokerConfigs[prefix.name] ?? prefix.defaultValue
        guard topic.hasPrefix(required) else {
            throw .init(
                .invalidConfig,
                "\(subject); expected a name that begins with \(required.quotedInput) (\(prefix.name))"
            )
        }
    }
}

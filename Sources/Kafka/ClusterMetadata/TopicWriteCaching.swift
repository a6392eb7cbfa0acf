import KafkaProtocol

/// What `write.caching` means for a topic.
package enum TopicWriteCaching: Sendable, Equatable {
    case off
    /// Records are acknowledged from memory.
    case on
    /// It is set, but this key asks for earlier syncs than caching gives.
    case overridden(key: String, value: Int64)

    package static let key = "write.caching"
    /// A cached record is synced within this time.
    package static let syncMilliseconds: Int64 = 5000
    /// A lower `flush.messages` turns caching off.
    package static let flushMessages: Int64 = 1_000_000

    /// - Parameter value: The effective value of a topic's key.
    package init(_ value: (String) -> String?) {
        self = value(Self.key) == "true" ? .on : .off
        guard self == .on else { return }
        for (key, least) in [
            ("flush.ms", Self.syncMilliseconds), ("flush.messages", Self.flushMessages),
        ] {
            guard let asked = value(key).flatMap({ Int64($0) }), asked < least else { continue }
            self = .overridden(key: key, value: asked)
            return
        }
    }

    /// Offsets, transaction states and schemas must outlive whatever refers to them.
    static func check(_ overrides: [String: String], of topic: String) throws(MetadataProblem) {
        guard overrides[key] == "true",
            InternalTopic(rawValue: topic) != nil || topic == SchemasTopic.name
        else { return }
        throw .init(
            .invalidConfig,
            "'\(topic)' is always synced, since other topics depend on it; omit \(key)"
        )
    }
}

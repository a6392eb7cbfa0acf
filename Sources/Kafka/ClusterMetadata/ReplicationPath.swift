import KafkaProtocol

/// How a leader's appends reach the followers in other racks.
package enum ReplicationPath: String, CaseIterable, Sendable {
    case direct
    /// Through the object store, and directly whenever that fails.
    case bucket

    package static let key = "replication.path"
    package static let defaultKey = "default.replication.path"

    /// The path that is in effect for a topic with this configuration.
    package init(of topic: String, _ lookup: ConfigurationLookup, at level: FeatureLevel) {
        let asked = Self(rawValue: lookup.value(of: .known(Self.key))) ?? .direct
        self = level >= .level5 && !Self.isAlwaysDirect(topic) ? asked : .direct
    }

    /// The warning in the plan of a change; `nil` unless the values switch to ``bucket``.
    package static func warning(from old: String?, to new: String?) -> String? {
        let type = TopicConfigurationKey.known(key).type
        guard new.flatMap(type.canonical) == bucket.rawValue, old != bucket.rawValue else {
            return nil
        }
        return "\(key)=bucket sends records to other racks through the object store. Under load, a"
            + " produce with acks=all that needs a replica there waits for a window of 250 ms, a PUT"
            + " and a GET, typically about 400 ms, so producers need larger batches. acks=1 does not"
            + " wait: if the leader fails, about 0.4 s of acknowledged records can be lost, and more"
            + " while the store is slow."
    }

    /// These topics are small, and every commit, transaction or registration would wait for the store.
    private static func isAlwaysDirect(_ topic: String) -> Bool {
        InternalTopic(rawValue: topic) != nil || topic == SchemasTopic.name
    }

    /// Refuses ``bucket`` as a new value of a topic, or as the brokers' default if `topic` is `nil`.
    static func checkBucket(
        for topic: String?,
        among brokers: [MetadataImage.Broker],
        _ settings: MetadataController.Settings,
        or code: ErrorCode
    ) throws(MetadataError) {
        let asked = "\(topic == nil ? defaultKey : key)=bucket"
        if let topic, isAlwaysDirect(topic) {
            throw .init(
                code,
                "'\(topic)' is always replicated directly, since other topics wait for it; omit \(key)"
            )
        }
        let remedy = "set broker.rack on every node to its zone"
        if let bare = brokers.first(where: { $0.rack == nil }) {
            throw .init(code, "\(asked) needs racks; \(remedy) (node \(bare.id) has none)")
        }
        guard Set(brokers.map(\.rack)).count > 1 else {
            throw .init(code, "\(asked) needs nodes in at least two racks; \(remedy)")
        }
        try settings.requireObjectStore(for: asked, or: code)
    }
}

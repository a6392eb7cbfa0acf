import KafkaProtocol
import Platform

/// What `write.caching` means for a topic.
package enum TopicWriteCaching: Sendable, Equatable {
    case off
    /// Records are acknowledged before they are synced.
    case on
    /// Caching is set, but this key requires earlier syncs than caching provides.
    case overridden(key: String, value: Int64)

    package static let key = "write.caching"
    /// A cached record is synced within this time.
    package static let syncMilliseconds: Milliseconds = 5000
    /// A lower `flush.messages` turns caching off.
    package static let flushMessages: Int64 = 1_000_000

    /// - Parameter spelled: The effective value of a topic's key, in any spelling that is accepted.
    package init(_ spelled: (String) -> String?) {
        func value(_ key: String) -> String? {
            spelled(key).flatMap(TopicConfigurationKey.known(key).type.canonical)
        }
        self = value(Self.key) == "true" ? .on : .off
        guard self == .on else { return }
        for (key, least) in [
            ("flush.ms", Self.syncMilliseconds.rawValue), ("flush.messages", Self.flushMessages),
        ] {
            guard let asked = value(key).flatMap({ Int64($0) }), asked < least else { continue }
            self = .overridden(key: key, value: asked)
            return
        }
    }

    /// The warning that plans and descriptions show; `nil` if caching is off.
    ///
    /// `replicas` is the lowest replica count of any partition, if known; `value` is as for
    /// ``init(_:)``.
    package static func risk(replicas: Int?, _ value: (String) -> String?) -> String? {
        let letterKey = TopicConfigurationKey.known(TopicConfigurationKey.acceptsDeadLetters)
        let acceptsDeadLetters = value(letterKey.name).flatMap(letterKey.type.canonical) == "true"
        switch Self(value) {
        case .off: return nil
        case .overridden(let key, let value):
            return "\(Self.key) is not in effect: \(key)=\(value) asks for earlier syncs, so every"
                + " acknowledged record is synced."
        case .on:
            let cause =
                replicas == 1
                ? "it has one replica, so any crash or power cut of that machine"
                : "a crash or power cut of a majority of a partition's machines"
            let wait = replicas == 1 ? "" : ", and the partition then waits for all its replicas"
            let letters =
                acceptsDeadLetters
                ? " Dead letters are synced nevertheless." : ""
            return "\(Self.key) acknowledges records before they are synced: \(cause) can lose"
                + " those of the last \(Self.syncMilliseconds.wholeSeconds) seconds\(wait)."
                + " A killed process loses none.\(letters)"
        }
    }

    /// Offsets, transaction states and schemas must outlive whatever refers to them.
    static func check(_ overrides: [String: String], of topic: String) throws(MetadataError) {
        guard overrides[key] == "true",
            InternalTopic(rawValue: topic) != nil || topic == SchemasTopic.name
        else { return }
        throw .init(
            .invalidConfig,
            "'\(topic)' is always synced, since other topics depend on it; omit \(key)"
        )
    }
}

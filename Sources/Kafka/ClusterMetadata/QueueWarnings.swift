import KafkaProtocol
import KafkaWire
import Platform

/// A way in which the configuration of a share group loses jobs, or discloses them.
package struct QueueWarning: Sendable, Hashable {
    /// The longest batch of dead letters that is sent to another node; below the limit of a call.
    package static let maxRemoteLetterBytes = 7 << 20

    /// The raw values are the kinds in the cluster's health.
    package enum Kind: String, Sendable, CaseIterable {
        case configuration = "queue_configuration"
        case lettersWithoutRead = "dead_letters_without_read"
        case jobsLost = "jobs_lost"
    }

    package let kind: Kind
    /// The topic with the jobs; `nil` if the warning applies to every topic.
    package let topic: String?
    /// One line that names the remedy.
    package let message: String

    /// `predicate` continues a sentence that begins with the group.
    package init(_ kind: Kind, of group: String, in topic: String?, _ predicate: String) {
        self.kind = kind
        self.topic = topic
        message = "share group \(group.wireText.prefix(255).debugDescription) \(predicate)"
    }
}

extension PrivateTag {
    /// Empty in a DescribeConfigs request.
    ///
    /// If its first resource is a group or a topic, that result then has the messages of its
    /// ``QueueWarning``s under the same tag, one per line.
    package static let queueWarnings: UInt32 = 10_110
}

/// Each result continues a sentence that begins with the group.
private struct QueueRules {
    private typealias Key = GroupConfigurationKey

    private let queue: ShareGroupConfiguration
    private let copies: DeadLetterCopies
    private let image: MetadataImage
    private let staticBroker: [String: String]

    init(of group: String, in image: MetadataImage, staticBroker: [String: String]) {
        queue = GroupConfigurationResolver(image).shareGroupConfiguration(
            group,
            staticBroker: staticBroker
        )
        copies = DeadLetterCopies(image.configs(of: .group(group)))
        self.image = image
        self.staticBroker = staticBroker
    }

    var ofDeadLetterTopic: [String] {
        guard let name = queue.deadLetterTopic else { return [] }
        let enable = "\(TopicConfigurationKey.acceptsDeadLetters)=true"
        let subject = "has the dead-letter topic \(name), which"
        guard let topic = image.topic(name) else {
            return DeadLetterSettings(image).createsTopics
                ? [] : ["\(subject) does not exist, so its letters wait; create it with \(enable)"]
        }
        let target = configuration(of: topic)
        var found: [String] = []
        if !target.acceptsDeadLetters {
            found.append("\(subject) takes no letters, so they wait; set \(enable) on it")
        }
        if target.compaction != nil {
            found.append(
                "\(subject) is compacted, so a letter replaces the earlier ones of its key; set"
                    + " cleanup.policy=delete on it"
            )
        }
        return found
    }

    /// `nil` stands for a topic with the cluster's defaults.
    func of(_ topic: MetadataImage.Topic?) -> [String] {
        let source = configuration(of: topic)
        let place = topic.map { "the topic \($0.name)" } ?? "a topic with the cluster's defaults"
        let extensionKey = Key.retentionExtension.definition.name
        var found: [String] = []
        if source.compaction != nil, topic != nil || queue.usesQueueSettings {
            let wait =
                queue.usesQueueSettings ? "stands still for up to \(extensionKey), and then " : ""
            found.append(
                "reads \(place), whose compaction \(wait)removes unsettled jobs that a later one"
                    + " of their key replaces; set cleanup.policy=delete on the topic"
            )
        }
        if let name = queue.deadLetterTopic, let target = image.topic(name), copies != .none,
            case let limit = configuration(of: target).maxMessageBytes,
            limit < source.maxMessageBytes
        {
            found.append(
                "reads \(place), whose largest jobs lose their value in \(name); raise"
                    + " max.message.bytes there from \(limit) to \(source.maxMessageBytes)"
            )
        }
        if let name = queue.deadLetterTopic, copies != .none, image.brokers.count > 1,
            source.maxMessageBytes >= QueueWarning.maxRemoteLetterBytes
        {
            found.append(
                "reads \(place), whose jobs of more than \(QueueWarning.maxRemoteLetterBytes) bytes"
                    + " lose their value when another node leads \(name); lower max.message.bytes"
                    + " of the queue's topic to 7000000"
            )
        }
        guard let (bound, alternative) = bound(in: source) else { return found }
        let remedy =
            "\(place) may remove a job after \(bound) ms; raise \(extensionKey)\(alternative)"
        if queue.deliveryDelayMs > bound {
            found.append("delays each job for \(queue.deliveryDelayMs) ms, but \(remedy)")
        } else if lastAttemptMs > bound {
            found.append("makes a job's last attempt after \(lastAttemptMs) ms, but \(remedy)")
        }
        if queue.deadLetterTopic != nil, copies == .none {
            found.append(
                "has \(Key.copiesDeadLetters.definition.name)=false, so a job that expires in"
                    + " \(place) leaves a letter without its key and value; unset that key"
            )
        }
        return found
    }

    private func configuration(of topic: MetadataImage.Topic?) -> EffectiveTopicConfiguration {
        TopicConfigurationResolver(image).clusterLookup(
            topic?.configs ?? [:],
            staticBroker: staticBroker
        ).effective
    }

    /// The maximum age of an unsettled job, and another setting that raises it; `nil` if unlimited.
    private func bound(in source: EffectiveTopicConfiguration) -> (Milliseconds, remedy: String)? {
        let extra = queue.retentionExtensionMs
        if source.retentionBytes >= 0 || source.compaction != nil { return (extra, "") }
        guard source.retentionMilliseconds >= 0 else { return nil }
        let bound = min(source.retentionMilliseconds, .max - extra) + extra
        return (bound, ", or the topic's retention.ms")
    }

    /// The time until the last attempt: the delivery delay plus all back-offs.
    private var lastAttemptMs: Milliseconds {
        var (total, backoff) = (queue.deliveryDelayMs, queue.retryBackoffMs)
        for _ in 1..<max(1, queue.deliveryLimit) {
            total += backoff
            backoff = min(2 * backoff, queue.retryBackoffMaxMs)
        }
        return total
    }
}

/// Finds the ``QueueWarning``s that follow from the cluster's metadata.
package struct QueueAudit {
    private let image: MetadataImage

    package init(_ image: MetadataImage) { self.image = image }

    /// The ways in which a share group that reads `topics` can lose jobs.
    ///
    /// `configs` replaces the group's stored values. A group without topics is checked against a
    /// topic with the cluster's defaults.
    package func queueWarnings(
        of group: String,
        configs: [String: String]? = nil,
        topics: [String],
        staticBroker: [String: String]
    ) -> [QueueWarning] {
        var image = image
        if let configs {
            for key in GroupConfigurationKey.all.map(\.definition.name) {
                image.entityConfigs.set(key, to: configs[key], of: .group(group))
            }
        }
        let rules = QueueRules(of: group, in: image, staticBroker: staticBroker)
        var found = QueueAudit(image).deadLetterTopicWarnings(of: group, staticBroker: staticBroker)
        let sources: [MetadataImage.Topic?] =
            topics.isEmpty ? [nil] : topics.compactMap { image.topic($0) }
        for source in sources {
            found += rules.of(source).map {
                QueueWarning(.configuration, of: group, in: source?.name, $0)
            }
        }
        return found
    }

    /// Those of ``queueWarnings(of:configs:topics:staticBroker:)`` that are about the dead-letter topic.
    package func deadLetterTopicWarnings(
        of group: String,
        staticBroker: [String: String]
    ) -> [QueueWarning] {
        QueueRules(of: group, in: image, staticBroker: staticBroker).ofDeadLetterTopic.map {
            QueueWarning(.configuration, of: group, in: nil, $0)
        }
    }
}

import ClusterMetadata
import KafkaProtocol
import Platform

/// Decides what a link makes of the configuration of one group of its source.
struct GroupConfigRules {
    struct Plan: Sendable {
        /// `nil` removes the value.
        var changes: [(key: String, value: String?)] = []
        var differences: [Difference] = []
    }

    private static let deadLetterKey = "errors.deadletterqueue.topic.name"
    /// The effect on workers if the key had another value; all other keys have the effect
    /// `differs`.
    private static let effects: [String: Difference.Effect] = [
        "share.isolation.level": .opens, "share.delivery.delay.ms": .opens,
        "share.delivery.time.header": .opens, "share.ordering": .opens,
        "share.auto.offset.reset": .skips, "share.delivery.count.limit": .loses,
        deadLetterKey: .loses, "errors.deadletterqueue.copy.record.enable": .loses,
        "share.retention.extension.ms": .loses,
    ]
    /// These decide how often a job is delivered, so a default of the source's brokers follows too.
    private static let pinnedShareKeys: Set = [
        "share.record.lock.duration.ms", "share.partition.max.record.locks",
        "share.renew.acknowledge.enable",
    ]

    let group: String
    /// On the source, where a group that has only a configuration has no type.
    let isShareGroup: Bool
    let image: MetadataImage
    let nodeID: NodeID
    let staticConfigs: [String: String]

    private var subject: String { "group \(group.quotedInput)" }
    private var local: [String: String] { image.configs(of: .group(group)) }

    /// A key that the source does not have keeps the value that it was given here.
    func plan(toFollow source: [SourceConfig]) -> Plan {
        var plan = Plan()
        let local = local
        for config in source.sorted(by: { $0.key < $1.key }) {
            let known = GroupConfigurationKey.all.first { $0.definition.name == config.key }
            guard config.isOverride || isPinned(config.key) || local[config.key] != nil else {
                continue
            }
            guard let known else {
                plan.differences.append(
                    refusal(of: config, .differs, "this release does not know the key")
                )
                continue
            }
            var wanted: String?
            if config.isOverride || isPinned(config.key) && config.value != defaultValue(of: known)
            {
                do {
                    wanted = try known.validated(
                        config.value,
                        in: image,
                        staticBroker: staticConfigs
                    )
                } catch {
                    guard config.value != local[config.key] ?? defaultValue(of: known) else {
                        continue
                    }
                    plan.differences.append(
                        refusal(of: config, effect(of: config, known), error.message)
                    )
                    continue
                }
            }
            guard wanted != local[config.key] else { continue }
            plan.changes.append((config.key, wanted))
            let detail =
                "\(config.key) of \(subject) is not yet the source's \(config.value.quotedInput)"
            plan.differences.append(
                difference(config.key, effect(of: config, known), .waiting, detail)
            )
        }
        return plan
    }

    private func isPinned(_ key: String) -> Bool {
        isShareGroup && (Self.effects[key] != nil || Self.pinnedShareKeys.contains(key))
    }

    private func defaultValue(of key: GroupConfigurationKey) -> String {
        ConfigurationLookup(group: group, on: nodeID, in: image, staticBroker: staticConfigs)
            .layers(of: key.definition).first { $0.source != .group }?.value
            ?? key.definition.defaultValue
    }

    /// A higher delivery limit here loses nothing.
    private func effect(of config: SourceConfig, _ key: GroupConfigurationKey) -> Difference.Effect
    {
        let current = local[config.key] ?? defaultValue(of: key)
        if config.key == "share.delivery.count.limit",
            Int(current) ?? 0 >= Int(config.value) ?? .max
        {
            return .differs
        }
        return current == config.value ? .differs : Self.effects[config.key] ?? .differs
    }

    private func refusal(
        of config: SourceConfig,
        _ effect: Difference.Effect,
        _ reason: String
    ) -> Difference {
        difference(
            config.key,
            effect,
            .decision,
            "\(config.key)=\(config.value.quotedInput) of \(subject) cannot be set here: \(reason)",
            remedy: effect == .differs
                ? "" : "change this cluster's limit, or the value on the source"
        )
    }

    /// Letters are never dropped for lack of a topic: their jobs stay unsettled until the topic
    /// accepts them.
    func deadLetterDifference(_ source: [SourceConfig], link: ClusterLink) -> Difference? {
        guard let topic = source.first(where: { $0.key == Self.deadLetterKey })?.value,
            !topic.isEmpty, !link.topics.matches(topic)
        else { return nil }
        let isReady = image.topic(topic) != nil || DeadLetterSettings(image).createsTopics
        return difference(
            Self.deadLetterKey,
            .differs,
            .decision,
            "the dead letters of \(subject) stay on the source, as the link leaves out topic \(topic.quotedInput)"
                + (isReady ? "" : "; rejected jobs wait here until that topic exists"),
            remedy: "add the topic to the link"
        )
    }

    /// The values that were set here, and that the source lacks.
    ///
    /// They matter only if the group `hasJobs` in the topics that go back, with its start offsets.
    func differences(goingBackTo source: [SourceConfig], hasJobs: Bool) -> [Difference] {
        local.sorted { $0.key < $1.key }.compactMap { key, value in
            let builtIn = GroupConfigurationKey.all.first { $0.definition.name == key }?.definition
                .defaultValue
            guard source.first(where: { $0.key == key })?.value ?? builtIn != value else {
                return nil
            }
            let effect = Self.effects[key] ?? .differs
            return difference(
                key,
                hasJobs && effect != .skips ? effect : .differs,
                .decision,
                "\(key)=\(value.quotedInput) of \(subject) is set only here",
                remedy: "set it on the source, or remove it here"
            )
        }
    }

    func difference(
        _ key: String,
        _ effect: Difference.Effect,
        _ resolution: Difference.Resolution,
        _ detail: String,
        remedy: String = ""
    ) -> Difference {
        Difference(
            .groupConfiguration,
            "\(group)/\(key)",
            effect,
            resolution,
            detail,
            remedy: remedy
        )
    }
}

import Platform
import ServerDefaults

/// The `group.consumer.*` settings, for groups of the consumer protocol (KIP-848).
package struct ConsumerGroupOptions: Sendable {
    package var maxSize = Int(Int32.max)
    package var assignors = ["uniform", "range"]
    package var migrationPolicy = "bidirectional"

    static let settings = SettingGroup(
        heading: "Groups of the consumer protocol",
        settings: GroupOptions.boundedSettings(of: .consumer)
            + [
                Setting(
                    "group.consumer.max.size",
                    \.consumerGroups.maxSize,
                    .count(1...Int(Int32.max)),
                    "Members that a group may have."
                ),
                Setting(
                    "group.consumer.assignors",
                    \.consumerGroups.assignors,
                    assignorNames,
                    "Assignors that members may ask for; the first is the default."
                ),
                Setting(
                    "group.consumer.migration.policy",
                    \.consumerGroups.migrationPolicy,
                    .choice(["bidirectional", "upgrade", "downgrade", "disabled"]),
                    "Whether a group with members may change from the classic protocol (upgrade) and back (downgrade)."
                ),
            ]
    )

    /// Kafka's configuration may name its assignors by their classes.
    private static let assignorsByName = [
        "uniform": "uniform",
        "range": "range",
        "org.apache.kafka.coordinator.group.assignor.UniformAssignor": "uniform",
        "org.apache.kafka.coordinator.group.assignor.RangeAssignor": "range",
    ]

    private static let assignorNames = ValueType<[String]>(
        placeholder: "NAME,…",
        allowed: "uniform, range, or both with a comma between",
        parse: { text in
            let items = text.listItems
            let names = items.compactMap { assignorsByName[$0] }
            return !names.isEmpty && Set(names).count == items.count ? names : nil
        },
        text: { $0.joined(separator: ",") },
        form: .list
    )
}

import Platform
import ServerDefaults

/// The values of every ``BoundedGroupSetting``, and the other settings of share and streams groups.
package struct GroupOptions: Sendable {
    private var bounded: [BoundedGroupSetting: BoundedGroupSetting.Values] = [:]
    var shareMaxSize = Defaults.shareGroupMaxSize
    var streamsMaxSize = Int(Int32.max)
    var standbyReplicas = 0
    var maxStandbyReplicas = Defaults.streamsMaxStandbyReplicas
    var streamsInitialDelay = Defaults.streamsInitialRebalanceDelayMs

    package subscript(setting: BoundedGroupSetting) -> BoundedGroupSetting.Values {
        get { bounded[setting] ?? setting.defaults }
        set { bounded[setting] = newValue }
    }

    static let share = SettingGroup(
        heading: "Share groups",
        settings: boundedSettings(of: .share) + [
            Setting(
                "group.share.max.size",
                \.groupOptions.shareMaxSize,
                .count(1...1_000),
                "Members that a group may have."
            ),
            Setting(
                "group.share.max.share.sessions",
                \.broker.maxShareSessions,
                .count(1...Int(Int32.max)),
                "Share sessions that the node keeps; a member has one with each node that it fetches from."
            ),
        ]
    )

    static let streams = SettingGroup(
        heading: "Streams groups",
        settings: boundedSettings(of: .streams) + [
            Setting(
                "group.streams.max.size",
                \.groupOptions.streamsMaxSize,
                .count(1...Int(Int32.max)),
                "Members that a group may have."
            ),
            Setting(
                "group.streams.num.standby.replicas",
                \.groupOptions.standbyReplicas,
                .count(0...Int(Int32.max)),
                "Standby replicas of each stateful task."
            ),
            Setting(
                "group.streams.max.standby.replicas",
                \.groupOptions.maxStandbyReplicas,
                .count(0...Int(Int32.max)),
                "Most standby replicas of the node or of a group."
            ),
            Setting(
                "group.streams.initial.rebalance.delay.ms",
                \.groupOptions.streamsInitialDelay,
                .duration(.milliseconds, 0...Int(Int32.max)),
                "Time that a new group waits for more members before its first assignment."
            ),
        ]
    )

    /// The settings for the value, the minimum and the maximum of each bounded setting.
    static func boundedSettings(of family: BoundedGroupSetting.Family) -> [Setting] {
        BoundedGroupSetting.all(of: family).flatMap { setting -> [Setting] in
            let isTime = setting.suffix.hasSuffix(".ms")
            let type: ValueType<Int> =
                isTime ? .duration(.milliseconds, setting.range) : .count(setting.range)
            let (least, most) = isTime ? ("Shortest", "Longest") : ("Lowest", "Highest")
            let bound = "\(setting.noun) of the node or of a group."
            return [
                Setting(setting.key, \.groupOptions[setting].value, type, setting.help),
                Setting(
                    setting.minimumKey,
                    \.groupOptions[setting].minimum,
                    type,
                    "\(least) \(bound)"
                ),
                Setting(
                    setting.maximumKey,
                    \.groupOptions[setting].maximum,
                    type,
                    "\(most) \(bound)"
                ),
            ]
        }
    }

    /// A message for each pair of settings that contradict each other.
    var contradictions: [String] {
        var messages: [String] = []
        func complain(
            _ key: String,
            _ value: Int,
            _ expected: String,
            _ other: String,
            _ bound: Int
        ) {
            messages.append("\(key) is \(value); expected \(expected) \(other), which is \(bound)")
        }
        for setting in BoundedGroupSetting.all {
            let given = self[setting]
            if given.value < given.minimum {
                complain(setting.key, given.value, "at least", setting.minimumKey, given.minimum)
            }
            if given.value > given.maximum {
                complain(setting.key, given.value, "at most", setting.maximumKey, given.maximum)
            }
        }
        for family in BoundedGroupSetting.Family.allCases {
            let heartbeat = BoundedGroupSetting.heartbeatInterval(family)
            let session = BoundedGroupSetting.sessionTimeout(family)
            let (interval, timeout) = (self[heartbeat].value, self[session].value)
            if interval >= timeout {
                complain(heartbeat.key, interval, "less than", session.key, timeout)
            }
        }
        if standbyReplicas > maxStandbyReplicas {
            complain(
                "group.streams.num.standby.replicas",
                standbyReplicas,
                "at most",
                "group.streams.max.standby.replicas",
                maxStandbyReplicas
            )
        }
        return messages
    }
}

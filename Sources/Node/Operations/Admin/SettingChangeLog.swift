import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform

/// Logs changes of configurations and of partition assignments.
struct SettingChangeLog: Sendable {
    /// The broker keys whose values are logged; other keys may hold secrets.
    private static let shownBrokerKeys = Set(
        BrokerConfigurationKeys.topicDefaults.compactMap(\.brokerKey)
            + DynamicSetting.allCases.map(\.rawValue) + BalancerSettings.keys.map(\.name)
    )

    private let log: Logger
    private let uncleanWarnings: LogLimiter
    private let configs: EventLog
    private let moves: EventLog

    init(_ log: Logger, clock: any Clock) {
        self.log = log
        uncleanWarnings = LogLimiter(every: .seconds(10), clock: clock)
        configs = EventLog(log, clock: clock)
        moves = EventLog(log, clock: clock)
    }

    func report(_ delta: MetadataDelta, from old: MetadataImage, to new: MetadataImage) {
        for topic in delta.createdTopics {
            warnOfUncleanElections([:], topic.configs, of: "topic:\(topic.name)")
        }
        for topic in delta.reconfiguredTopics {
            guard let before = old.topic(topic.id) else { continue }
            compare(before.configs, topic.configs, of: "topic:\(topic.name)") { _ in true }
        }
        if delta.brokerConfigsChanged {
            compare(old.brokerConfigs, new.brokerConfigs, of: "cluster", shows: Self.isShown)
            for id in new.brokers.map(\.id) {
                let (before, after) = (old.configs(of: .broker(id)), new.configs(of: .broker(id)))
                compare(before, after, of: "broker:\(id)", shows: Self.isShown)
            }
        }
        for change in delta.partitions {
            guard let after = change.new?.assignment else { continue }
            if let before = change.old?.assignment {
                reportMove(of: "\(change.id)", from: before, to: after)
            } else if old.topic(change.topicID)?.partitions.count == Int(change.id.partition) {
                let count = new.topic(change.topicID)?.partitions.count ?? 0
                configs.info(
                    "a topic got more partitions",
                    ["topic": change.id.topic, "old": "\(change.id.partition)", "new": "\(count)"]
                )
            }
        }
    }

    private static func isShown(_ key: String) -> Bool {
        shownBrokerKeys.contains(key) || key.hasSuffix(".throttled.rate")
    }

    private func compare(
        _ old: [String: String],
        _ new: [String: String],
        of resource: String,
        shows: (_ key: String) -> Bool
    ) {
        warnOfUncleanElections(old, new, of: resource)
        for key in Set(old.keys).union(new.keys).sorted() where old[key] != new[key] {
            let values = [old[key], new[key]].map { value in
                value.map { shows(key) ? EventLog.value($0) : "(hidden)" } ?? "(default)"
            }
            // A reassignment sets and deletes its throttle on every topic. Those lines have their
            // own rate limit, so that they do not displace the others.
            (key.contains(".throttled.") ? moves : configs).info(
                "a configuration changed",
                [
                    "resource": resource, "key": EventLog.value(key), "old": values[0],
                    "new": values[1],
                ]
            )
        }
    }

    /// Logs the warning, because Kafka's responses have no field for one.
    private func warnOfUncleanElections(
        _ old: [String: String],
        _ new: [String: String],
        of resource: String
    ) {
        let key = TopicConfigurationKey.uncleanElections
        guard new[key] == "true", old[key] != "true" else { return }
        uncleanWarnings.limited { suppressed in
            log.warning(
                "\(key)=true has no effect: elections stay clean, so a partition without a majority"
                    + " waits for it or for an operator",
                ["resource": resource, "suppressed": "\(suppressed)"]
            )
        }
    }

    private func reportMove(of id: String, from old: ReplicaAssignment, to new: ReplicaAssignment) {
        func list(_ nodes: [NodeID]) -> String { nodes.map(String.init).joined(separator: ",") }
        if new.original.isEmpty, !old.original.isEmpty || old.replicas != new.replicas {
            moves.info("a reassignment ended", ["partition": id, "replicas": list(new.replicas)])
        } else if !new.original.isEmpty, old.original.isEmpty || old.target != new.target {
            moves.info(
                "a reassignment began",
                ["partition": id, "from": list(new.original), "to": list(new.target)]
            )
        }
    }
}

import Broker
import ClusterMetadata
import Coordinators
import NodeCore
import Platform
import ServerDefaults

/// An operator's mistake in the settings by which one node deletes.
enum WrongSetting: CaseIterable {
    case retentionTime, retentionSize, compaction, offsetsRetention, undoRetention

    /// Whether the node may drop records of its own follower replicas.
    var trims: Bool { self == .retentionTime || self == .retentionSize }

    func apply(to settings: inout Node.Settings) {
        let configs: [String: String] =
            switch self {
            case .retentionTime: ["log.retention.ms": "7"]
            case .retentionSize: ["log.retention.bytes": "1", "log.roll.ms": "300"]
            case .compaction:
                [
                    "log.cleanup.policy": "compact", "log.cleaner.min.cleanable.ratio": "0.01",
                    "log.cleaner.max.compaction.lag.ms": "200",
                ]
            case .offsetsRetention: [:]
            case .undoRetention: ["undo.retention.ms": "0"]
            }
        settings.broker.brokerConfigs.merge(configs) { $1 }
        if self == .offsetsRetention { settings.groups.options.offsetsRetention = 100 }
    }
}

/// Gives one node settings or a clock by which it would delete what the cluster keeps.
///
/// It is always the victim: the settings and the time of a majority are the cluster's, and a
/// replica that it has trimmed must not be one of the two that other faults leave.
enum WrongNode {
    private static let day: Int64 = 86_400_000

    /// Returns what happened; `nil` while the cluster has no settings of its own, or no majority
    /// without the node.
    static func begin(
        _ fault: ClusterFaults,
        in world: ClusterWorld,
        _ generator: inout ClusterGenerator
    ) -> String? {
        let node = world.victim
        guard world.nodes.count > 2, node.isUp,
            world.nodes.allSatisfy({ $0.image.featureLevel >= .level4 })
        else { return nil }
        guard fault == .wrongClock else {
            let drawn = WrongSetting.allCases.filter { _ in generator.chance(1, in: 2) }
            node.wrongSettings = drawn.isEmpty ? WrongSetting.allCases : drawn
            if node.wrongSettings.contains(where: \.trims) { world.trimmedNode = node.id }
            restart(node)
            return "node \(node.id) restarts with wrong \(node.wrongSettings.map { "\($0)" })"
        }
        // Beyond `undo.retention.ms`, and most often beyond the retention of records and offsets.
        let days: Int64 = [2, 30, 30, 4_000][generator.below(4)]
        world.clocks = max(world.clocks, .oneWrong)
        node.clockError = (generator.chance(1, in: 3) ? -days : days) * day
        let restarts = generator.chance(1, in: 2)
        if restarts { restart(node) }
        return "node \(node.id)'s clock is off by \(node.clockError / day) days"
            + (restarts ? ", and it restarts" : "")
    }

    private static func restart(_ node: SimulatedNode) {
        node.kill()
        node.start()
    }

    /// Corrects the clock and the settings; the node is started again like any that is down.
    static func end(in world: ClusterWorld) {
        let node = world.victim
        node.clockError = 0
        guard !node.wrongSettings.isEmpty else { return }
        node.wrongSettings = []
        if node.isRunning { node.kill() }
    }
}

import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import ReplicaPlanning

/// What the loss of each node would mean now, and the health's warnings about healing.
struct HealingForecast: Sendable {
    struct Node: Sendable {
        /// `nil` if all its replicas could be replaced.
        let obstacle: String?
        /// The time for the copies, at the balancer's budget.
        let seconds: Int64
    }

    /// Empty while a node is down and not yet lost, since its return would change the results.
    private(set) var nodes: [NodeID: Node] = [:]
    /// The nodes about which the health warns.
    private(set) var unhealable: [NodeID] = []
    private(set) var conditions: [NodeCondition] = []

    init(_ round: BalancerRound) {
        let (survey, lost) = (round.survey, round.lost)
        warnOfUnequalSettings(in: survey)
        for (rack, nodes) in round.lostRacks {
            warn(
                kind: "rack_down",
                "all of rack \(rack.quotedInput) is down, so the replicas of \(named(nodes)) are not"
                    + " replaced; start the nodes, or remove them with `chronik cluster decommission`"
            )
        }
        let holders = round.healed.filter { survey.image.topics.loads[$0]?.replicas ?? 0 > 0 }
        for node in round.healed where !holders.contains(node) {
            warn(
                kind: "node_replaced",
                "\(survey.outage(of: node)) and has no replicas left, but still counts for the metadata's"
                    + " majority; \(survey.usage.failedDisks.contains(node) ? "repair" : "start") it, or remove it with `chronik cluster decommission \(node)`"
            )
        }
        if !holders.isEmpty, let obstacle = round.halt?.reason ?? round.healingObstacle {
            unhealable = holders
            warn(
                kind: "cannot_heal",
                "the replicas of \(named(holders)) are not replaced: \(obstacle)"
            )
        }
        guard round.absent.isEmpty else { return }
        var threatened: [NodeID] = []
        for node in survey.layout.nodes where node.state != .down && survey.reports[node.id] != nil
        {
            let plan = HealingPlan(without: lost + [node.id], in: survey, by: round.planner)
            let mates = survey.layout.nodes.filter {
                $0.rack != nil && $0.rack == node.rack && $0.id != node.id
            }
            let isLast = !mates.isEmpty && mates.allSatisfy { lost.contains($0.id) }
            let ofRack =
                isLast
                ? "its whole rack would be down; remove the rack's lost nodes, or add one" : nil
            let rate = round.settings.bytesPerSecond
            nodes[node.id] = Node(
                obstacle: plan.obstacle ?? ofRack ?? round.halt?.reason,
                seconds: (plan.longestCopy + rate - 1) / rate
            )
            // A cluster without a spare node is not meant to heal, and few replicas have their own warning.
            if plan.obstacles.keys.contains(where: { $0 <= .noRack }) { threatened.append(node.id) }
        }
        guard holders.isEmpty, round.lostRacks.isEmpty, let first = threatened.first,
            let obstacle = nodes[first]?.obstacle
        else { return }
        unhealable = threatened
        let others = threatened.count > 1 ? ", nor that of \(named(Array(threatened[1...])))" : ""
        warn(
            kind: "cannot_heal",
            "the loss of node \(first) could not be healed\(others): \(obstacle)"
        )
    }

    /// The settings of the metadata's leader count, so unequal ones change with each election.
    private mutating func warnOfUnequalSettings(in survey: ClusterSurvey) {
        let nodes = survey.reports.sorted { $0.key < $1.key }.compactMap { id, report in
            report.settings.map {
                (id: id, settings: BalancerSettings(survey.image, staticBroker: $0))
            }
        }
        guard let first = nodes.first else { return }
        let values: [(key: ConfigurationKey, of: (BalancerSettings) -> String)] = [
            (BalancerSettings.enableKey, { "\($0.isEnabled)" }),
            (BalancerSettings.healKey, { "\($0.healAfterMilliseconds)" }),
        ]
        for (key, value) in values {
            guard let other = nodes.first(where: { value($0.settings) != value(first.settings) })
            else { continue }
            warn(
                kind: "unequal_settings",
                "\(key.name) is \(value(first.settings)) on node \(first.id) and \(value(other.settings)) on node \(other.id),"
                    + " and that of the metadata's leader counts; give all nodes the same, or set it with `chronik config set --cluster`"
            )
        }
    }

    private mutating func warn(kind: String, _ message: String) {
        conditions.append(NodeCondition(severity: .warning, kind: kind, message: message))
    }
}

/// As in `node 3`, or `nodes 3, 5`.
func named(_ nodes: [NodeID]) -> String {
    (nodes.count == 1 ? "node " : "nodes ") + nodes.map(\.description).joined(separator: ", ")
}

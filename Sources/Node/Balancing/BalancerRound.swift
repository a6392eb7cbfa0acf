import ClusterMetadata
import KafkaProtocol
import Platform
import ReplicaPlanning

/// What the balancer is doing, and why.
struct BalancerActivity: Sendable, Equatable {
    enum State: String {
        case off, paused, waiting, moving, balanced
        /// A node is overloaded, and the planner finds no move that helps.
        case uneven
    }

    let state: State
    let reason: String

    init(_ state: State, _ reason: String) { (self.state, self.reason) = (state, reason) }
}

/// The facts of one round, from which the ``Balancer`` decides.
struct BalancerRound: Sendable {
    let survey: ClusterSurvey
    let settings: BalancerSettings
    let time: MonotonicTime
    /// It has planned nothing yet.
    let planner: MovePlanner
    /// The nodes that have been down for `auto.heal.after.ms`.
    let lost: [NodeID]
    /// The racks of several nodes that are all down, with their lost nodes.
    ///
    /// That is more likely an outage than a loss of disks, and its healing would copy a whole rack.
    let lostRacks: [(rack: String, nodes: [NodeID])]
    /// The lost nodes outside those racks, unless a decommission is moving their replicas.
    let healed: [NodeID]
    let healing: HealingPlan
    /// When each node that is down was first seen so.
    private let downSince: [NodeID: MonotonicTime]

    init(
        _ survey: ClusterSurvey,
        _ settings: BalancerSettings,
        downSince: [NodeID: MonotonicTime],
        at time: MonotonicTime
    ) {
        (self.survey, self.settings, self.time, self.downSince) = (
            survey, settings, time, downSince
        )
        planner = MovePlanner(survey.layout, tolerance: settings.toleranceBytes)
        let brokers = survey.image.brokers
        let lost = brokers.filter { broker in
            guard broker.isFenced, let since = downSince[broker.id] else { return false }
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .healsAtOnce { return true }
            #endif
            return time - since >= .milliseconds(settings.healAfterMilliseconds)
        }
        let racks = Set(lost.compactMap(\.rack)).sorted().filter { rack in
            let members = brokers.filter { $0.rack == rack }
            return members.count > 1 && members.allSatisfy(\.isFenced)
        }
        self.lost = lost.map(\.id)
        lostRacks = racks.map { rack in (rack, lost.filter { $0.rack == rack }.map(\.id)) }
        healed = lost.filter { $0.rack.map(racks.contains) != true }.filter {
            !$0.isDraining || survey.foreignMoves == 0
        }.map(\.id)
        healing = HealingPlan(without: healed, in: survey, by: planner)
    }

    /// The nodes that are down, but not lost.
    var absent: [NodeID] {
        survey.layout.nodes.filter { $0.state == .down && !lost.contains($0.id) }.map(\.id)
    }

    /// Why no move may start, not even to heal.
    var halt: BalancerActivity? { Self.halt(in: survey.image, settings) }

    static func halt(in image: MetadataImage, _ settings: BalancerSettings) -> BalancerActivity? {
        if image.featureLevel < .level5 {
            .init(.off, "the balancer needs feature level 5; finish the upgrade")
        } else if !settings.isEnabled {
            .init(
                .off,
                "the balancer is off; turn it on with `chronik config set --cluster auto.balance.enable=true`"
            )
        } else if settings.isPaused {
            .init(
                .paused,
                "the balancer is paused; end that with `chronik cluster balancer resume`"
            )
        } else if image.isRestoring {
            .init(.waiting, "the cluster is being restored")
        } else {
            nil
        }
    }

    /// Why only healing may move replicas now.
    var delay: String? {
        let present = survey.image.brokers.filter { !lost.contains($0.id) }
        if let node = absent.first {
            guard let since = downSince[node] else { return "node \(node) does not respond" }
            let left = settings.healAfterMilliseconds / 1_000 - (time - since) / .seconds(1)
            return "node \(node) is down, and counts as lost in \(counted(max(0, left), "second"))"
        }
        if let draining = present.first(where: \.isDraining) {
            return "node \(draining.id) is draining"
        }
        return Set(present.map(\.registration.supportedLevel)).count > 1
            ? "the nodes support different feature levels" : nil
    }
}

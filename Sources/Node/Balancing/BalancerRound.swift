import ClusterMetadata
import KafkaProtocol
import Platform
import ReplicaPlanning

/// The facts of one round, from which the ``Balancer`` decides.
struct BalancerRound: Sendable {
    let survey: ClusterSurvey
    let settings: BalancerSettings
    let time: MonotonicTime
    /// It has planned nothing yet.
    let planner: MovePlanner
    let moves: RunningMoves
    /// The nodes that have been down, or had a failed disk, for `auto.heal.after.ms`.
    let lost: [NodeID]
    /// The racks of several nodes that are all down, with their lost nodes.
    ///
    /// That is more likely an outage than a loss of disks, and its healing would copy a whole rack.
    let lostRacks: [(rack: String, nodes: [NodeID])]
    /// The lost nodes outside those racks, unless a decommission is moving their replicas.
    let healed: [NodeID]
    let healing: HealingPlan
    /// Since when each node cannot hold replicas.
    private let downSince: [NodeID: MonotonicTime]

    init(
        _ survey: ClusterSurvey,
        _ settings: BalancerSettings,
        downSince: [NodeID: MonotonicTime],
        deadlines: [UInt64: RunningMoves.Deadline] = [:],
        at time: MonotonicTime
    ) {
        (self.survey, self.settings, self.time, self.downSince) = (
            survey, settings, time, downSince
        )
        planner = MovePlanner(survey.layout, tolerance: settings.toleranceBytes)
        moves = RunningMoves(survey, settings, deadlines: deadlines, at: time)
        let brokers = survey.image.brokers
        let lost = brokers.filter { broker in
            guard survey.cannotHoldReplicas(broker), let since = downSince[broker.id] else {
                return false
            }
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .healsAtOnce { return true }
            #endif
            return time - since >= settings.healAfterMilliseconds.inNanoseconds
        }
        let racks = Set(lost.compactMap(\.rack)).sorted().filter { rack in
            let members = brokers.filter { $0.rack == rack }
            return members.count > 1 && members.allSatisfy(survey.cannotHoldReplicas)
        }
        self.lost = lost.map(\.id)
        lostRacks = racks.map { rack in (rack, lost.filter { $0.rack == rack }.map(\.id)) }
        let sources = Set(
            moves.advancing.filter { $0.reason == nil }.flatMap(\.partition.assignment.sources)
        )
        healed = lost.filter { $0.rack.map(racks.contains) != true }.filter {
            !$0.isDraining || !sources.contains($0.id)
        }.map(\.id)
        healing = HealingPlan(without: healed, in: survey, by: planner)
    }

    /// The nodes that are down, but not lost.
    var absent: [NodeID] {
        survey.layout.nodes.filter { $0.state == .down && !lost.contains($0.id) }.map(\.id)
    }

    /// The operators' moves that would replace a lost replica, but for their throttle.
    ///
    /// They go on as healing, to the same target and within the balancer's budget.
    var adoptions: [PartitionMove] {
        let planned = Set(healing.moves.map(\.partition))
        return throttledHeals.compactMap { move in
            guard let key = survey.image.topics.groups[move.partition.groupID] else { return nil }
            let (id, target) = (
                TopicPartition(topic: key.topic, partition: key.index),
                move.partition.assignment.target
            )
            return planned.contains(id)
                ? nil : PartitionMove(partition: id, from: target, to: target)
        }
    }

    private var throttledHeals: [RunningMoves.Move] {
        moves.stalled.filter { move in
            move.reason == nil && (move.stall == .paused || move.stall == .overdue)
                && replacesLostReplica(move)
        }
    }

    private func replacesLostReplica(_ move: RunningMoves.Move) -> Bool {
        let assignment = move.partition.assignment
        return assignment.sources.contains(where: healed.contains)
            && !assignment.target.contains(where: healed.contains)
    }

    /// Why the lost nodes in ``healed`` keep replicas; `nil` if all are being replaced.
    var healingObstacle: String? {
        let adopted = Set(throttledHeals.map(\.partition.groupID))
        let stalled = moves.stalled.filter { move in
            !adopted.contains(move.partition.groupID) && replacesLostReplica(move)
        }
        let kept = moves.stalledKept.count {
            $0.assignment.removing.contains(where: healed.contains)
        }
        let ofKept =
            "\(counted(kept, "partition")) of deleted topics cannot end a move; start the nodes, or run `chronik undo purge`"
        return healing.obstacle ?? RunningMoves.describe(stalled) ?? (kept > 0 ? ofKept : nil)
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

    /// Why the load cannot be evened out now.
    var delay: String? {
        let present = survey.image.brokers.filter { !lost.contains($0.id) }
        if let node = absent.first {
            guard let since = downSince[node] else { return "node \(node) does not respond" }
            let left = settings.healAfterMilliseconds.wholeSeconds - (time - since).wholeSeconds
            return
                "\(survey.outage(of: node)), and counts as lost in \(counted(max(0, left), "second"))"
        }
        return Set(present.map(\.registration.supportedLevel)).count > 1
            ? "the nodes support different feature levels" : nil
    }
}

import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import ReplicaPlanning

/// What the balancer is doing, and why; its sentences rest on the figures that its status shows.
struct BalancerActivity: Sendable, Equatable {
    enum State: String {
        case off, paused, waiting, moving, balanced
        /// A node is overloaded, and the planner finds no move that helps.
        case uneven
    }

    let state: State
    let reason: String

    init(_ state: State, _ reason: String) { (self.state, self.reason) = (state, reason) }

    /// Appends a remark, unless the reason has it already.
    func adding(_ remark: String?) -> Self {
        guard let remark, !reason.hasSuffix(remark) else { return self }
        return Self(state, "\(reason); \(remark)")
    }

    static func moving(
        _ reason: BalancerMove.Reason?,
        planned: Int,
        in round: BalancerRound
    ) -> Self {
        let running = counted(round.survey.image.balancer.moves.count, "move")
        let more = planned > 0 ? " and \(planned) planned" : ""
        return Self(.moving, "\(running) under way\(more), \(purpose(of: reason))")
    }

    static func purpose(of reason: BalancerMove.Reason?) -> String {
        switch reason {
        case .heal: "to replace the replicas of a lost node"
        case .racks: "to spread replicas over the racks"
        case .disk: "to relieve a disk that is over \(DiskCapacity.highPercent) % full"
        case .traffic, .bytes, nil: "to even out bytes, traffic and topics"
        }
    }

    /// The activity of a balancer that has no move to make.
    static func resting(_ round: BalancerRound) -> Self {
        let survey = round.survey
        let holders = round.lost.filter { survey.image.topics.loads[$0]?.replicas ?? 0 > 0 }
        guard holders.isEmpty else {
            let other =
                round.lostRacks.isEmpty ? "their moves have not ended" : "their whole rack is down"
            let obstacle = round.healingObstacle ?? other
            return Self(.waiting, "the replicas of \(named(holders)) are not replaced: \(obstacle)")
        }
        let full = survey.usage.disks.filter { $1.isAbove(percent: DiskCapacity.highPercent) }.keys
            .sorted()
        let overloaded = round.planner.overloaded
        guard !full.isEmpty || !overloaded.isEmpty else {
            return Self(.balanced, evenness(round)).adding(exclusions(in: survey))
        }
        let finding =
            full.isEmpty
            ? "bytes or traffic are over 1.2 times the mean on \(named(overloaded))"
            : "the disk is over \(DiskCapacity.highPercent) % full on \(named(full))"
        return Self(
            .uneven,
            "\(finding), and no move was found that helps; add nodes or partitions, or unpin topics"
        ).adding(exclusions(in: survey))
    }

    /// The planner leaves some load out of its means, so a balanced node may stand out in the figures.
    private static func evenness(_ round: BalancerRound) -> String {
        let (survey, figures) = (round.survey, NodeFigures(round.survey))
        let tolerance = Double(round.settings.toleranceBytes)
        let hasOthers = survey.layout.nodes.contains {
            $0.state != .up && survey.reports[$0.id] != nil
        }
        func describe(
            _ peak: NodeFigures.Peak?,
            of measure: String,
            tolerance: Double,
            because cause: String
        ) -> String? {
            guard let peak, peak.ratio > 1.2 else { return nil }
            let why =
                peak.excess <= tolerance
                ? "the difference is within auto.balance.tolerance.bytes"
                : hasOthers ? "some nodes take no replicas" : cause
            return
                "node \(peak.node) has \(Decimals.text(peak.ratio, 1)) times the mean of \(measure), but \(why)"
        }
        let hasKept = survey.layout.partitions.contains { $0.mobility == .kept }
        let hasRack = survey.layout.partitions.contains { $0.preferredRack != nil }
        let findings = [
            describe(
                NodeFigures.peak(of: figures.bytes),
                of: "bytes",
                tolerance: tolerance,
                because: hasKept
                    ? "deleted topics are not moved for that"
                    : "the other replicas of its partitions are smaller for now"
            ),
            describe(
                NodeFigures.peak(of: figures.traffic),
                of: "traffic",
                tolerance: tolerance / 60,
                because: hasRack
                    ? "preferred.leader.rack keeps leaders in its rack"
                    : "some leaders are not the preferred ones for now"
            ),
        ].compactMap(\.self)
        let even =
            findings.isEmpty
            ? "no node has more than 1.2 times the mean of bytes" : findings.joined(separator: "; ")
        guard survey.traffic.isKnown else { return "\(even); traffic is not known yet" }
        return findings.isEmpty ? "\(even) or traffic" : even
    }

    /// The nodes that the operator keeps from getting replicas.
    private static func exclusions(in survey: ClusterSurvey) -> String? {
        let (image, brokers) = (survey.image, survey.image.brokers)
        let causes: [([NodeID], String)] = [
            (brokers.filter(\.isDraining).map(\.id), "draining"),
            (brokers.map(\.id).filter(image.entityConfigs.isCordoned), Cordon.key.name),
            (survey.emptied, "emptied by a reassignment; `chronik cluster rebalance` ends that"),
        ]
        let parts = causes.filter { !$0.0.isEmpty }.map { "\(named($0.0)) (\($0.1))" }
        return parts.isEmpty ? nil : "it moves nothing to " + parts.joined(separator: ", ")
    }
}

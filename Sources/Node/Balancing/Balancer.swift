import ClusterMetadata
import KafkaProtocol
import Platform
import ReplicaPlanning

/// Decides which moves start and which are cancelled; it has no clock and no I/O.
///
/// Healing and the relief of full disks wait for no other move. Other plans are made only while no move
/// advances, and are carried out to their end, a few moves at a time: half of an exchange would make
/// things worse.
struct Balancer: Sendable {
    private struct Plan {
        /// `nil` for a plan that evens out the load, whose moves have reasons of their own.
        let reason: BalancerMove.Reason?
        var moves: [PartitionMove]
        /// A restart may have changed a node's rack.
        let brokerEpoch: BrokerEpoch

        /// `nil` without moves other than the round's healing.
        init?(_ reason: BalancerMove.Reason?, of planner: MovePlanner, in round: BalancerRound) {
            let healed = Set(round.healing.moves.map(\.partition))
            moves = planner.moves.filter { !healed.contains($0.partition) }
            (self.reason, brokerEpoch) = (reason, round.survey.image.registry.nextBrokerEpoch)
            if moves.isEmpty { return nil }
        }
    }

    private enum State {
        case idle
        /// The racks or the load have been uneven since this time.
        case watching(since: MonotonicTime)
        /// The last search found no plan.
        case stuck(since: MonotonicTime)
        case following(Plan)
    }

    /// Racks or load must be uneven for so many intervals.
    private static let watchedIntervals: Int64 = 4
    /// A search that finds no plan is the dearest, so the next waits for so many intervals.
    private static let stuckIntervals: Int64 = 10
    /// A move is cancelled once its target's disk is this full, because other data has grown.
    private static let abortPercent: Int64 = 85

    private var state = State.idle

    mutating func decide(_ round: BalancerRound) -> (MoveBatch, BalancerActivity) {
        var batch = MoveBatch(in: round)
        review(round, &batch)
        let earlier = exchange(&state, with: .idle)
        if let halt = round.halt { return (batch, halt) }
        let activity = advance(round, after: earlier, &batch)
        return (batch, activity.adding(RunningMoves.describe(round.moves.stalled)))
    }

    /// Looks after the moves under way, even while the balancer is off.
    private func review(_ round: BalancerRound, _ batch: inout MoveBatch) {
        let (survey, image) = (round.survey, round.survey.image)
        for (group, move) in image.balancer.moves.sorted(by: { $0.key < $1.key }) {
            guard let partition = image.partition(ofGroup: group) else { continue }
            let assignment = partition.assignment
            // A node that returns with an empty disk is never in sync, since it leaves the group.
            let hasReturned = move.from.filter { !move.to.contains($0) }.allSatisfy { node in
                image.broker(node).map { $0.isUsable && !$0.isDraining } == true
                    && survey.reports[node] != nil
                    && partition.leadership.inSync.contains(node)
            }
            let isPointless =
                move.reason == .heal
                ? hasReturned && !move.isAdopted
                : assignment.adding.contains(where: round.lost.contains)
            let isTooFull = assignment.adding.contains {
                survey.reports[$0]?.disk?.isAbove(percent: Self.abortPercent) == true
            }
            let rate = Int64(survey.traffic[group].produced)
            if isPointless || isTooFull
                || assignment.adding.contains(where: image.entityConfigs.isCordoned)
            {
                batch.cancel(move, of: group)
            } else if rate > move.produceRate + round.settings.bytesPerSecond / 64 {
                batch.raiseRate(of: group, move, to: rate)
            }
        }
    }

    private mutating func advance(
        _ round: BalancerRound,
        after earlier: State,
        _ batch: inout MoveBatch
    ) -> BalancerActivity {
        let advancing = round.moves.advancing
        let own = advancing.compactMap(\.reason)
        let heals = round.healing.moves + round.adoptions
        for move in heals { _ = batch.start(move, because: .heal) }
        // An earlier plan knows nothing of the space that new healing takes.
        var rest: Plan?
        if case .following(let plan) = earlier, heals.isEmpty,
            Self.isCurrent(plan, in: round.survey)
        {
            rest = plan
        }
        let relief = Self.relief(round) ?? (rest?.reason == .disk ? rest : nil)
        if let relief { follow(relief, &batch) }
        if !heals.isEmpty || relief != nil { batch.cancelOptionalMoves() }
        let planned = heals.count + (relief?.moves.count ?? 0)
        if !heals.isEmpty || own.contains(.heal) {
            return .moving(.heal, planned: planned, in: round)
        }
        if relief != nil || own.contains(.disk) {
            return .moving(.disk, planned: planned, in: round)
        }
        if let delay = round.delay { return .init(.waiting, delay) }
        guard advancing.count == own.count else {
            let others = counted(advancing.count - own.count, "other reassignment")
            return .init(.waiting, "\(others) must end first; \(RunningMoves.remedy)")
        }
        if let rest {
            follow(rest, &batch)
            return .moving(rest.reason, planned: rest.moves.count, in: round)
        }
        if let reason = own.min(by: { $0.rawValue < $1.rawValue }) {
            return .moving(reason, planned: 0, in: round)
        }
        return evenOut(round, after: earlier, &batch)
    }

    private static func relief(_ round: BalancerRound) -> Plan? {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .drainStopsRelief,
            round.survey.image.brokers.contains(where: \.isDraining)
        {
            return nil
        }
        #endif
        var planner = round.healing.planner
        planner.relieveDisks(leaving: round.moves.leavingBytes(in: round.survey))
        return Plan(.disk, of: planner, in: round)
    }

    private mutating func evenOut(
        _ round: BalancerRound,
        after earlier: State,
        _ batch: inout MoveBatch
    ) -> BalancerActivity {
        var planner = round.planner
        planner.spreadOverRacks()
        let ofRacks = Plan(.racks, of: planner, in: round)
        guard ofRacks != nil || planner.isUneven else { return .resting(round) }
        let interval = round.settings.intervalMilliseconds.inNanoseconds
        if case .stuck(let since) = earlier, ofRacks == nil {
            state = earlier
            guard round.time - since >= Self.stuckIntervals * interval else {
                return .resting(round)
            }
        } else {
            let since = if case .watching(let since) = earlier { since } else { round.time }
            state = .watching(since: since)
            guard round.time - since >= Self.watchedIntervals * interval else {
                return .init(
                    .waiting,
                    "if the need lasts, it will plan moves \(BalancerActivity.purpose(of: ofRacks?.reason))"
                )
            }
        }
        if ofRacks == nil { planner.evenOutLoads() }
        if let plan = ofRacks ?? Plan(nil, of: planner, in: round) {
            follow(plan, &batch)
            return .moving(plan.reason, planned: plan.moves.count, in: round)
        }
        state = .stuck(since: round.time)
        return .resting(round)
    }

    /// Whether the rest of a plan is still allowed, and fits.
    private static func isCurrent(_ plan: Plan, in survey: ClusterSurvey) -> Bool {
        var usage = survey.usage
        let targets = survey.layout.nodes.filter { $0.state == .up }.map(\.id)
        for move in plan.moves {
            guard let topic = survey.image.topic(move.partition.topic),
                let partition = survey.partition(move.partition), partition.replicas == move.from,
                survey.isFree(partition, of: topic),
                move.added.allSatisfy(targets.contains)
            else { return false }
            usage.add(group: partition.groupID, to: move.added)
        }
        return plan.brokerEpoch == survey.image.registry.nextBrokerEpoch
            && !plan.moves.flatMap(\.added).contains {
                usage.disks[$0]?.isAbove(percent: DiskCapacity.highPercent) == true
            }
    }

    private mutating func follow(_ plan: Plan, _ batch: inout MoveBatch) {
        var rest = plan
        rest.moves.removeAll {
            batch.start($0, because: plan.reason ?? ($0.added.isEmpty ? .traffic : .bytes))
        }
        state = rest.moves.isEmpty ? .idle : .following(rest)
    }
}

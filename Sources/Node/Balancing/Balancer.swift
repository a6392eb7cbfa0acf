import ClusterMetadata
import KafkaProtocol
import Platform
import ReplicaPlanning

/// Decides which moves start and which are cancelled; it has no clock and no I/O.
///
/// Healing and full disks come first. Other plans are made only while nothing moves, and are carried out
/// to their end, a few moves at a time: half of an exchange would make things worse.
struct Balancer: Sendable {
    private struct Plan {
        /// `nil` for a plan that evens out the load, whose moves have reasons of their own.
        let reason: BalancerMove.Reason?
        var moves: [PartitionMove]
        /// A restart may have changed a node's rack.
        let brokerEpoch: BrokerEpoch

        /// `nil` without moves.
        init?(_ reason: BalancerMove.Reason?, of planner: MovePlanner, in round: BalancerRound) {
            (self.reason, moves, brokerEpoch) = (
                reason, planner.moves, round.survey.image.nextBrokerEpoch
            )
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
        var batch = MoveBatch(in: round.survey)
        review(round, &batch)
        let activity = advance(round, &batch)
        return (batch, activity)
    }

    /// Looks after the moves under way, even while the balancer is off.
    private func review(_ round: BalancerRound, _ batch: inout MoveBatch) {
        let (survey, image) = (round.survey, round.survey.image)
        for (group, move) in image.balancer.moves.sorted(by: { $0.key < $1.key }) {
            guard let partition = image.partition(ofGroup: group) else { continue }
            let assignment = partition.assignment
            // A node that returns with an empty disk is never in sync, since it leaves the group.
            let hasReturned = move.from.filter { !move.to.contains($0) }.allSatisfy { node in
                survey.layout.nodes.contains { $0.id == node && $0.state == .up }
                    && partition.leadership.inSync.contains(node)
            }
            let isPointless =
                move.reason == .heal
                ? hasReturned : assignment.adding.contains(where: round.lost.contains)
            let isTooFull = assignment.adding.contains {
                survey.reports[$0]?.disk?.isAbove(percent: Self.abortPercent) == true
            }
            let rate = Int64(survey.traffic[group].produced)
            if isPointless || isTooFull {
                batch.cancel(move, of: group)
            } else if rate > move.produceRate + round.settings.bytesPerSecond / 64 {
                batch.raiseRate(of: group, move, to: rate)
            }
        }
    }

    private mutating func advance(
        _ round: BalancerRound,
        _ batch: inout MoveBatch
    ) -> BalancerActivity {
        let earlier = state
        state = .idle
        if let halt = round.halt { return halt }
        let running = round.survey.image.balancer.moves.values.map(\.reason)
        if !round.healing.moves.isEmpty || running.contains(.heal) {
            for move in round.healing.moves { _ = batch.start(move, because: .heal) }
            return Self.moving(.heal, left: running.count + round.healing.moves.count)
        }
        if let delay = round.delay { return .init(.waiting, delay) }
        var planner = round.planner
        // A disk still counts the replicas that are leaving it.
        if !running.contains(.disk) { planner.relieveDisks(except: round.survey.foreignSources) }
        if let relief = Plan(.disk, of: planner, in: round) { return follow(relief, round, &batch) }
        // These do not hold back the relief, since they may wait for space on that very disk.
        let foreign = round.survey.foreignMoves
        guard foreign == 0 || running.contains(.disk) else {
            return .init(.waiting, "\(counted(foreign, "other reassignment")) must end first")
        }
        if case .following(let plan) = earlier, Self.isCurrent(plan, in: round.survey) {
            return follow(plan, round, &batch)
        }
        if let reason = running.min(by: { $0.rawValue < $1.rawValue }) {
            return Self.moving(reason, left: running.count)
        }
        return evenOut(round, after: earlier, &batch)
    }

    private mutating func evenOut(
        _ round: BalancerRound,
        after earlier: State,
        _ batch: inout MoveBatch
    ) -> BalancerActivity {
        var planner = round.planner
        planner.spreadOverRacks()
        let ofRacks = Plan(.racks, of: planner, in: round)
        guard ofRacks != nil || planner.isUneven else { return Self.rest(round) }
        let interval = Int64.milliseconds(round.settings.intervalMilliseconds)
        if case .stuck(let since) = earlier, ofRacks == nil {
            state = earlier
            guard round.time - since >= Self.stuckIntervals * interval else {
                return Self.rest(round)
            }
        } else {
            let since = if case .watching(let since) = earlier { since } else { round.time }
            state = .watching(since: since)
            guard round.time - since >= Self.watchedIntervals * interval else {
                return .init(
                    .waiting,
                    "if the need lasts, it will plan moves \(Self.purpose(ofRacks?.reason))"
                )
            }
        }
        if ofRacks == nil { planner.evenOutLoads() }
        if let plan = ofRacks ?? Plan(nil, of: planner, in: round) {
            return follow(plan, round, &batch)
        }
        state = .stuck(since: round.time)
        return Self.rest(round)
    }

    /// Whether the rest of a plan is still allowed, and fits.
    private static func isCurrent(_ plan: Plan, in survey: ClusterSurvey) -> Bool {
        var usage = survey.usage
        for move in plan.moves {
            guard let topic = survey.image.topic(move.partition.topic),
                let partition = survey.partition(move.partition), partition.replicas == move.from,
                survey.isFree(partition, of: topic),
                move.to.allSatisfy({ survey.reports[$0] != nil })
            else { return false }
            usage.add(group: partition.groupID, to: move.added)
        }
        return plan.brokerEpoch == survey.image.nextBrokerEpoch
            && !plan.moves.flatMap(\.added).contains {
                usage.disks[$0]?.isAbove(percent: DiskCapacity.highPercent) == true
            }
    }

    private mutating func follow(
        _ plan: Plan,
        _ round: BalancerRound,
        _ batch: inout MoveBatch
    ) -> BalancerActivity {
        var rest = plan
        rest.moves.removeAll {
            batch.start($0, because: plan.reason ?? ($0.added.isEmpty ? .traffic : .bytes))
        }
        state = rest.moves.isEmpty ? .idle : .following(rest)
        return Self.moving(
            plan.reason,
            left: plan.moves.count + round.survey.image.balancer.moves.count
        )
    }

    private static func moving(_ reason: BalancerMove.Reason?, left: Int) -> BalancerActivity {
        .init(.moving, "\(counted(left, "move")) left, \(purpose(reason))")
    }

    private static func purpose(_ reason: BalancerMove.Reason?) -> String {
        switch reason {
        case .heal: "to replace the replicas of a lost node"
        case .racks: "to spread replicas over the racks"
        case .disk: "to relieve a disk that is over \(DiskCapacity.highPercent) % full"
        case .traffic, .bytes, nil: "to even out bytes and traffic"
        }
    }

    private static func rest(_ round: BalancerRound) -> BalancerActivity {
        let survey = round.survey
        let holders = round.lost.filter { survey.image.loads[$0]?.replicas ?? 0 > 0 }
        guard holders.isEmpty else {
            let obstacle = round.healing.obstacle ?? "their whole rack is down"
            return .init(
                .waiting,
                "the replicas of \(named(holders)) are not replaced: \(obstacle)"
            )
        }
        let full = survey.usage.disks.filter { $1.isAbove(percent: DiskCapacity.highPercent) }.keys
            .sorted()
        let overloaded = round.planner.overloaded
        guard !full.isEmpty || !overloaded.isEmpty else {
            let measures =
                survey.traffic.isKnown ? "bytes or traffic" : "bytes; traffic is not known yet"
            return .init(
                .balanced,
                "no node has notably more than 1.2 times the mean of \(measures)"
            )
        }
        let finding =
            full.isEmpty
            ? "bytes or traffic are over 1.2 times the mean on \(named(overloaded))"
            : "the disk is over \(DiskCapacity.highPercent) % full on \(named(full))"
        return .init(
            .uneven,
            "\(finding), and no move was found that helps; add nodes or partitions, or unpin topics"
        )
    }
}

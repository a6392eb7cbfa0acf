import ClusterMetadata
import KafkaProtocol
import Platform
import ReplicaPlanning

/// Decides which moves start and which are cancelled; it has no clock and no I/O.
///
/// Healing comes first. Other plans are made only while nothing moves, and are then carried out to
/// their end, a few moves at a time: half of an exchange would make things worse.
struct Balancer: Sendable {
    private struct Plan {
        /// `nil` for a plan that evens out the load, whose moves have reasons of their own.
        let reason: BalancerMove.Reason?
        var moves: [PartitionMove]
        /// A restart may have changed a node's rack.
        let brokerEpoch: Int64
    }

    private enum State {
        case idle
        /// A plan has been due since this time.
        case watching(since: Int64)
        case following(Plan)
    }

    /// A plan that is not urgent must be due for so many intervals.
    private static let watchedIntervals: Int64 = 4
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
            guard let assignment = image.partition(ofGroup: group)?.assignment else { continue }
            let hasReturned = move.from.filter { !move.to.contains($0) }.allSatisfy { node in
                survey.layout.nodes.contains { $0.id == node && $0.state == .up }
                    && assignment.isHosted(on: node)
            }
            let isTooFull = assignment.adding.contains {
                survey.reports[$0]?.disk?.isAbove(percent: Self.abortPercent) == true
            }
            let rate = Int64(survey.traffic[group].produced)
            if move.reason == .heal && hasReturned || isTooFull {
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
        if case .following(let plan) = earlier, Self.isCurrent(plan, in: round.survey) {
            return follow(plan, round, &batch)
        }
        if let reason = running.min(by: { $0.rawValue < $1.rawValue }) {
            return Self.moving(reason, left: running.count)
        }
        guard let plan = Self.plan(round) else { return Self.rest(round) }
        let since = if case .watching(let since) = earlier { since } else { round.time }
        let wait = Self.watchedIntervals * .milliseconds(round.settings.intervalMilliseconds)
        guard plan.reason == .disk || round.time - since >= wait else {
            state = .watching(since: since)
            let moves = counted(plan.moves.count, "move")
            return .init(
                .waiting,
                "\(moves) will start if the need lasts, \(Self.purpose(plan.reason))"
            )
        }
        return follow(plan, round, &batch)
    }

    private static func plan(_ round: BalancerRound) -> Plan? {
        var planner = round.planner
        for reason in [BalancerMove.Reason.disk, .racks, nil] {
            switch reason {
            case .disk: planner.relieveDisks()
            case .racks: planner.spreadOverRacks()
            default: planner.evenOutLoads()
            }
            let moves = planner.moves
            guard !moves.isEmpty else { continue }
            return Plan(
                reason: reason,
                moves: moves,
                brokerEpoch: round.survey.image.nextBrokerEpoch
            )
        }
        return nil
    }

    /// Whether the rest of a plan is still allowed and fits, and no disk needs relief first.
    private static func isCurrent(_ plan: Plan, in survey: ClusterSurvey) -> Bool {
        var usage = survey.usage
        var watched = Set(plan.reason == .disk ? [] : usage.disks.keys.map(\.self))
        for move in plan.moves {
            guard let topic = survey.image.topic(move.partition.topic),
                let partition = survey.partition(move.partition), partition.replicas == move.from,
                survey.isFree(partition, of: topic),
                move.to.allSatisfy({ survey.reports[$0] != nil })
            else { return false }
            usage.add(group: partition.groupID, to: move.added)
            watched.formUnion(move.added)
        }
        return plan.brokerEpoch == survey.image.nextBrokerEpoch
            && !watched.contains {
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
        if !rest.moves.isEmpty { state = .following(rest) }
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

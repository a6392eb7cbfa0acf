import ClusterMetadata
import KafkaProtocol
import Platform
import ReplicaPlanning

/// The changes of assignments that one round commits.
struct MoveBatch: Sendable {
    struct Step: Sendable {
        enum Kind { case start, cancel, raiseRate }

        let kind: Kind
        let group: UInt64
        let move: BalancerMove
    }

    private static let maxStarts = 256
    /// The replicas that the balancer copies to one node at a time, for one reason.
    private static let maxIncoming = 16

    private let survey: ClusterSurvey
    private(set) var steps: [Step] = []
    /// By reason, so that a heal does not wait for other moves to end.
    private var incoming: [BalancerMove.Reason: [NodeID: Int]] = [:]
    private var starts = 0

    init(in round: BalancerRound) {
        survey = round.survey
        // A stalled move copies nothing, and must not keep others from starting.
        for move in round.moves.advancing {
            guard let reason = move.reason else { continue }
            for node in move.partition.assignment.adding {
                incoming[reason, default: [:]][node, default: 0] += 1
            }
        }
    }

    /// False if the move has to wait for others to end.
    mutating func start(_ move: PartitionMove, because reason: BalancerMove.Reason) -> Bool {
        guard starts < Self.maxStarts,
            move.added.allSatisfy({ incoming[reason]?[$0] ?? 0 < Self.maxIncoming }),
            let partition = survey.partition(move.partition)
        else { return false }
        let (group, target) = (partition.groupID, partition.assignment.target)
        // A plan that is followed over several rounds must not undo a reassignment made meanwhile.
        precondition(
            move.from == target,
            "a move of \(move.partition) starts from \(move.from), but its replicas are \(target)"
        )
        starts += 1
        for node in move.added { incoming[reason, default: [:]][node, default: 0] += 1 }
        #if CHRONIK_PLANT
        let drops = PlantedMistake.inForce == .healingDropsReplica && reason == .heal
        let to = drops ? move.to.filter(move.from.contains) : move.to
        #else
        let to = move.to
        #endif
        let rate = Int64(survey.traffic[group].produced)
        let mark = BalancerMove(reason: reason, from: move.from, to: to, produceRate: rate)
        steps.append(Step(kind: .start, group: group, move: mark))
        return true
    }

    mutating func cancel(_ move: BalancerMove, of group: UInt64) {
        steps.append(Step(kind: .cancel, group: group, move: move))
    }

    /// Leaves the whole budget to healing and to the relief of disks; the next plan makes up for them.
    mutating func cancelOptionalMoves() {
        let ended = Set(steps.filter { $0.kind != .raiseRate }.map(\.group))
        for (group, move) in survey.image.balancer.moves.sorted(by: { $0.key < $1.key })
        where !move.reason.isUrgent && !ended.contains(group) {
            cancel(move, of: group)
        }
    }

    mutating func raiseRate(of group: UInt64, _ move: BalancerMove, to rate: Int64) {
        var move = move
        move.produceRate = rate
        steps.append(Step(kind: .raiseRate, group: group, move: move))
    }

    /// Adds the steps whose facts still hold, and returns those.
    func apply(to draft: inout MetadataDraft) -> [Step] {
        let settings = BalancerSettings(draft.image, staticBroker: draft.settings.brokerConfigs)
        let mayStart =
            BalancerRound.halt(in: draft.image, settings) == nil
            && draft.image.brokers == survey.image.brokers
            && draft.image.balancer.emptied.isSubset(of: survey.image.balancer.emptied)
        return steps.filter { step in
            let (group, move) = (step.group, step.move)
            guard let old = draft.image.partition(ofGroup: group)?.assignment,
                old == survey.image.partition(ofGroup: group)?.assignment,
                let topicID = draft.image.topics.groups[group]?.topicID
            else { return false }
            switch step.kind {
            case .raiseRate: draft.add([.balancer(.move(groupID: group, move))])
            case .cancel:
                // A heal may have changed another move. That goes on, unless its own target was lost.
                let isVoter =
                    !move.isAdopted
                    && move.from.allSatisfy {
                        move.to.contains($0) || old.original.contains($0)
                    }
                draft.add([
                    .assignment(groupID: group, old.retargeted(isVoter ? move.from : old.original))
                ])
            case .start:
                let isOpen = move.to.allSatisfy { node in
                    move.from.contains(node)
                        || !draft.image.entityConfigs.isCordoned(node)
                            && !draft.settings.usage.failedDisks.contains(node)
                }
                guard mayStart, isOpen,
                    move.reason == .heal || !draft.image.balancer.isPinned(topicID)
                else { return false }
                let new = old.retargeted(move.to)
                draft.add([.assignment(groupID: group, new)])
                if new.isReassigning { draft.add([.balancer(.move(groupID: group, move))]) }
                draft.settings.usage.add(
                    group: group,
                    to: move.to.filter { !move.from.contains($0) }
                )
            }
            return true
        }
    }
}

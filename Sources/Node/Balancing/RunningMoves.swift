import ClusterMetadata
import KafkaProtocol
import NodeCore
import Platform
import ReplicaPlanning

/// The reassignments under way, and which of them are stalled.
///
/// The balancer waits only for moves that advance and that an operator can list, so no move blocks it
/// for good.
struct RunningMoves: Sendable {
    /// Why a move does not advance; the first case is the one most worth naming.
    enum Stall: Comparable {
        case paused, targetUnavailable, noSpace, noMajority, awaitsAllReplicas, overdue

        /// Completes "2 moves are stalled: ".
        var text: String {
            switch self {
            case .paused: "the throttle is 0"
            case .targetUnavailable: "a new replica's node is down or has a failed disk"
            case .noSpace: "a new replica does not fit its disk"
            case .noMajority: "the partition has no majority"
            case .awaitsAllReplicas:
                "the partition has no leader"
            case .overdue: "the copy takes far longer than at auto.balance.bytes.per.second"
            }
        }
    }

    struct Move: Sendable {
        let partition: MetadataImage.Partition
        /// `nil` if the move is not the balancer's.
        let reason: BalancerMove.Reason?
        let stall: Stall?
    }

    /// When a move counts as stalled although no obstacle is known; a new target begins a new move.
    struct Deadline: Sendable {
        let target: [NodeID]
        let time: MonotonicTime
    }

    /// A move is overdue after this, plus a multiple of the time for all copies to and from its nodes.
    private static let grace = Nanoseconds.seconds(300)
    private static let slowness = 4.0

    private var all: [Move] = []
    /// The kept partitions whose move cannot advance, and is not the balancer's.
    private(set) var stalledKept: [MetadataImage.Partition] = []
    /// By Raft group, for the next round.
    private(set) var deadlines: [UInt64: Deadline] = [:]

    init(
        _ survey: ClusterSurvey,
        _ settings: BalancerSettings,
        deadlines known: [UInt64: Deadline],
        at time: MonotonicTime
    ) {
        let image = survey.image
        let paused = Self.paused(in: survey)
        var copies: [NodeID: Double] = [:]
        for partition in survey.reassigning {
            let seconds =
                Double(survey.usage.sizes[partition.groupID] ?? 0) / Double(settings.bytesPerSecond)
            for node in Self.copiers(of: partition) { copies[node, default: 0] += seconds }
        }
        for partition in survey.reassigning {
            let (group, assignment) = (partition.groupID, partition.assignment)
            let reason = image.balancer.moves[group]?.reason
            // No client can list or cancel the move of a kept topic.
            guard reason != nil || !image.topics.isKept(group: group) else {
                if Self.obstacle(of: partition, in: survey) != nil { stalledKept.append(partition) }
                continue
            }
            let seconds =
                Self.slowness * (Self.copiers(of: partition).compactMap { copies[$0] }.max() ?? 0)
            let fresh = Deadline(
                target: assignment.target,
                time: time + Self.grace + .seconds(Int64(min(seconds, 1e9)))
            )
            let deadline = known[group].flatMap { $0.target == fresh.target ? $0 : nil } ?? fresh
            deadlines[group] = deadline
            let stall: Stall? =
                paused.contains(group)
                ? .paused
                : Self.obstacle(of: partition, in: survey)
                    ?? (time >= deadline.time ? .overdue : nil)
            all.append(Move(partition: partition, reason: reason, stall: stall))
        }
    }

    /// The nodes whose budgets the move uses.
    private static func copiers(of partition: MetadataImage.Partition) -> [NodeID] {
        partition.assignment.adding.flatMap { [$0, partition.leadership.leader] }
    }

    private static func paused(in survey: ClusterSurvey) -> Set<UInt64> {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .stalledMoveAwaited { return [] }
        #endif
        var paused: Set<UInt64> = []
        for (leader, led) in Dictionary(grouping: survey.reassigning, by: \.leadership.leader) {
            let groups = led.map(\.groupID)
            paused.formUnion(
                groups.filter(ThrottlePlan(moving: groups, on: leader, in: survey.image).pauses)
            )
        }
        return paused
    }

    private static func obstacle(
        of partition: MetadataImage.Partition,
        in survey: ClusterSurvey
    ) -> Stall? {
        let adding = partition.assignment.adding
        if adding.contains(where: { survey.reports[$0] == nil }) { return .targetUnavailable }
        if adding.contains(where: { survey.usage.disks[$0]?.space() == 0 }) { return .noSpace }
        guard survey.hasMajority(partition, without: []) else { return .noMajority }
        let id = survey.image.topics.groups[partition.groupID].map {
            TopicPartition(topic: $0.topic, partition: $0.index)
        }
        return id.map(survey.awaitsAllReplicas) == true ? .awaitsAllReplicas : nil
    }

    var advancing: [Move] { all.filter { $0.stall == nil } }
    var stalled: [Move] { all.filter { $0.stall != nil } }

    /// The bytes that the advancing moves will take off each node.
    func leavingBytes(in survey: ClusterSurvey) -> [NodeID: Int64] {
        advancing.reduce(into: [:]) { bytes, move in
            let size = survey.usage.sizes[move.partition.groupID] ?? 0
            for node in move.partition.assignment.sources { bytes[node, default: 0] += size }
        }
    }

    /// A sentence on those of the moves that have the most notable stall; `nil` if none is stalled.
    static func describe(_ moves: [Move]) -> String? {
        guard let first = moves.compactMap(\.stall).min() else { return nil }
        let count = moves.count { $0.stall == first }
        return
            "\(counted(count, "move")) \(count == 1 ? "is" : "are") stalled: \(first.text); \(remedy)"
    }

    static let remedy =
        "`chronik cluster moves` lists the moves, and `chronik cluster reassign --cancel` ends them"
}

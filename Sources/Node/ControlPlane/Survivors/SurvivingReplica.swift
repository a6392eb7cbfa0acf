import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// The replica state that decides whether a partition has a majority, and whether it could continue
/// from one replica.
struct SurvivingReplica: Sendable, Equatable, BinaryCodable {
    enum State: UInt8, Sendable {
        /// It could not be started, or has failed.
        case offline
        /// It has received nothing, or is about to leave.
        case cannotLead
        case mayLackRecords
        case complete
    }

    static let maxPerRequest = 5_000
    static let anyone: NodeID = -1
    static let nobody: NodeID = -2
    /// The replica votes only for a candidate that all other voters vote for; from feature level 4
    /// on.
    static let longestLog: NodeID = -3

    var groupID: UInt64
    var state = State.offline
    var isDamaged = false
    /// The node that can get its vote, or ``anyone``, ``longestLog`` or ``nobody``.
    var votesFor = nobody
    var term: UInt64 = 0
    var end = LogPosition.zero
    var endOffset: Offset = 0
    var members = GroupMembers(voters: [])

    static let layout = Layout({ Self(groupID: $0) }, \.groupID)
        .then(
            \.state,
            as: UInt8.layout.map({ State(rawValue: $0) ?? .cannotLead }, encoding: \.rawValue)
        )
        .then(\.isDamaged)
        .then(\.votesFor)
        .then(\.term)
        .then(\.end.term.rawValue)
        .then(\.end.index.rawValue)
        .then(\.endOffset)
        .then(\.members.voters)
        .then(\.members.outgoing)

    /// Whether the nodes that `counts` accepts are a majority of each voter set that this replica
    /// knows.
    func hasMajority(_ counts: (NodeID) -> Bool) -> Bool {
        2 * members.voters.count(where: counts) > members.voters.count
            && (members.outgoing.isEmpty
                || 2 * members.outgoing.count(where: counts) > members.outgoing.count)
    }

    /// The command that makes it the survivor; `term` is the highest of any replica.
    static func election(
        of node: NodeID,
        in partition: MetadataImage.Partition,
        above term: UInt64,
        isUnclean: Bool
    ) -> SurvivorCommand {
        let known = max(
            LeaderEpoch(Int32(clamping: term)),
            partition.leadership.epoch,
            partition.assignment.election?.epoch ?? 0
        )
        return .elect(
            groupID: partition.groupID,
            node: node,
            epoch: LeaderEpoch(Int32(clamping: known.term.rawValue + ForcedLeadership.termMargin)),
            revision: partition.assignment.revision,
            isUnclean: isUnclean
        )
    }
}

extension SurvivingReplica {
    /// On the partition's loop.
    init(_ partition: Partition) {
        self.init(groupID: partition.groupID)
        guard !partition.hasFailed else { return }
        let (replica, info) = (partition.replica, partition.replica.info)
        isDamaged = !partition.log.damage.isEmpty
        state = ForcedLeadership.isLossless(on: replica) && !isDamaged ? .complete : .mayLackRecords
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .incompleteSurvivorPromoted { state = .complete }
        #endif
        if !ForcedLeadership.isPossible(on: replica) { state = .cannotLead }
        votesFor =
            replica.storage.abstention.map {
                $0.mayLackSyncedEntries ? $0.votesFor?.node ?? Self.nobody : Self.longestLog
            } ?? Self.anyone
        term = info.term.rawValue
        let last = replica.lastIndex
        guard let lastTerm = try? replica.storage.term(at: last) else {
            preconditionFailure("group \(groupID) has no term for its last index \(last)")
        }
        end = LogPosition(term: lastTerm, index: last)
        endOffset = partition.log.logEndOffset
        members = GroupMembers(info.membership)
        members.learners = []
    }

    /// This node's replicas of the groups; none of a group that it has yet to start.
    static func read(_ groups: [UInt64], on shards: [PartitionShard]) async -> [SurvivingReplica] {
        var all: [SurvivingReplica] = []
        for (index, shard) in shards.enumerated() {
            all += await read(
                groups.filter { Placement.loop(of: $0, of: shards.count) == index },
                in: shard
            )
        }
        return all
    }

    private static func read(
        _ groups: [UInt64],
        in shard: isolated PartitionShard
    ) -> [SurvivingReplica] {
        let offline = shard.localNode.leaders.groups.abandoned
        var all: [SurvivingReplica] = []
        for group in groups {
            if let partition = shard.partition(ofGroup: group) {
                all.append(SurvivingReplica(partition))
            } else if offline.contains(group) {
                all.append(SurvivingReplica(groupID: group))
            }
        }
        return all
    }
}

/// Reports this node's replicas to a ``ReplicaSurvey``.
package struct SurvivingReplicaService: NodeCallHandler {
    /// The request lists Raft groups.
    static let call = NodeCall(
        .survivingReplicas,
        request: Layout.list(UInt64.layout, count: .uint32.atMost(SurvivingReplica.maxPerRequest))
            .ignoringTrailingBytes,
        response: [SurvivingReplica].layout.ignoringTrailingBytes
    )

    let shards: [PartitionShard]

    package init(shards: [PartitionShard]) {
        self.shards = shards
    }

    package var routes: [any NodeCallRoute] {
        [Self.call.route { groups, _ in await SurvivingReplica.read(groups, on: shards) }]
    }
}

import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime

/// How much of its log a replica has on its disk.
package struct ReplicaFill: Sendable, Equatable, BinaryCodable {
    let logStart: Offset
    /// The first offset that a power cut would leave on its disk.
    package let localStart: Offset
    package let logEnd: Offset
    package let byteCount: Int64
    /// Whether it has ``MissingRecords``, or would have after a power cut.
    package let isFilling: Bool
    /// False if its node is giving up its leaderships: it is full, fenced, stopping or drained.
    let mayLead: Bool

    package static let layout = Layout(
        Self.init(logStart:localStart:logEnd:byteCount:isFilling:mayLead:),
        fields: Field(\.logStart),
        Field(\.localStart),
        Field(\.logEnd),
        Field(\.byteCount, as: Int64.layout.nonNegative),
        Field(\.isFilling, as: .nonZero),
        Field(\.mayLead, as: .nonZero)
    ).ignoringTrailingBytes

    /// A failed replica can serve no record.
    fileprivate static let failed = ReplicaFill(
        logStart: .zero,
        localStart: Offset(.max),
        logEnd: .zero,
        byteCount: 0,
        isFilling: false,
        mayLead: false
    )

    /// Whether this replica is whole and has records that a filling one lacks.
    ///
    /// A whole replica never yields to a filling one, so leadership settles.
    package func leadsBefore(_ other: ReplicaFill) -> Bool {
        other.isFilling && !isFilling && mayLead && localStart < other.localStart
    }
}

package struct ReplicaFillService: NodeCallHandler {
    /// The request is a Raft group.
    fileprivate static let call = NodeCall(
        .replicaFill,
        request: UInt64.layout.ignoringTrailingBytes,
        response: ReplicaFill.layout
    )

    private let shards: [PartitionShard]

    package init(shards: [PartitionShard]) { self.shards = shards }

    package var routes: [any NodeCallRoute] {
        [
            Self.call.route { group, _ in
                await shards[Placement.loop(of: group, of: shards.count)].fill(of: group)
            }
        ]
    }
}

extension Partition {
    /// The records that this replica should have on its disk and lacks; `nil` if it is whole.
    package var missingRecords: MissingRecords? {
        guard log.lacksPrefix, !isRemoved, !hasFailed else { return nil }
        // What the end of tiering deletes may be far larger than the disk.
        if let start = startAfterTiering, !log.staysWhole {
            return log.missingRecords(from: max(start, log.visibleStartOffset))
        }
        return log.missingRecords(now: events.shard.localNode.clusterClock.now)
    }

    /// Whether the bucket cannot stand in for missing records: it lacks them, or the cleaner waits.
    package var fillsUrgently: Bool { log.staysWhole || !log.remote.isTiered }

    /// False if no replica can be filling, because the partition has never uploaded.
    package var wasEverTiered: Bool { log.remote.raftIndex > 0 }

    /// Lets the other replicas campaign first; a damaged replica does so in any case.
    package func yieldElections(toWholeReplica yields: Bool) {
        replica.ticker.avoidsLeadership = yields && !replica.isAlone || !log.damage.isEmpty
    }
}

extension PartitionShard {
    /// The fill of this node's replica; `nil` if it has not started one.
    package func fill(of group: UInt64) -> ReplicaFill? {
        guard let partition = partition(ofGroup: group) else {
            return localNode.leaders.groups.abandoned.contains(group) ? .failed : nil
        }
        guard !partition.hasFailed else { return .failed }
        let broker = localNode.published.current.broker(nodeID)
        let log = partition.log
        return ReplicaFill(
            logStart: log.logStartOffset,
            localStart: log.durableStartOffset,
            logEnd: log.logEndOffset,
            byteCount: Int64(log.byteCount),
            isFilling: partition.missingRecords != nil
                || log.durableStartOffset > log.localStartOffset,
            mayLead: !status.isFull && broker?.isUsable == true && broker?.isDraining == false
        )
    }

    /// The fills of the replicas on these nodes; a node that does not respond has no entry.
    package func fills(of group: UInt64, on nodes: [NodeID]) async -> [NodeID: ReplicaFill] {
        var fills: [NodeID: ReplicaFill] = [:]
        for node in nodes where node != nodeID {
            guard let calls = localNode.calls(), calls.livePeers[node] != nil else { continue }
            fills[node] = try? await calls.send(
                ReplicaFillService.call,
                group,
                to: node,
                within: .seconds(1)
            )
        }
        if nodes.contains(nodeID) { fills[nodeID] = fill(of: group) }
        return fills
    }

    /// Whether every member of the partition's group has all records from `offset` on on its disk.
    ///
    /// False while one is still filling that range, or does not respond. A replica whose own log
    /// starts later, as after a full disk, could not use the bucket's copy either.
    package func allReplicasHold(_ partition: Partition, from offset: Offset) async -> Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .tieredReplicaEmptied { return true }
        #endif
        let nodes = partition.replica.info.membership.members.map(\.node)
        let fills = await fills(of: partition.groupID, on: nodes)
        return nodes.allSatisfy { node in
            fills[node].map { $0.localStart <= max(offset, $0.logStart) } ?? false
        }
    }

    /// Whether the node's replica is filling, and would hand leadership straight back to this one.
    package func isLessFilled(_ node: NodeID, of id: TopicPartition) async -> Bool {
        guard let partition = partition(id), partition.wasEverTiered else { return false }
        let fills = await fills(of: partition.groupID, on: [node, nodeID])
        guard let own = fills[nodeID], let other = fills[node] else { return false }
        return own.leadsBefore(other)
    }

    /// Begins to transfer the leadership of a filling replica to a whole one, if one keeps up.
    package func handOverToWholeReplica(_ partition: Partition) async {
        let (group, replica) = (partition.groupID, partition.replica)
        let followers = replica.status.followersThatKeepUp.map(\.id.node).sorted()
        let fills = await fills(of: group, on: followers + [nodeID])
        guard let own = fills[nodeID] else { return }
        let whole = followers.filter { fills[$0]?.leadsBefore(own) == true }
        for node in PlacementRules(localNode.published.current).preferredLeaders(
            among: whole,
            ofGroup: group
        ) {
            guard await !isMoreDamaged(node, of: partition.id),
                await !isMoreTrimmed(node, of: group)
            else { continue }
            guard partition.leaderEpoch != nil, replica.status.transferee == nil else { return }
            // If this fails, the caller tries again.
            try? replica.transferLeadership(to: ReplicaID(node: node))
            return
        }
    }
}

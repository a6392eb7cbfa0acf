import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// The transport of one loop's replicas, which diverts the appends of topics with
/// `replication.path=bucket` to followers in other racks.
///
/// All other messages overtake those.
package final class ShardTransport: RaftTransport, PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the loop of its shard.

    private let sender: WindowSender
    private let wire: any RaftTransport
    private let published: PublishedImage
    private let nodeID: NodeID
    private let hasStore: Bool
    private let longestDelay: Nanoseconds
    private var outbox: Outbox
    /// By group, the partitions whose path is the bucket.
    private var partitions: [UInt64: Partition] = [:]
    /// The routes to other nodes under one version of the metadata; `nil` within the rack.
    private var routes: (version: UInt64, byNode: [ReplicaID: Route?]) = (0, [:])

    init(
        _ sender: WindowSender,
        wire: any RaftTransport,
        published: PublishedImage,
        nodeID: NodeID,
        hasStore: Bool,
        settings: BucketReplicationSettings
    ) {
        self.sender = sender
        self.wire = wire
        self.published = published
        self.nodeID = nodeID
        self.hasStore = hasStore
        longestDelay = settings.window + 2 * settings.timeout
        outbox = Outbox(wire, maxFrameBytes: WindowSender.maxFrameBytes)
    }

    package func send(_ frame: PeerFrame, to peer: ReplicaID) {
        guard !partitions.isEmpty, case .messages(let messages) = frame, let route = route(to: peer)
        else { return wire.send(frame, to: peer) }
        partitions.first?.value.loop.preconditionInEventLoop()
        for item in messages {
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .heartbeatsHeld, case .heartbeat = item.message.body,
                sender.holds(item.group, for: peer)
            {
                continue
            }
            #endif
            guard case .append = item.message.body, let partition = partitions[item.group],
                let append = GroupAppend(item)
            else {
                outbox.post(item.message, of: item.group)
                continue
            }
            sender.send(
                append,
                by: self.route(of: partition, in: append.term) ?? route,
                through: &outbox
            )
        }
        outbox.flush()
    }

    /// The route of a partition whose appends must not wait now; otherwise `nil`.
    ///
    /// A follower that lacks entries gets an append after each heartbeat, so this takes effect soon.
    private func route(of partition: Partition, in term: Term) -> Route? {
        // A new leader, and the target of a transfer, have only an election timeout to catch up.
        guard partition.leaderEpoch != nil, partition.replica.takesProposals(in: term) else {
            return .direct
        }
        // Producers with acks=1 do not slow down, so the records at risk would pile up in memory.
        guard partition.replica.hasBacklog else { return nil }
        return .fallback(
            reason:
                "\(partition.id) gets more bytes than the store's round trip allows; add partitions"
        )
    }

    private func route(to peer: ReplicaID) -> Route? {
        let version = published.version
        if version != routes.version { routes = (version, [:]) }
        if let known = routes.byNode[peer] { return known }
        let (own, other) = published.read { ($0.broker(nodeID)?.rack, $0.broker(peer.node)?.rack) }
        let route: Route? =
            if own == nil || other == nil {
                .fallback(
                    reason: "node \(own == nil ? nodeID : peer.node) has no broker.rack; set it"
                )
            } else if own == other {
                nil
            } else {
                hasStore ? .bucket : .fallback(reason: BucketReplication.noStore)
            }
        routes.byNode[peer] = .some(route)
        return route
    }

    // MARK: Partitions

    package func started(_ partition: Partition, isReopened: Bool) {
        configurationChanged(of: partition)
    }

    package func configurationChanged(of partition: Partition) {
        partition.loop.preconditionInEventLoop()
        guard partition.configuration.replicationPath == .bucket else { return removed(partition) }
        partitions[partition.groupID] = partition
        partition.replica.transportDelay = longestDelay.rawValue
    }

    package func removed(_ partition: Partition) {
        partition.loop.preconditionInEventLoop()
        guard partitions[partition.groupID] === partition else { return }
        partitions[partition.groupID] = nil
        partition.replica.transportDelay = 0
        sender.release(partition.groupID, through: &outbox)
        outbox.flush()
    }

    package func stop() {
        for (_, partition) in partitions.sorted(by: { $0.key < $1.key }) { removed(partition) }
    }
}

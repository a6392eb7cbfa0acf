import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Ends a cluster's node whose metadata replica goes offline while clients are checked against it.
///
/// The node would keep deleted users and revoked ACLs in force, and may still lead partitions.
/// Refusing logins instead would stop clients, which do not retry them on another node.
package final class OfflineMetadataWatch: PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the shard's loop.

    /// How long the node stays up: other partitions may need its votes.
    package static let votingTime = Nanoseconds.seconds(3)

    private let nodeID: NodeID
    private let loop: EventLoop
    private let authorizer: Authorizer
    private let owner: any MembershipObserver
    private var state = State.watching

    private enum State { case watching, ending, stopped }

    private init(_ metadata: MetadataService, _ owner: any MembershipObserver) {
        (nodeID, loop, authorizer) = (metadata.nodeID, metadata.loop, metadata.authorizer)
        self.owner = owner
    }

    package static func attach(
        to shard: isolated PartitionShard,
        of metadata: MetadataService,
        owner: any MembershipObserver
    ) {
        shard.features.add(OfflineMetadataWatch(metadata, owner))
    }

    /// A replica that fails also reports that it does not lead.
    package func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?) {
        loop.preconditionInEventLoop()
        guard state == .watching, partition.groupID == MetadataPartition.groupID,
            let fault = partition.fault, checksClients
        else { return }
        state = .ending
        let error = NodeError(offlineMetadataOf: nodeID, fault)
        _ = loop.schedule(in: Self.votingTime) { [weak self] in
            if let self, state == .ending { owner.nodeWasRefused(error) }
        }
    }

    package func stop() {
        loop.preconditionInEventLoop()
        state = .stopped
    }

    private var checksClients: Bool {
        authorizer.enforcesAcls || authorizer.published.read { $0.security.hasCredentials }
    }
}

extension NodeError {
    package init(offlineMetadataOf node: NodeID, _ fault: any Error) {
        if fault is UnreadableMetadata || fault is WrittenByLaterVersion {
            self = .unreadableMetadata("\(fault)")
        } else if case .logConflict = fault as? RaftError {
            self = .forkedMetadata(node)
        } else {
            self = .offlineMetadata(node, fault)
        }
    }
}

import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// Manages the voters of the metadata group.
///
/// A new cluster begins with all configured nodes. After that the leader applies these rules:
///
/// | a node | |
/// |---|---|
/// | whose data directory an operator gave up, or that is leaving | is removed |
/// | that is registered, but not a member | becomes a learner, and a voter once it has caught up |
///
/// A configuration that lacks a node does not remove that voter, since it may be outdated.
struct MetadataVoters: Sendable {
    /// How many entries a learner may lack.
    private static let promotionLag = 100

    /// The nodes that this one is configured with.
    let configured: [NodeID]

    /// Unregisters the nodes that are leaving, once their votes are gone for good.
    func finishRemovals(in metadata: isolated MetadataService) async {
        guard metadata.pipeline.isLeading, let replica = metadata.partition?.replica,
            replica.isReadyLeader,
            metadata.pipeline.decided.brokers.contains(where: { $0.status == .leaving }),
            replica.settleMembership()
        else { return }
        let members = GroupMembers(replica.info.membership)
        await metadata.commitIfLeading { BrokerManager.finishRemovals(members: members, in: &$0) }
    }

    /// A leader does not remove itself as a voter.
    private func handOverLeadership(_ replica: PartitionReplica, _ image: MetadataImage) {
        let status = replica.status
        let successor = status.peers.filter { peer in
            status.membership.isVoter(peer.id) && peer.id != status.id
                && image.broker(peer.id.node).map { $0.isUsable && $0.mayVote } == true
        }.max { $0.match < $1.match }
        guard let successor, status.transferee == nil else { return }
        // Any obstacle is temporary; a later check retries.
        try? replica.transferLeadership(to: successor.id)
    }

    /// Takes the next step towards the wanted voters, if this one leads the metadata.
    func reconcile(in metadata: isolated MetadataService) {
        guard metadata.pipeline.isLeading, let replica = metadata.partition?.replica,
            replica.isReadyLeader
        else {
            return
        }
        let members = GroupMembers(replica.info.membership)
        let image = metadata.pipeline.committed
        let lost = image.brokers.filter { !$0.mayVote && members.contains($0.id) }.map(\.id)
        if lost.contains(metadata.nodeID) { return handOverLeadership(replica, image) }
        let wanted = image.featureLevel >= .level2 ? image.brokers.map(\.id) : configured
        let missing = wanted.filter { !members.contains($0) && image.broker($0)?.mayVote == true }
        guard !lost.isEmpty || !missing.isEmpty || !members.learners.isEmpty else { return }
        let status = replica.status
        let step = MembershipStep.next(
            for: ReplicaAssignment(
                replicas: members.voters + members.learners + missing,
                renewing: lost
            ),
            members: members,
            caughtUp: status.promotableLearners(maxLag: Self.promotionLag).map(\.node),
            leader: metadata.nodeID
        )
        let (learners, voters, leaving): ([NodeID], [NodeID], [NodeID])
        switch step {
        case .change(let added, let promoted, let removed):
            (learners, voters, leaving) = (added, promoted, removed)
        case .awaitCatchUp(let behind):
            // Nobody leaves here, so no learner has to wait for another.
            (learners, voters, leaving) = ([], members.learners.filter { !behind.contains($0) }, [])
        case .transferLeadership, .report, nil: return
        }
        precondition(
            leaving.allSatisfy(lost.contains),
            "nodes \(leaving) would lose their vote on the metadata, but only \(lost) are given up"
        )
        guard !learners.isEmpty || !voters.isEmpty || !leaving.isEmpty else { return }
        do {
            try replica.proposeChange(
                ConfigurationChange(addLearners: learners, addVoters: voters, remove: leaving)
            )
            metadata.log.info(
                "the nodes that vote on the metadata change",
                ["learn": "\(learners)", "vote": "\(voters)", "leave": "\(leaving)"]
            )
        } catch {
            // An obstacle, such as a change in progress, is temporary; a later check retries.
        }
    }
}

extension MetadataImage.Broker {
    fileprivate var mayVote: Bool { !mayBeReplaced && status != .leaving }
}

import KafkaProtocol

/// Derives the cluster's policy from the settings that its nodes declare.
enum PolicyManager {
    /// Records a node's settings and, in the same batch, the policy that results from them.
    static func declare(
        _ policy: NodePolicy,
        of node: NodeID,
        epoch: BrokerEpoch,
        members: Int,
        in draft: inout MetadataDraft
    ) throws(MetadataError) {
        try draft.image.require(.level3, for: "the cluster's policy")
        guard draft.image.broker(node)?.epoch == epoch else {
            throw .init(.staleBrokerEpoch, "node \(node) has registered again since")
        }
        draft.add([.policy(.node(node, policy))])
        let due = ClusterPolicy.due(members: members, in: draft.image)
        if due != draft.image.policies.cluster { draft.add([.policy(.cluster(due))]) }
    }

    /// A restore adds the saved protections to those that the new nodes have agreed on.
    static func restored(
        _ saved: ClusterPolicy,
        in image: MetadataImage
    ) throws(MetadataError) -> ClusterPolicy {
        try image.require(.level3, for: "the cluster's policy")
        var policy = image.policies.cluster
        if !policy.has(.acls) { policy.exemptions = saved.exemptions }
        policy.protections.formUnion(saved.protections)
        policy.retention.merge(saved.retention) { agreed, _ in agreed }
        return policy
    }
}

extension MetadataError {
    package static let topicDeletionDisabled = Self(
        .topicDeletionDisabled,
        "deleting topics is disabled; set delete.topic.enable=true on every node"
    )
}

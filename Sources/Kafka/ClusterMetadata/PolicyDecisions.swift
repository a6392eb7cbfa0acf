import KafkaProtocol

/// Changes of the cluster's policy.
extension MetadataController {
    /// Records a node's settings and, in the same batch, the policy that they make due.
    mutating func declare(
        _ policy: NodePolicy,
        of node: Int32,
        epoch: Int64,
        members: Int
    ) throws(MetadataError) -> Decision<Void> {
        try requirePolicies()
        guard decided.broker(node)?.epoch == epoch else {
            throw .init(.staleBrokerEpoch, "node \(node) has registered again since")
        }
        var records = decide([.policy(.node(node, policy))], ()).records
        let due = decided.duePolicy(members: members)
        if due != decided.policies.cluster {
            records += decide([.policy(.cluster(due))], ()).records
        }
        return Decision(records: records, result: ())
    }

    /// A restore adds the saved protections to those that the new nodes have agreed on.
    func policy(restoring saved: ClusterPolicy) throws(MetadataError) -> ClusterPolicy {
        try requirePolicies()
        var policy = decided.policies.cluster
        if !policy.has(.acls) { policy.exemptions = saved.exemptions }
        policy.protections.formUnion(saved.protections)
        policy.retention.merge(saved.retention) { agreed, _ in agreed }
        return policy
    }

    private func requirePolicies() throws(MetadataError) {
        let level = decided.featureLevel
        guard level < .level3 else { return }
        throw .init(.invalidRequest, "the cluster's policy", needs: .level3, at: level)
    }
}

extension MetadataError {
    package static let topicDeletionDisabled = Self(
        .topicDeletionDisabled,
        "deleting topics is disabled; set delete.topic.enable=true on every node"
    )
}

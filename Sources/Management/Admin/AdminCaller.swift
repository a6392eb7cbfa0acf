import Security

/// The sender of a request, and what the ACLs let it do and see.
struct AdminCaller: Sendable {
    private static let kindsNamingGroups = ["dead_letter", "share_", "queue_", "link_"]

    let identity: ClientIdentity
    /// `nil` for the token's holder, to whom no ACL applies.
    let acls: (any AdminAccess)?

    init(identity: ClientIdentity, acls: (any AdminAccess)?) {
        self.identity = identity
        self.acls = acls
    }

    init(_ caller: PortCaller, _ access: (any AdminAccess)?) {
        self.init(identity: caller.identity, acls: caller.login == .adminToken ? nil : access)
    }

    func may(_ operation: AclOperation) -> Bool {
        acls?.allows(identity, operation, on: .cluster, ResourceType.clusterName) ?? true
    }

    func mayDescribe(topic: String) -> Bool {
        acls?.allows(identity, .describe, on: .topic, topic) ?? true
    }

    /// The metrics without the samples of topics and groups that the caller may not describe.
    func visible(metrics text: String) -> String {
        guard let acls, !acls.isUnrestricted(identity) else { return text }
        let seesEveryTopic = acls.mayDescribeEveryTopic(identity)
        return SampleFilter.filter(text) { label, value in
            switch label {
            // An empty label counts as absent.
            case .topic: value.isEmpty || seesEveryTopic || mayDescribe(topic: value)
            case .group: acls.mayDescribeGroup(identity, labelled: value)
            }
        }
    }

    /// The issues whose details the caller may read.
    ///
    /// A node's conditions and the errors of an object store may name any partition, and the
    /// conditions of share groups and links may also name any group.
    func visible(_ issues: [ClusterHealth.Issue]) -> [ClusterHealth.Issue] {
        lazy var seesEveryTopic = acls?.mayDescribeEveryTopic(identity) ?? true
        lazy var seesEveryGroup = acls?.mayDescribeEveryGroup(identity) ?? true
        return issues.filter { issue in
            switch issue {
            case .leaderless(let topic, _), .underReplicated(let topic, _, _),
                .offline(_, let topic, _), .twoReplicas(let topic), .awaitsReplicas(let topic, _),
                .cachedWriteLoss(let topic, _, _), .oneReplica(let topic, _),
                .keptTopic(let topic, _), .endedEarly(let topic, _, _):
                mayDescribe(topic: topic)
            case .damaged(_, let records): mayDescribe(topic: records.topic)
            case .condition(_, let kind, _, _)
            where Self.kindsNamingGroups.contains(where: kind.hasPrefix):
                seesEveryTopic && seesEveryGroup
            case .objectStore, .condition: seesEveryTopic
            case .nodeDown, .diskFull, .logFailed, .logFull, .hasOffline, .other: true
            }
        }
    }
}

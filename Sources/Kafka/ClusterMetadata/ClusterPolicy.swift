import KafkaProtocol
import Security

/// A protection that the cluster keeps for all its nodes; the numbers are stored.
package enum Protection: UInt8, CaseIterable, Sendable {
    case acls = 1
    /// A client that has not authenticated may do nothing.
    case login = 2
    case noTopicDeletion = 3
    /// The node reads the groups of tokens. Only nodes have it, and from ``FeatureLevel/level6`` on.
    case groups = 4
}

/// The principals and resources that need no ACL.
package struct AclExemptions: Equatable, Sendable {
    package var superUsers: Set<Principal> = []
    /// Opens a resource to everyone while no ACL matches it.
    package var allowsEveryone = false

    package init() {}
}

/// The protections that are in force on every node, whatever its own settings say.
package struct ClusterPolicy: Equatable, Sendable {
    package var protections: Set<Protection> = []
    /// Empty without ``Protection/acls``.
    package var exemptions = AclExemptions()
    /// Only the values that are set.
    package var retention: [RetentionDefault: String] = [:]

    package init() {}

    package func has(_ protection: Protection) -> Bool { protections.contains(protection) }

    package var restrictsClients: Bool { has(.acls) || has(.login) }

    /// `members` also counts the nodes of a new cluster that have yet to register.
    package static func due(members: Int, in image: MetadataImage) -> ClusterPolicy {
        image.policies.due(among: max(1, members, image.brokers.count))
    }
}

/// What the settings of one node say about the cluster's policy.
package struct NodePolicy: Equatable, Sendable {
    package var wanted = ClusterPolicy()
    /// Protections that are turned off explicitly; an absent setting may just have been forgotten.
    package var waived: Set<Protection> = []

    package init() {}

    package func omits(_ protection: Protection) -> Bool {
        !wanted.has(protection) && !waived.contains(protection)
    }
}

/// The cluster's policy, and the nodes' policies from which it is derived.
package struct PolicyState: Equatable, Sendable {
    package private(set) var cluster = ClusterPolicy()
    private var nodes: [NodeID: NodePolicy] = [:]

    /// A node without any policy setting has the empty policy.
    package subscript(node id: NodeID) -> NodePolicy { nodes[id] ?? NodePolicy() }

    /// Whether the cluster or any of its nodes makes this principal a super user.
    package func hasSuperUser(_ principal: Principal) -> Bool {
        ([cluster] + nodes.values.map(\.wanted)).contains {
            $0.exemptions.superUsers.contains(principal)
        }
    }

    /// The records for a snapshot.
    var records: [PolicyRecord] {
        nodes.keys.sorted().map { .node($0, self[node: $0]) }
            + (cluster == ClusterPolicy() ? [] : [.cluster(cluster)])
    }

    mutating func replay(_ record: PolicyRecord) {
        switch record {
        case .cluster(let policy): cluster = policy
        case .node(let id, let policy): nodes[id] = policy == NodePolicy() ? nil : policy
        }
    }

    /// The policy that results from the nodes' settings.
    ///
    /// A majority turns a protection on and changes the exemptions, so one node can neither open
    /// the cluster nor lock its clients out. Only all nodes together turn a protection off. A
    /// retention default stays until a majority sets another.
    fileprivate func due(among nodeCount: Int) -> ClusterPolicy {
        func majority(_ holds: (ClusterPolicy) -> Bool) -> Bool {
            nodes.values.count { holds($0.wanted) } > nodeCount / 2
        }
        func settle(_ holds: (AclExemptions) -> Bool) -> Bool {
            let current = holds(cluster.exemptions)
            return majority { $0.has(.acls) && holds($0.exemptions) != current } != current
        }
        var due = ClusterPolicy()
        for protection in Protection.allCases where protection != .groups {
            let waivers = nodes.values.count { $0.waived.contains(protection) }
            let isOn =
                cluster.has(protection) ? waivers < nodeCount : majority { $0.has(protection) }
            if isOn { due.protections.insert(protection) }
        }
        for key in RetentionDefault.allCases {
            let values = nodes.values.compactMap { $0.wanted.retention[key] }
            due.retention[key] =
                key.agreed(among: values, nodeCount: nodeCount) ?? cluster.retention[key]
        }
        guard due.has(.acls) else { return due }
        due.exemptions.allowsEveryone = settle(\.allowsEveryone)
        due.exemptions.superUsers = cluster.exemptions.superUsers
            .union(nodes.values.flatMap(\.wanted.exemptions.superUsers))
            .filter { user in settle { $0.superUsers.contains(user) } }
        return due
    }
}

import ClusterMetadata
import NodeCore
import ServerDefaults

/// Reports the differences between a node's settings and the cluster's protection policy.
struct ProtectionReport {
    let own: NodePolicy
    let settings: ProtectionOptions
    /// The cluster's policy when the node started.
    let atStart: ClusterPolicy

    /// A change that is rolled out gives only warnings, since each restart waits for health.
    func conditions(in image: MetadataImage) -> [NodeCondition] {
        let unprotected =
            settings.unmet + unenforcedAcls(in: image) + unmatchedGroups(in: image)
            + missingReplicas(in: image)
        return Protection.allCases.compactMap { difference(in: $0, image) }
            + otherExemptions(than: image.policies.cluster)
            + RetentionDefault.allCases.filter { !$0.isLocal }.compactMap {
                difference(in: $0, image)
            }
            + unprotected.map {
                NodeCondition(severity: .warning, kind: "unprotected", message: $0)
            }
    }

    private static func unequal(
        _ message: String,
        _ severity: NodeCondition.Severity = .warning
    ) -> NodeCondition {
        NodeCondition(severity: severity, kind: "unequal_settings", message: message)
    }

    private func difference(in protection: Protection, _ image: MetadataImage) -> NodeCondition? {
        guard !own.wanted.has(protection) else { return nil }
        let (rule, on, off) = protection.wording
        let isInForce = image.policies.cluster.has(protection)
        if isInForce, protection != .login || own.omits(.login) {
            return Self.unequal(
                "the cluster \(rule), and so does this node, against its own settings; give it \(on),"
                    + " or give every node \(off)",
                own.omits(protection) && atStart.has(protection) ? .error : .warning
            )
        }
        let other = image.brokers.first { image.policies[node: $0.id].wanted.has(protection) }
        return other.map {
            Self.unequal("node \($0.id) \(rule), and this node does not; give every node \(on)")
        }
    }

    private func difference(in key: RetentionDefault, _ image: MetadataImage) -> NodeCondition? {
        let (name, value) = (key.brokerKey, own.wanted.retention[key])
        let remedy = "give every node the same value"
        if let agreed = image.policies.cluster.retention[key] {
            guard agreed != value else { return nil }
            let found = value.map { "has \($0)" } ?? "does not set it"
            return Self.unequal(
                "the cluster has \(name)=\(agreed), and this node \(found); \(remedy)"
            )
        }
        guard value == nil else { return nil }
        let other = image.brokers.first { image.policies[node: $0.id].wanted.retention[key] != nil }
        return other.map {
            Self.unequal("node \($0.id) sets \(name), and this node does not; \(remedy)")
        }
    }

    private func otherExemptions(than cluster: ClusterPolicy) -> [NodeCondition] {
        guard cluster.has(.acls), own.wanted.has(.acls), cluster.exemptions != own.wanted.exemptions
        else { return [] }
        let key =
            cluster.exemptions.superUsers == own.wanted.exemptions.superUsers
            ? "allow.everyone.if.no.acl.found" : "super.users"
        return [
            Self.unequal(
                "this node's \(key) differs from the cluster's, so the node applies the stricter of the two;"
                    + " give every node the same value"
            )
        ]
    }

    private func unenforcedAcls(in image: MetadataImage) -> [String] {
        guard !image.acls.isEmpty, own.omits(.acls), !image.policies.cluster.has(.acls) else {
            return []
        }
        return [
            "the cluster has ACLs, and this node does not enforce them; set authorization.enable to"
                + " true, or to false if that is intended"
        ]
    }

    private func unmatchedGroups(in image: MetadataImage) -> [String] {
        let count = image.acls.countForGroups
        guard count.all > 0 else { return [] }
        guard own.wanted.has(.groups) else {
            return [
                "\(count.all) ACLs name a Group, \(count.denials) of them to deny, and match nobody on"
                    + " this node; set sasl.oauthbearer.groups.claim.name, or revoke them"
            ]
        }
        guard image.featureLevel < .level6 else { return [] }
        return [
            "below feature level 6, other nodes may ignore the ACLs of groups; finish the upgrade"
        ]
    }

    /// A topic that was created before three nodes had registered lacks some even by default.
    private func missingReplicas(in image: MetadataImage) -> [String] {
        InternalTopic.allCases.compactMap { topic in
            let wanted = settings.replicas(of: topic, in: image)
            guard let fewest = image.topic(topic.rawValue)?.partitions.map(\.replicas.count).min(),
                fewest < wanted
            else { return nil }
            return
                "\(topic.rawValue) has a replication factor of \(fewest), and the settings ask for"
                + " \(wanted); reassign its partitions to more nodes"
        }
    }
}

extension Protection {
    /// The rule that a node with this protection enforces, and the settings that turn it on and
    /// off.
    fileprivate var wording: (rule: String, on: String, off: String) {
        switch self {
        case .acls: ("enforces ACLs", "authorization.enable=true", "authorization.enable=false")
        case .login:
            (
                "refuses anonymous clients", "listeners that all authenticate",
                "allow.anonymous.clients=true"
            )
        case .noTopicDeletion:
            ("refuses to delete topics", "delete.topic.enable=false", "delete.topic.enable=true")
        case .groups:
            ("reads the groups of tokens", "sasl.oauthbearer.groups.claim.name", "no such claim")
        }
    }
}

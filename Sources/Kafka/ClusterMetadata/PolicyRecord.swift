import Bytes
import KafkaProtocol
import Security

/// One change of a ``PolicyState``; it needs ``FeatureLevel/level3``.
package enum PolicyRecord: Equatable, Sendable, BinaryCodable {
    case cluster(ClusterPolicy)
    case node(NodeID, NodePolicy)

    package static let layout = Layout<Self>(cases: [
        Case(1, Self.cluster) { if case .cluster(let policy) = $0 { policy } else { nil } },
        Case(2, Self.node) { if case .node(let id, let policy) = $0 { (id, policy) } else { nil } },
    ])
}

extension ClusterPolicy: BinaryCodable {
    package static let layout = Layout.constant(Self())
        .then(\.protections, as: .set(sortedBy: \.rawValue))
        .then(\.exemptions.superUsers, as: .set(sortedBy: \.description))
        .then(\.exemptions.allowsEveryone)
        .then(\.retention)
}

extension NodePolicy: BinaryCodable {
    /// Without the values that the nodes of a lower feature level could not read.
    package func limited(to level: FeatureLevel) -> NodePolicy {
        var policy = self
        policy.wanted.retention = wanted.retention.filter { $0.key.level <= level }
        if level < .level6 { policy.wanted.protections.remove(.groups) }
        return policy
    }

    package static let layout = Layout.constant(Self())
        .then(\.wanted)
        .then(\.waived, as: .set(sortedBy: \.rawValue))
}

extension Protection: BinaryCodable {}

extension RetentionDefault: BinaryCodable, Comparable {
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
}

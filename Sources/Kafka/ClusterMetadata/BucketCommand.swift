import Bytes

/// A claim to the object store's prefix, or a step of a restore from it.
///
/// Any node may send a command any number of times; only the first takes effect. All commands need
/// ``FeatureLevel/level2``.
package enum BucketCommand: Sendable, Equatable, BinaryCodable {
    /// Once the cluster has a claim, this command can only mark that claim as written.
    case claim(BucketClaim)
    case beginRestore(BucketClaim, ClusterRestore)
    /// Records of configurations, security, policies, links and tables; others are refused.
    case restoreConfigs([MetadataRecord])
    /// The topics keep their saved configurations, but their replicas are placed again.
    case restoreTopics([MetadataCommand.TopicCreation])
    case advanceRestore(to: ClusterRestore.Stage)
    /// Takes effect only if the first value is still current; needs ``FeatureLevel/level3``.
    case replaceGenerations(BucketGenerations, with: BucketGenerations)

    package static let layout = Layout<Self>(cases: [
        Case(1, Self.claim) { if case .claim(let claim) = $0 { claim } else { nil } },
        Case(2, Self.beginRestore) {
            if case .beginRestore(let claim, let restore) = $0 { (claim, restore) } else { nil }
        },
        Case(3, Self.restoreConfigs, as: .list(MetadataRecord.layout.sized)) {
            if case .restoreConfigs(let records) = $0 { records } else { nil }
        },
        Case(4, Self.restoreTopics) {
            if case .restoreTopics(let topics) = $0 { topics } else { nil }
        },
        Case(5, Self.advanceRestore) {
            if case .advanceRestore(let stage) = $0 { stage } else { nil }
        },
        Case(6, Self.replaceGenerations) {
            if case .replaceGenerations(let old, let new) = $0 { (old, new) } else { nil }
        },
    ])
}

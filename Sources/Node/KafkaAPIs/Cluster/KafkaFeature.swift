import ClusterMetadata

/// Kafka's own features, by which its clients and tools choose a protocol.
///
/// They are not stored: each follows from the cluster's ``FeatureLevel``.
enum KafkaFeature: String, CaseIterable {
    case group = "group.version"
    case metadata = "metadata.version"
    case share = "share.version"
    case streams = "streams.version"
    case transaction = "transaction.version"

    /// Each version with the feature level that brings it, in ascending order.
    var versions: [(version: Int16, level: FeatureLevel)] {
        switch self {
        case .group: [(1, .level2)]
        // The releases that have the level's kinds of groups and transactions: 3.9-IV0, 4.0-IV3 and
        // 4.2-IV1. A console treats a number that is newer than itself as no version at all.
        case .metadata: [(21, .initial), (25, .level2), (29, .level3)]
        // Dead letters work from level 3 on, but release 0.3.0 reports 1 there.
        case .share: [(1, .level3), (2, .level4)]
        case .streams: [(1, .level3)]
        case .transaction: [(2, .level2)]
        }
    }

    /// 0 where the feature is off.
    func version(at level: FeatureLevel) -> Int16 {
        versions.last { $0.level <= level }?.version ?? 0
    }
}

import KafkaProtocol
import KafkaWire
import Platform

/// The keys whose values decide what is deleted; an ``ActTrial`` says whether a change does delete.
package enum DeletingKeys {
    static let retention = ["cleanup.policy", "retention.bytes", "retention.ms"]
    /// A topic's own values of both end its tiering.
    static let tieringSwitches = ["remote.log.delete.on.disable", "remote.storage.enable"]
    static let localRetention = ["local.retention.bytes", "local.retention.ms"]
    static let tiering = tieringSwitches + localRetention + ["remote.log.copy.disable"]
    private static let compactionLags = ["max.compaction.lag.ms", "min.compaction.lag.ms"]
    static let ofTopics = retention + tiering + compactionLags + ["delete.retention.ms"]

    private static let all = names(of: ofTopics).union([
        UndoState.retentionKey.name, "share.retention.extension.ms",
    ])

    private static func names(of keys: [String]) -> Set<String> {
        Set(keys + keys.compactMap { TopicConfigurationKey.known($0).brokerKey })
    }

    /// Whether the key of a topic, a broker or a group is one of them.
    package static func contains(_ name: String) -> Bool { all.contains(name) }

    /// Whether an operator must confirm a change of the key, also if no plan can be had.
    ///
    /// The lags decide only when compaction runs, and scripts set them without a confirmation.
    /// Keys that no trial examines, such as Kafka's own, are recognized by their names.
    package static func needsConfirmation(_ name: String) -> Bool {
        contains(name) && !names(of: compactionLags).contains(name)
            || name.split(separator: ".").contains {
                ["retention", "cleanup", "remote"].contains($0)
            }
    }
}

/// A change of a topic's configuration that deletes records.
package struct Reduction: Sendable {
    /// A leader of an earlier release deletes the remote log at once.
    private static let needsLevel6 = "the end of tiering can be undone only from feature level 6 on"

    let old: MetadataImage.Topic
    package let new: MetadataImage.Topic
    /// The limits of `retention.*` that become lower; the others are -1.
    package let retention: RetentionLimits
    /// What stays of the remote log, if tiering ends or its end now keeps less.
    package let tieringEnd: RetentionLimits?
    package let beginsCompaction: Bool
    /// A compacted topic loses tombstones or superseded records earlier; no act keeps those.
    package let hastensCompaction: Bool
    /// Set if only this node's own retention falls, which no act keeps.
    private var trimmingNode: NodeID?

    /// Those that lose records.
    package var partitions: [MetadataImage.Partition] {
        guard let trimmingNode else { return Array(new.partitions) }
        return new.partitions.filter { $0.replicas == [trimmingNode] }
    }

    package var lowersRetention: Bool { retention != .unlimited }

    /// Whether the topic's log start may move.
    package var movesStart: Bool { lowersRetention || tieringEnd != nil }

    private init?(of id: KafkaUUID, from before: MetadataImage, to after: MetadataImage) {
        guard let old = before.storedTopic(id), let new = after.storedTopic(id) else { return nil }
        let (was, now) = (
            TopicConfigurationResolver(before).clusterConfiguration(of: old),
            TopicConfigurationResolver(after).clusterConfiguration(of: new)
        )
        (self.old, self.new) = (old, new)
        retention = now.retention.lowered(from: was.retention)
        tieringEnd = TieringEndRules(after).tieringEnd(of: new).flatMap { limits in
            guard let earlier = TieringEndRules(before).tieringEnd(of: old) else { return limits }
            return limits.lowered(from: earlier) == .unlimited ? nil : limits
        }
        beginsCompaction = was.compaction == nil && now.compaction != nil
        hastensCompaction =
            was.compaction.flatMap { now.compaction?.removesSooner(than: $0) } == true
        guard movesStart || beginsCompaction || hastensCompaction else { return nil }
    }

    /// A node's own retention deletes from the untiered partitions that have no other replica.
    init?(
        of topic: MetadataImage.Topic,
        on node: NodeID,
        from before: MetadataImage,
        to after: MetadataImage
    ) {
        guard !topic.isInternal, topic.partitions.contains(where: { $0.replicas == [node] }),
            let own = TopicConfigurationResolver(after).ownRetention(of: topic, on: node)
        else { return nil }
        let common = TopicConfigurationResolver(after).clusterConfiguration(of: topic).retention
        retention = own.lowered(
            from: TopicConfigurationResolver(before).ownRetention(of: topic, on: node) ?? common
        )
        .lowered(from: common)
        (old, new, trimmingNode) = (topic, topic, node)
        (tieringEnd, beginsCompaction, hastensCompaction) = (nil, false, false)
        guard lowersRetention else { return nil }
    }

    /// The reductions that the records of one decision make, in topics or through defaults.
    static func all(
        by records: [MetadataRecord],
        from before: MetadataImage,
        to after: MetadataImage
    ) -> [Reduction] {
        var ids: [KafkaUUID] = []
        var concernsAll = false
        for record in records {
            switch record {
            case .topicConfig(let id, let key, _) where DeletingKeys.ofTopics.contains(key):
                if !ids.contains(id), before.topic(id) != nil { ids.append(id) }
            case .brokerConfig, .entityConfig(.broker, _, _), .policy, .removeBroker:
                concernsAll = true
            default: break
            }
        }
        func defaults(in image: MetadataImage) -> [String] {
            let lookup = TopicConfigurationResolver(image).clusterLookup([:])
            return DeletingKeys.ofTopics.map { lookup.value(of: .known($0)) }
        }
        if concernsAll, defaults(in: before) != defaults(in: after) {
            ids = before.storedTopics.filter { !$0.isInternal }.map(\.id)
        }
        return ids.compactMap { Reduction(of: $0, from: before, to: after) }
    }

    /// Why no act keeps what the change deletes; `nil` if one does.
    func reasonToKeepNothing(in image: MetadataImage) -> String? {
        let general = UndoPolicy(image).reasonToKeepNothing(of: new)
        guard tieringEnd != nil, UndoPolicy(image).retention > 0 else { return general }
        // The records that earlier acts keep lie lowest, so only another act can spare them. That
        // holds for a topic that has opted out since, too.
        if image.undo.acts(of: new.id).contains(where: { $0.movesStart && !$0.isPurging }) {
            return nil
        }
        return general ?? (image.featureLevel < .level6 ? Self.needsLevel6 : nil)
    }

    /// Why an undo would not bring back all that the change deletes, even if it makes an act.
    func reasonForIncompleteUndo(at level: FeatureLevel) -> String? {
        if let trimmingNode {
            return "node \(trimmingNode) has the only replica, and a node's own retention is final"
        }
        if tieringEnd != nil, level < .level6 { return Self.needsLevel6 }
        return hastensCompaction ? "what compaction removes does not return" : nil
    }
}

extension EffectiveTopicConfiguration {
    fileprivate var retention: RetentionLimits {
        RetentionLimits(bytes: retentionBytes, milliseconds: retentionMilliseconds)
    }
}

extension TopicCompaction {
    fileprivate func removesSooner(than other: Self) -> Bool {
        deleteRetentionMilliseconds < other.deleteRetentionMilliseconds
            || minLagMilliseconds < other.minLagMilliseconds
            || maxLagMilliseconds < other.maxLagMilliseconds
    }
}

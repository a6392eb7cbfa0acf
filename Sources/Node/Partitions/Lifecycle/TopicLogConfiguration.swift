import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform
import ServerDefaults

extension EffectiveTopicConfiguration {
    /// False for a mirror, whose log start follows the source's, since their segments and sizes
    /// differ.
    package var hasOwnRetention: Bool { !mirror.isUnpromoted }
}

extension LogConfiguration {
    /// Internal topics have no retention, whatever their configuration, because the broker reads
    /// them from the start.
    init(
        _ topic: EffectiveTopicConfiguration,
        of id: TopicPartition,
        in localNode: LocalNode,
        expiry: ExpirySettings,
        remoteStorage: (any RemoteStorage)?
    ) {
        let isKeptWhole = InternalTopic(rawValue: id.topic) != nil
        // While a shortened retention can be undone, it only hides records.
        func limit<Limit: RetentionLimits.Bound>(_ own: Limit, kept: Limit?) -> Limit {
            let kept = kept ?? own
            return isKeptWhole || !topic.hasOwnRetention || min(own, kept) < 0 ? -1 : max(own, kept)
        }
        self.init(
            segmentBytes: topic.segmentBytes,
            segmentMilliseconds: topic.segmentMilliseconds,
            indexIntervalBytes: topic.indexIntervalBytes,
            indexBytes: topic.indexBytes,
            retentionBytes: limit(topic.retentionBytes, kept: topic.undo.retention?.bytes),
            retentionMilliseconds: limit(
                topic.retentionMilliseconds,
                kept: topic.undo.retention?.milliseconds
            ),
            producerMilliseconds: localNode.dynamicValue(of: .producerExpiration).map {
                Milliseconds($0)
            } ?? expiry.producerMilliseconds
        )
        guard !isKeptWhole else { return }
        isCompacted = topic.compaction != nil
        latestAct = topic.undo.acts.last ?? 0
        if topic.tiering.mode == .uploading { remoteStorage?.configure(&self, for: topic.tiering) }
    }
}

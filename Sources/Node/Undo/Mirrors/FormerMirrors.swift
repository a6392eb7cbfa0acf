import ClusterMetadata
import KafkaProtocol
import KafkaWire
import Mirroring
import Partitions
import Platform

/// Promotes the partitions of a mirror whose deletion was undone; confined to one loop.
///
/// The deletion has taken the topic from its link, but its logs still refuse other writers.
package final class FormerMirrors: PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private static let retryInterval = Nanoseconds.milliseconds(500)

    private let loop: EventLoop
    private weak var metadata: (any MetadataStore & AnyObject)?
    private var promoting: Set<ObjectIdentifier> = []

    /// The shard keeps it alive.
    package init(of shard: isolated PartitionShard, metadata: any MetadataStore & AnyObject) {
        self.metadata = metadata
        loop = shard.loop
        shard.features.add(self)
        for partition in shard.partitions.values.sorted(by: { $0.groupID < $1.groupID }) {
            check(partition)
        }
    }

    package func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?) {
        check(partition)
    }

    package func configurationChanged(of partition: Partition) { check(partition) }

    package func stop() { metadata = nil }

    private func check(_ partition: Partition) {
        loop.preconditionInEventLoop()
        guard isLeftBehind(partition), promoting.insert(ObjectIdentifier(partition)).inserted else {
            return
        }
        Task(executorPreference: loop) { [self] in
            while isLeftBehind(partition), let metadata {
                if !(await promote(partition, metadata)) {
                    await loop.sleep(for: Self.retryInterval)
                }
            }
            promoting.remove(ObjectIdentifier(partition))
        }
    }

    /// Also while the topic is kept, so that it returns without an open transaction.
    private func isLeftBehind(_ partition: Partition) -> Bool {
        partition.leaderEpoch != nil && partition.log.mirror?.isPromoted == false
            && partition.configuration.mirror == nil && partition.configuration.undo.copyOf == nil
    }

    /// Returns false if it must be tried again: the metadata has no leader, or the term is over.
    ///
    /// It reads current metadata, since a topic that has just rejoined a link looks left behind in
    /// an outdated image.
    private func promote(_ partition: Partition, _ metadata: any MetadataStore) async -> Bool {
        guard let epoch = partition.leaderEpoch, let link = partition.log.mirror?.linkID,
            let image = try? await metadata.linearizableImage(),
            image.featureLevel >= .level4, image.links.mirror(of: partition.topicID) == nil,
            image.storedTopic(partition.topicID) != nil, isLeftBehind(partition)
        else { return false }
        let writer = MirrorWriter(partition, linkID: link, epoch: epoch, clock: loop.clock)
        return (try? await writer.promote()) != nil
    }
}

import ClusterMetadata
import NodeCore
import Partitions
import Platform

/// Applies retention to one loop's partitions when a limit is lowered or the disk fills.
///
/// A node that catches up with the metadata passes through limits that were raised again long ago.
/// So a limit applies early only once current metadata confirms it.
final class EarlyRetention: PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    /// The changes within this time share one read of the metadata.
    private static let delay = Nanoseconds.milliseconds(250)

    private weak var shard: PartitionShard?
    private let configurations: CurrentConfigurations
    private var due: Set<UInt64> = []
    private var isScheduled = false

    init(shard: PartitionShard, configurations: CurrentConfigurations) {
        self.shard = shard
        self.configurations = configurations
    }

    func retentionIsDue(in partition: Partition) {
        shard?.loop.preconditionInEventLoop()
        due.insert(partition.groupID)
        schedule()
    }

    func stop() { shard = nil }

    private func schedule() {
        guard !isScheduled, !due.isEmpty, let loop = shard?.loop else { return }
        isScheduled = true
        Task(executorPreference: loop) { [self] in
            await loop.sleep(for: Self.delay)
            let groups = due.sorted()
            if shard?.localNode.clusterClock.isStarting == false,
                let image = await configurations.image()
            {
                shard?.onLoop { self.apply(to: groups, confirmedBy: image, on: $0) }
            }
            isScheduled = false
            schedule()
        }
    }

    private func apply(
        to groups: [UInt64],
        confirmedBy image: MetadataImage,
        on shard: isolated PartitionShard
    ) {
        due.subtract(groups)
        var confirmed: [Partition] = []
        var byTopic: [String: EffectiveTopicConfiguration] = [:]
        for partition in groups.compactMap({ shard.partition(ofGroup: $0) }) {
            guard let topic = image.storedTopic(partition.topicID) else { continue }
            let current = byTopic[topic.name] ?? configurations.configuration(of: topic, in: image)
            byTopic[topic.name] = current
            if current == partition.configuration {
                confirmed.append(partition)
            } else {
                due.insert(partition.groupID)
            }
        }
        shard.applyRetention(to: confirmed)
    }
}

import ClusterMetadata
import KafkaProtocol
import KafkaWire
import LogStorage
import Platform

/// Summarizes the parts of a recovery point for its root.
package struct PointContents: Sendable {
    private struct Topic {
        var partitions: Set<Int32> = []
        var isComplete = true
        var byteCount = 0
    }

    private var topics: [KafkaUUID: Topic] = [:]
    private var highestEpoch: LeaderEpoch = 0
    /// The objects with records, and the minimum size of each.
    package private(set) var objects: [ObjectName: Int] = [:]

    package init() {}

    package func adding(_ part: RecoveryPart) -> PointContents {
        var sum = self
        for partition in part.partitions {
            let (id, manifest) = (partition.topicID, partition.manifest)
            sum.topics[id, default: Topic()].partitions.insert(partition.index)
            sum.topics[id]?.byteCount += manifest.byteCount
            if !manifest.isComplete { sum.topics[id]?.isComplete = false }
            for content in manifest.extents.lazy.compactMap(\.content) {
                sum.objects[content.object] = max(
                    sum.objects[content.object] ?? 0,
                    content.range.upperBound
                )
            }
            sum.highestEpoch = max(
                sum.highestEpoch,
                manifest.state.raftTerm,
                manifest.state.epochs.latest
            )
        }
        return sum
    }

    /// Records that a partition of the topic is not in the cut.
    package mutating func markIncomplete(_ topicID: KafkaUUID) {
        topics[topicID, default: Topic()].isComplete = false
    }

    package func has(_ topicID: KafkaUUID, _ index: Int32) -> Bool {
        topics[topicID]?.partitions.contains(index) ?? false
    }

    /// The point's topics; one that was created during the cut has no record yet, and so is
    /// complete.
    package func topics(of image: MetadataImage, kept: Bool = false) -> [RecoveryPoint.Topic] {
        (kept ? KeptTopics(image).all : image.sortedTopics).filter { !$0.isInternal }.map {
            RecoveryPoint.Topic(
                name: $0.name,
                id: $0.id,
                partitions: $0.partitions.count,
                isTiered: topics[$0.id]?.isComplete ?? true,
                byteCount: topics[$0.id]?.byteCount ?? 0
            )
        }
    }

    package func highestEpoch(in image: MetadataImage) -> LeaderEpoch {
        image.storedTopics.lazy.flatMap(\.partitions).map(\.leadership.epoch)
            .reduce(max(highestEpoch, image.topics.highestEpochFloor), max)
    }
}

import ClusterMetadata
import ControlPlane
import KafkaProtocol
import Partitions
import Platform
import Synchronization

/// Turns the traffic counters of replicas into rates, from the readings of earlier requests.
///
/// It is for clusters with a node before feature level 4, which records no traffic of its own.
final class CounterRates: Sendable {
    struct Reading: Sendable {
        let time: MonotonicTime
        let image: MetadataImage
        let partitions: [TopicPartition: PartitionStatistics]
    }

    /// The current reading of all partitions, and the one to compare it with.
    struct Window: Sendable {
        /// `nil` until a reading is old enough: a short window would miss sparse traffic.
        let earlier: Reading?
        let now: Reading

        /// `nil` without an earlier reading, or if the current one lacks a partition's leader.
        func rates(of partitions: [TopicPartition]) -> TrafficRates? {
            guard let earlier else { return nil }
            var sum = Traffic()
            for id in partitions {
                guard now.partitions[id]?.leader != nil else { return nil }
                // A replica that was not read may have counted for days, unless its topic is new.
                let isNew = earlier.image.topic(id.topic) == nil
                for (node, replica) in now.partitions[id]?.replicas ?? [:] {
                    let before = isNew ? Traffic() : earlier.partitions[id]?.replicas[node]?.traffic
                    if let before { sum = sum + replica.traffic.since(before) }
                }
            }
            return TrafficRates(sum, seconds: (now.time - earlier.time).fractionalSeconds)
        }
    }

    private static let interval = Nanoseconds.seconds(4)
    private static let longest = Nanoseconds.seconds(60)

    /// At most two, oldest first.
    private let kept = Mutex<[Reading]>([])

    func window(of statistics: ClusterStatistics, in cluster: ClusterState) async -> Window {
        let now = Reading(
            time: cluster.loop.clock.monotonic,
            image: cluster.image,
            partitions: await statistics.partitions()
        )
        let earlier = kept.withLock { kept in
            kept.removeAll { now.time - $0.time > Self.longest }
            if kept.last.map({ now.time - $0.time >= Self.interval }) ?? true {
                kept = kept.suffix(1) + [now]
            }
            return kept[0]
        }
        return Window(earlier: now.time - earlier.time >= Self.interval ? earlier : nil, now: now)
    }
}

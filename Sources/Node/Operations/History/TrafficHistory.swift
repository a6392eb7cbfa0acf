import KafkaMessages
import KafkaProtocol
import LogStorage
import Partitions
import Platform
import Synchronization

/// The traffic that clients have produced to and fetched from this node's replicas, by topic id.
///
/// A node counts only what it has served itself, so a change of leader does not change the totals.
final class TrafficHistory: Sendable {
    private struct Replica: Equatable {
        let topic: KafkaUUID
        let traffic: Traffic
        let leaderEpoch: LeaderEpoch?
        let appliedIndex: UInt64
        let startOffset: Offset
    }

    private struct Reading {
        let nanoseconds: MonotonicTime
        /// By Raft group.
        let replicas: [UInt64: Replica]

        func traffic(since earlier: Reading) -> [KafkaUUID: TrafficFigures] {
            var topics: [KafkaUUID: TrafficFigures] = [:]
            for (group, replica) in replicas {
                let before = earlier.replicas[group]
                let traffic = replica.traffic.since(before?.traffic ?? Traffic())
                let leads = replica.leaderEpoch != nil && replica.leaderEpoch == before?.leaderEpoch
                let figures = TrafficFigures(
                    recordsIn: traffic.recordsIn,
                    bytesIn: traffic.bytesIn,
                    bytesOut: traffic.bytesOut,
                    ledPartitions: leads ? 1 : 0
                )
                if figures != .init() { topics[replica.topic, default: .init()].add(figures) }
            }
            return topics
        }

        /// The topics in which a group's lag may have changed without a commit.
        func changedTopics(since earlier: Reading) -> Set<KafkaUUID> {
            var topics: Set<KafkaUUID> = []
            for (group, replica) in replicas where replica != earlier.replicas[group] {
                topics.insert(replica.topic)
            }
            return topics
        }
    }

    private struct State {
        /// The last two readings, oldest first.
        var readings: [Reading] = []
        /// The topics that changed in the last two intervals, so that a node whose clock is behind
        /// misses none.
        var changed: [Set<KafkaUUID>] = []
        var values: RecentValues<KafkaUUID, TrafficFigures>
    }

    /// A shorter window says little about a client that sends a batch only occasionally.
    private static let shortestWindow = Nanoseconds.seconds(4)

    private let shards: [PartitionShard]
    private let clock: any Clock
    private let worker: Worker
    private let state: Mutex<State>

    init(shards: [PartitionShard], clock: any Clock, worker: Worker, limit: Int) {
        self.shards = shards
        self.clock = clock
        self.worker = worker
        state = Mutex(State(values: RecentValues(limit: limit)))
    }

    /// Takes the reading that the first interval begins with.
    func begin() async {
        let first = await read()
        state.withLock { $0.readings = [first] }
    }

    /// Ends an interval, and returns it.
    func record(at time: WallTime, nodes: Int32) async -> SampleInterval {
        let now = await read()
        return await worker.run { [self] in
            let earlier = state.withLock { $0.readings }
            let before = earlier.last ?? now
            let interval = SampleInterval(
                time: time,
                milliseconds: earlier.count < 2
                    ? 0 : (now.nanoseconds - before.nanoseconds).inMilliseconds,
                nodes: nodes
            )
            let (traffic, changed) = (now.traffic(since: before), now.changedTopics(since: before))
            state.withLock {
                $0.readings = [before, now]
                $0.changed = $0.changed.suffix(1) + [changed]
                $0.values.append(interval, all: traffic)
            }
            return interval
        }
    }

    var changedTopics: Set<KafkaUUID> {
        state.withLock { $0.changed }.reduce(into: []) { $0.formUnion($1) }
    }

    /// The traffic from the start of the last finished interval until now.
    func current(nodes: Int32) async -> CurrentTraffic {
        let earlier = state.withLock { $0.readings.first }
        let now = await read()
        guard let earlier, now.nanoseconds - earlier.nanoseconds >= Self.shortestWindow else {
            return CurrentTraffic(interval: .init(time: 0, milliseconds: 0, nodes: nodes))
        }
        let milliseconds = (now.nanoseconds - earlier.nanoseconds).inMilliseconds
        return CurrentTraffic(
            interval: .init(time: 0, milliseconds: milliseconds, nodes: nodes),
            topics: await worker.run { now.traffic(since: earlier) }
        )
    }

    /// The sums over some topics; call it on a worker.
    func history(of topics: Set<KafkaUUID>) -> NodeHistory<TrafficFigures> {
        let values = state.withLock { $0.values }
        return NodeHistory(
            isLimited: values.isShortened,
            samples: values.history(where: topics.contains).map {
                ($0.interval, $0.values.reduce(into: TrafficFigures()) { $0.add($1) })
            }
        )
    }

    private func read() async -> Reading {
        let nanoseconds = clock.monotonic
        var parts: [[(UInt64, Replica)]] = []
        for shard in shards { parts.append(await Self.replicas(on: shard)) }
        return await worker.run { [parts] in
            Reading(
                nanoseconds: nanoseconds,
                replicas: Dictionary(parts.flatMap { $0 }) { first, _ in first }
            )
        }
    }

    private static func replicas(on shard: isolated PartitionShard) -> [(UInt64, Replica)] {
        shard.partitions.map { group, partition in
            let replica = Replica(
                topic: partition.topicID,
                traffic: partition.traffic.current,
                leaderEpoch: partition.hasFailed ? nil : partition.leaderEpoch,
                appliedIndex: partition.log.appliedRaftIndex,
                startOffset: partition.log.visibleStartOffset
            )
            return (group, replica)
        }
    }
}

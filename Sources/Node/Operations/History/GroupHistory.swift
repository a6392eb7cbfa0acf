import ClusterMetadata
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import ShareDelivery
import Synchronization

/// The consumption and lag of the groups that this node coordinates, and what it has delivered to
/// share groups; by topic id, so that a caller gets only the topics that it may describe.
///
/// A group's lag is read again only if it or one of its topics has changed.
final class GroupHistory: Sendable {
    /// A figure for one topic, or with the zero id for all topics.
    private struct TopicCount: Equatable {
        static let unknown = [TopicCount(topic: .zero, count: nil)]

        let topic: KafkaUUID
        let count: Int64?
    }

    private struct State {
        var consumed: RecentValues<String, [TopicCount]>
        var lags: RecentValues<String, [TopicCount]>
        /// The partitions of `__consumer_offsets` that the node led.
        var led: Set<Int32> = []
        /// The groups that the last interval had no time for; they come first in the next.
        var deferred: [String] = []
        var lastDeferral = WallTime.min
    }

    /// The limit on group partitions whose lag is read in one interval; the last batch may exceed
    /// it.
    static let maxPartitions = 20_000
    private static let readTimeout = Nanoseconds.seconds(2)
    private static let groupsPerBatch = 256

    private let coordinators: GroupService
    private let shares: [ShareShard]
    private let statistics: ClusterStatistics
    private let published: PublishedImage
    private let clock: any Clock
    private let worker: Worker
    private let state: Mutex<State>

    init(
        coordinators: GroupService,
        shares: [ShareShard],
        statistics: ClusterStatistics,
        published: PublishedImage,
        worker: Worker,
        limit: Int
    ) {
        self.coordinators = coordinators
        self.shares = shares
        self.statistics = statistics
        self.published = published
        self.worker = worker
        clock = shares[0].loop.clock
        let empty = RecentValues<String, [TopicCount]>(limit: limit / 2) { id, counts in
            64 + id.utf8.count + MemoryLayout<TopicCount>.stride * (counts?.count ?? 0)
        }
        state = Mutex(State(consumed: empty, lags: empty))
    }

    /// Ends an interval; `changedTopics` gives `nil` if any topic may have changed.
    func record(_ interval: SampleInterval, changedTopics: () async -> Set<KafkaUUID>?) async {
        let (activities, consumed) = await takeActivity()
        let hasGroups = state.withLock { !$0.lags.latest.isEmpty }
        let topics = hasGroups ? await changedTopics() : []
        let due = await worker.run { [self] in dueGroups(activities, changedTopics: topics) }
        let (lags, deferred) = await readLags(of: due)
        await worker.run { [self] in
            state.withLock {
                $0.consumed.append(interval, all: consumed)
                $0.lags.append(interval, changes: lags + deferred.map { ($0, TopicCount.unknown) })
                ($0.led, $0.deferred) = (Set(activities.keys), deferred)
                if !deferred.isEmpty { $0.lastDeferral = interval.time }
            }
        }
    }

    private func takeActivity() async -> ([Int32: GroupActivity], [String: [TopicCount]]) {
        var activities: [Int32: GroupActivity] = [:]
        for leader in await coordinators.currentLeaders() {
            activities[leader.partition] = await leader.runtime.read(partition: leader.partition) {
                $0.takeActivity()
            }
        }
        var deliveries: [[String: [KafkaUUID: Int64]]] = []
        for shard in shares { deliveries.append(await shard.takeDeliveries()) }
        return await worker.run { [activities, deliveries] in
            var consumed: [String: [TopicCount]] = [:]
            for (id, topics) in deliveries.joined() {
                consumed[id, default: []] += topics.map { TopicCount(topic: $0, count: $1) }
            }
            for activity in activities.values {
                for (id, topics) in activity.consumed {
                    consumed[id, default: []] += topics.map {
                        TopicCount(topic: $0, count: $1.isKnown ? $1.records : nil)
                    }
                }
                for id in activity.changed where activity.isFirst {
                    consumed[id] = TopicCount.unknown
                }
            }
            return (activities, consumed)
        }
    }

    private func dueGroups(
        _ activities: [Int32: GroupActivity],
        changedTopics: Set<KafkaUUID>?
    ) -> [String] {
        let (known, led, deferred) = state.withLock { ($0.lags.latest, $0.led, $0.deferred) }
        let hasMoved =
            led != Set(activities.keys) || activities.values.contains(where: \.isFirst)
        var due = Set(activities.values.flatMap(\.changed))
        for (id, lags) in known {
            let isStale =
                hasMoved
                || lags.contains { $0.count == nil || changedTopics?.contains($0.topic) ?? true }
            if isStale { due.insert(id) }
        }
        return deferred + due.subtracting(deferred)
    }

    /// A group that this node does not coordinate gets no value.
    private func readLags(
        of ids: [String]
    ) async -> (lags: [(key: String, value: [TopicCount]?)], deferred: [String]) {
        let deadline = clock.monotonic + Self.readTimeout
        var (rest, partitions) = (ids[...], 0)
        var all: [(key: String, value: [TopicCount]?)] = []
        while !rest.isEmpty, partitions < Self.maxPartitions, clock.monotonic < deadline {
            let batch = Array(rest.prefix(Self.groupsPerBatch))
            rest = rest.dropFirst(batch.count)
            let image = published.current
            var offsets: [GroupOffsets] = []
            for id in batch { offsets += await statistics.localGroups(.group(id)).groups }
            let groups = await statistics.lag(of: offsets)
            partitions += groups.reduce(0) { $0 + $1.partitions.count }
            all += await worker.run {
                var found: [String: [TopicCount]] = [:]
                for group in groups { found[group.summary.id] = Self.lags(of: group, in: image) }
                return batch.map { (key: $0, value: found[$0]) }
            }
        }
        return (all, Array(rest))
    }

    private static func lags(of group: GroupLag, in image: MetadataImage) -> [TopicCount] {
        Dictionary(grouping: group.partitions, by: \.id.topic).sorted { $0.key < $1.key }.map {
            guard let topic = image.topic($0.key) else { return TopicCount.unknown[0] }
            return TopicCount(topic: topic.id, count: $0.value.totalRecords)
        }
    }

    /// A group's sums over some topics; call it on a worker.
    func history(
        of id: String,
        in topics: Set<KafkaUUID>,
        traffic: NodeHistory<TrafficFigures>
    ) -> NodeHistory<GroupFigures> {
        let state = state.withLock { $0 }
        func counts(
            _ values: RecentValues<String, [TopicCount]>
        ) -> [(interval: SampleInterval, counts: [Int64?])] {
            values.history { $0 == id }.map { interval, values in
                let wanted = values.joined().filter {
                    $0.topic == .zero || topics.contains($0.topic)
                }
                return (interval, wanted.map(\.count))
            }
        }
        func sum(_ counts: [Int64?]) -> Int64? {
            counts.reduce(0) { total, count in total.flatMap { total in count.map { total &+ $0 } }
            }
        }
        let consumed = counts(state.consumed).reduce(into: [WallTime: Int64]()) {
            $0[$1.interval.time] = sum($1.counts)
        }
        let led = traffic.samples.reduce(into: [WallTime: Int64]()) {
            $0[$1.interval.time] = $1.figures.ledPartitions
        }
        let samples = counts(state.lags).map { interval, lags in
            let figures = GroupFigures(
                isCoordinator: !lags.isEmpty,
                records: consumed[interval.time],
                lag: lags.isEmpty ? nil : sum(lags),
                ledPartitions: led[interval.time] ?? 0
            )
            return (interval: interval, figures: figures)
        }
        let hasDeferred = samples.first.map { state.lastDeferral >= $0.interval.time } ?? false
        return NodeHistory(
            isLimited: hasDeferred || state.lags.isShortened || state.consumed.isShortened,
            samples: samples
        )
    }
}

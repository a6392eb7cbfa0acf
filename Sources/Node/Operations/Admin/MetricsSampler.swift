import Admin
import ClientMetrics
import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Synchronization

/// Reads the loops and the other nodes before each scrape.
final class MetricsSampler: Sendable {
    private let cluster: ClusterState
    private let statistics: ClusterStatistics
    private let healthCheck: HealthCheck
    private let worker: Worker
    private let topicsAndGroups: TopicAndGroupMetrics
    private let clientSeries: ClientSeries
    private let samples = ClusterSamples()
    private let lags = Mutex<[TopicPartition: ReplicationLag]>([:])

    init(
        _ cluster: ClusterState,
        statistics: ClusterStatistics,
        health: HealthCheck,
        worker: Worker,
        clientSeries: ClientSeries,
        metrics: MetricsRegistry,
        maxSeries: Int
    ) {
        self.cluster = cluster
        self.statistics = statistics
        healthCheck = health
        self.worker = worker
        self.clientSeries = clientSeries
        topicsAndGroups = TopicAndGroupMetrics(in: metrics, maxSeries: maxSeries)
        samples.register(in: metrics, nodeID: cluster.nodeID)
        NodeMetrics.register(in: metrics, cluster.localNode.conditions)
    }

    func sample() async {
        async let disk = statistics.diskSpace()
        async let health = healthCheck.healthForMetrics()
        let hasAllGroups = topicsAndGroups.isEnabled ? await statistics.hasLoadedGroups() : false
        async let lags = topicsAndGroups.isEnabled ? scrapeGroups() : []
        let began = cluster.loop.clock.monotonic
        let readings = await cluster.readings()
        let now = cluster.loop.clock.monotonic
        let view = await cluster.view()
        let damage = await DamagedRecords.all(on: cluster.shards)
        let losses = await CachedWritesReport(of: cluster.shards).losses
        let (groups, space, errors) = await (lags, disk, health)
        await worker.run { [self] in
            let statuses = view.statuses(readings)
            let sorted = readings.joined().filter { !$0.key.isKept }.sorted {
                ($0.key.topic, $0.key.partition) < ($1.key.topic, $1.key.partition)
            }
            topicsAndGroups.update(
                .init(
                    view: view,
                    statuses: statuses,
                    replicas: sorted.map { ($0.key, $0.value.statistics) },
                    readDuring: began...now,
                    groups: groups,
                    hasAllGroups: hasAllGroups,
                    disk: space
                )
            )
            var values = self.values(view, statuses, sorted, at: now)
            let segments = Set(damage.map { "\($0.topic)-\($0.partition)/\($0.file)" })
            values.damagedSegments = segments.count
            values.healthErrors = errors.counts
            values.damage = Array(
                damage.filter { !MetadataImage.isKept($0.topic) }.prefix(
                    ReplicaReport.maxListedDamage
                )
            )
            values.lossTimes = losses.sorted { $0.key < $1.key }.compactMap { group, recorded in
                view.image.topics.name(ofGroup: group).map { ($0, recorded.time) }
            }
            samples.set(values)
            clientSeries.update()
        }
    }

    /// Ranks the groups first, so that the lag of live groups is read before the time runs out.
    private func scrapeGroups() async -> [ScrapedGroup] {
        let local = await statistics.localGroups(.all).groups
        let counters = await statistics.localCounters()
        let (now, limit) = (cluster.localNode.clusterClock.now, topicsAndGroups.maxSeries)
        var groups = await worker.run {
            ScrapedGroup.ranked(local, counters: counters, now: now, maxSeries: limit)
        }
        let indices = groups.indices.filter { groups[$0].source.summary.type != .share }
        let lags = await statistics.lag(of: indices.map { groups[$0].source })
        for (index, lag) in zip(indices, lags) { groups[index].partitions = lag.partitions }
        return groups
    }

    private func values(
        _ view: ClusterView,
        _ statuses: [PartitionStatus],
        _ sorted: [(key: TopicPartition, value: PartitionReading)],
        at now: MonotonicTime
    ) -> ClusterSamples.Values {
        var values = ClusterSamples.Values()
        values.leadsMetadata = view.metadataLeader == cluster.nodeID
        values.knowsMetadataLeader = view.metadataLeader != nil
        values.fencedBrokers = view.image.brokers.count { $0.isFenced }
        for status in statuses {
            if !view.canServe(status) { values.leaderless += 1 }
            if !view.missingReplicas(status).isEmpty { values.underReplicated += 1 }
        }
        values.active = sorted.count { $0.value.isActive }
        values.proposals = sorted.map { ($0.key, $0.value.proposals) }
        values.lags = look(at: sorted, now)
        let time = Double(cluster.localNode.clusterClock.now.rawValue)
        for (id, reading) in sorted {
            if let since = reading.oldestTransaction {
                values.transactionAges.append((id, max(0, time - Double(since.rawValue)) / 1_000))
            }
            if reading.abortedTransactions > 0 {
                values.aborted.append((id, reading.abortedTransactions))
            }
        }
        return values
    }

    private func look(
        at readings: [(key: TopicPartition, value: PartitionReading)],
        _ now: MonotonicTime
    ) -> [(id: TopicPartition, nanoseconds: Nanoseconds)] {
        lags.withLock { known in
            var next: [TopicPartition: ReplicationLag] = [:]
            var found: [(id: TopicPartition, nanoseconds: Nanoseconds)] = []
            for (id, reading) in readings {
                guard let (end, slowest) = reading.replication, let term = reading.leaderEpoch
                else { continue }
                var lag = known[id] ?? ReplicationLag(term: term)
                if lag.term != term { lag = ReplicationLag(term: term) }
                found.append((id, lag.sample(at: now, end: end, slowest: slowest)))
                next[id] = lag
            }
            known = next
            return found
        }
    }
}

import Admin
import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Synchronization

/// The series whose number grows with topics and groups, as of the last scrape.
///
/// The `kafka_` names and their labels are those of kafka_exporter. Its dashboards add series up, so
/// each comes from one node:
///
/// | series | from |
/// |---|---|
/// | brokers; a topic's partitions, their leaders and replicas | the metadata leader |
/// | a partition's offsets | its leader |
/// | a group's members, offsets and lag | its coordinator |
final class TopicAndGroupMetrics: Sendable {
    /// The data that a scrape has read.
    struct Sources: Sendable {
        let view: ClusterView
        let statuses: [PartitionStatus]
        /// This node's replicas, sorted.
        let replicas: [(id: TopicPartition, statistics: ReplicaStatistics)]
        /// From before the first replica was read until after the last.
        let readDuring: ClosedRange<MonotonicTime>
        let groups: [ScrapedGroup]
        /// False while a coordinator is loading.
        let hasAllGroups: Bool
        let disk: DiskSpace?
    }

    let maxSeries: Int
    private let series = Mutex(SeriesSet(limit: 0))
    private let traffic = Mutex(TopicTraffic())

    init(in registry: MetricsRegistry, maxSeries: Int) {
        self.maxSeries = maxSeries
        for family in SeriesFamily.allCases {
            let (name, kind, labels, help) = family.definition
            registry.collected(name, help, kindIfAny: kind, labels: labels) { [self] in
                series.withLock { $0[family] }
            }
        }
        registry.sampled(
            "chronik_metrics_omitted_series",
            "Series of topics and groups left out of this scrape because of metrics.max.series.",
            kind: .gauge
        ) { [self] in Double(series.withLock { $0.omitted }) }
    }

    /// Whether any series fits; otherwise a scrape need not read the groups.
    var isEnabled: Bool { maxSeries > 0 }

    /// Rebuilds the series.
    ///
    /// The limit drops what is added last: abandoned groups, then the series of partitions, then
    /// sums.
    func update(_ sources: Sources) {
        var set = SeriesSet(limit: maxSeries)
        let leadsMetadata = sources.view.metadataLeader == sources.view.nodeID
        let statuses = leadsMetadata ? sources.statuses.runs { $0.topic }.dropFirst() : []
        let replicas = sources.replicas.filter { $0.id != MetadataPartition.id }
        let totals = traffic.withLock { $0.add(replicas, readDuring: sources.readDuring) }
        let topics = replicas.runs { $0.id.topic }
        let groups = sources.groups
        if let disk = sources.disk { set.add(disk) }
        if leadsMetadata { set.add(brokers: sources.view.image.brokers) }
        if sources.hasAllGroups { set.add(statesOf: groups) }
        for group in groups where group.use == .hasMembers { set.add(sumsOf: group) }
        for (topic, replicas) in topics { set.add(sumsOf: topic, replicas, totals[topic]) }
        for (topic, partitions) in statuses {
            set.add([(.topicPartitions, .init([topic], Double(partitions.count)))])
        }
        for group in groups where group.use == .committedRecently { set.add(sumsOf: group) }
        for (_, replicas) in topics { set.add(offsetsOf: replicas) }
        for group in groups where group.use != .abandoned { set.add(partitionsOf: group) }
        for (_, partitions) in statuses {
            set.add(replicationOf: partitions, in: sources.view.image)
        }
        for group in groups where group.use == .abandoned { set.add(sumsOf: group) }
        for group in groups where group.use == .abandoned { set.add(partitionsOf: group) }
        series.withLock { [set] in $0 = set }
    }
}

/// The samples of one scrape, within a limit on their number.
struct SeriesSet: Sendable {
    typealias Series = (family: SeriesFamily, sample: MetricsRegistry.Sample)

    private var remaining: Int
    private(set) var omitted = 0
    private var samples = SeriesFamily.allCases.map { _ in [MetricsRegistry.Sample]() }

    init(limit: Int) { remaining = limit }

    subscript(family: SeriesFamily) -> [MetricsRegistry.Sample] { samples[family.rawValue] }

    /// Adds all series or none, so that a sum over a topic's partitions is either right or absent.
    mutating func add(_ series: [Series]) {
        guard series.count <= remaining else { return omitted += series.count }
        remaining -= series.count
        addBeyondLimit(series)
    }

    private mutating func addBeyondLimit(_ series: [Series]) {
        for (family, sample) in series { samples[family.rawValue].append(sample) }
    }

    fileprivate mutating func add(_ disk: DiskSpace) {
        addBeyondLimit([
            (.diskTotal, .init([], Double(disk.size))),
            (.diskFree, .init([], Double(disk.free))),
            (.diskUsed, .init([], Double(disk.size - disk.free))),
        ])
    }

    /// As in a Metadata response, fenced brokers do not count.
    fileprivate mutating func add(brokers: [MetadataImage.Broker]) {
        let live = brokers.filter { !$0.isFenced }
        addBeyondLimit([(.brokers, .init([], Double(live.count)))])
        for broker in live {
            guard let main = broker.mainAddress else { continue }
            let address = SocketAddress(host: main.host, port: main.port)
            addBeyondLimit([(.brokerInfo, .init(["\(broker.id)", "\(address)"], 1))])
        }
    }

    fileprivate mutating func add(statesOf groups: [ScrapedGroup]) {
        var counts: [GroupType: [GroupState: Double]] = [:]
        for summary in groups.lazy.map(\.source.summary) {
            counts[summary.type, default: [:]][summary.state, default: 0] += 1
        }
        for type in GroupType.allCases {
            for state in type.states {
                let count = counts[type]?[state] ?? 0
                addBeyondLimit([(.groupsInState, .init([type.rawValue, state.rawValue], count))])
            }
        }
    }

    fileprivate mutating func add(sumsOf group: ScrapedGroup) {
        let (label, summary) = (group.label, group.source.summary)
        var series: [Series] = []
        if summary.type != .share {
            series.append((.groupMembers, .init([label], Double(summary.members))))
        }
        if group.counters.epoch > 0 {
            series.append((.groupRebalances, .init([label], Double(group.counters.epoch.rawValue))))
        }
        for (topic, partitions) in group.partitions.runs(by: { $0.id.topic }) {
            let labels = [label, topic]
            let committed = partitions.reduce(0) { $0 + Double($1.committedOffset.rawValue) }
            series.append((.groupOffsetSum, .init(labels, committed)))
            if let offsets = partitions.total(of: \.offsets), let records = partitions.totalRecords
            {
                series.append((.groupLagSum, .init(labels, Double(offsets))))
                series.append((.groupReadableLag, .init(labels, Double(records))))
            }
            if let seconds = partitions.maxSeconds {
                series.append((.groupMaxLagSeconds, .init(labels, seconds)))
            }
        }
        add(series)
    }

    fileprivate mutating func add(partitionsOf group: ScrapedGroup) {
        for (_, partitions) in group.partitions.runs(by: { $0.id.topic }) {
            add(partitions, ofGroup: group.label)
        }
    }

    private mutating func add(_ partitions: ArraySlice<PartitionLag>, ofGroup label: String) {
        var series: [Series] = []
        for lag in partitions {
            let labels = [label, lag.id.topic, String(lag.id.partition)]
            series.append((.groupOffset, .init(labels, Double(lag.committedOffset.rawValue))))
            if let offsets = lag.offsets {
                series.append((.groupLag, .init(labels, Double(offsets))))
            }
            if let seconds = lag.seconds {
                series.append((.groupLagSeconds, .init(labels, seconds)))
            }
        }
        add(series)
    }

    fileprivate mutating func add(
        sumsOf topic: String,
        _ replicas: ArraySlice<(id: TopicPartition, statistics: ReplicaStatistics)>,
        _ traffic: Traffic?
    ) {
        let (labels, traffic) = ([topic], traffic ?? Traffic())
        let bytes = replicas.reduce(0) { $0 + $1.statistics.localBytes }
        add([
            (.topicSize, .init(labels, Double(bytes))),
            (.topicRecordsIn, .init(labels, Double(traffic.recordsIn))),
            (.topicBytesIn, .init(labels, Double(traffic.bytesIn))),
            (.topicRecordsOut, .init(labels, Double(traffic.recordsOut))),
            (.topicBytesOut, .init(labels, Double(traffic.bytesOut))),
        ])
    }

    fileprivate mutating func add(
        offsetsOf replicas: ArraySlice<(id: TopicPartition, statistics: ReplicaStatistics)>
    ) {
        var series: [Series] = []
        for (id, replica) in replicas where replica.leaderEpoch != nil {
            let labels = [id.topic, String(id.partition)]
            series.append((.partitionEnd, .init(labels, Double(replica.endOffset.rawValue))))
            series.append((.partitionStart, .init(labels, Double(replica.startOffset.rawValue))))
            series.append((.partitionSize, .init(labels, Double(replica.localBytes))))
        }
        add(series)
    }

    fileprivate mutating func add(
        replicationOf partitions: ArraySlice<PartitionStatus>,
        in image: MetadataImage
    ) {
        var series: [Series] = []
        for status in partitions {
            let labels = [status.topic, String(status.partition)]
            let (replicas, inSync) = (status.replicas.count, status.inSyncReplicas.count)
            if let leader = status.leader {
                series.append((.partitionLeader, .init(labels, Double(leader))))
            }
            let partition = image.topic(status.topic)?.partitions[checked: status.partition]
            let preferred =
                partition.flatMap(PlacementRules(image).preferredLeader)?.rawValue
                ?? status.replicas.first
            let isPreferred = status.leader == preferred
            series.append((.partitionLeaderIsPreferred, .init(labels, isPreferred ? 1 : 0)))
            series.append((.partitionReplicas, .init(labels, Double(replicas))))
            series.append((.partitionInSync, .init(labels, Double(inSync))))
            series.append((.partitionUnderReplicated, .init(labels, inSync < replicas ? 1 : 0)))
        }
        add(series)
    }
}

/// A node's traffic per topic; unlike a sum over its replicas, it does not fall when a replica
/// leaves.
struct TopicTraffic: Sendable {
    private var totals: [String: Traffic] = [:]
    private var last: [TopicPartition: Traffic] = [:]
    private var lastRead = MonotonicTime.min

    /// Adds the growth since the last call, and returns the totals.
    mutating func add(
        _ replicas: [(id: TopicPartition, statistics: ReplicaStatistics)],
        readDuring time: ClosedRange<MonotonicTime>
    ) -> [String: Traffic] {
        // The older readings of a concurrent scrape would look like counters that have restarted.
        guard time.lowerBound >= lastRead else { return totals }
        var next: [String: Traffic] = [:]
        for (id, replica) in replicas {
            let total = next[id.topic] ?? totals[id.topic] ?? Traffic()
            next[id.topic] = total + replica.traffic.since(last[id] ?? Traffic())
        }
        last = Dictionary(
            uniqueKeysWithValues: replicas.lazy.map { ($0.id, $0.statistics.traffic) }
        )
        (totals, lastRead) = (next, time.upperBound)
        return totals
    }
}

extension Array {
    /// The runs of adjacent elements with the same key.
    fileprivate func runs(by key: (Element) -> String) -> [(String, ArraySlice<Element>)] {
        var runs: [(String, ArraySlice<Element>)] = []
        var rest = self[...]
        while let name = rest.first.map(key) {
            let run = rest.prefix { key($0) == name }
            runs.append((name, run))
            rest = rest.dropFirst(run.count)
        }
        return runs
    }
}

import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import LogStorage
import Mirroring
import NodeCore
import Partitions
import Platform
import ShareDelivery
import Synchronization
import WriteCaching

/// Computes the sizes and traffic of partitions and the lag of groups, for metrics and the console.
///
/// Other nodes are asked concurrently and in batches. Figures that a node has not returned within
/// ``timeout`` are left out, never taken for zero; so are all figures of other nodes below feature
/// level 2. Nothing here checks ACLs.
package final class ClusterStatistics: NodeCallHandler {
    /// Each case of the request has its own type of response.
    private static let call = NodeCall(
        .statistics,
        request: StatisticsRequest.layout,
        response: .rest
    )
    static let timeout = Nanoseconds.milliseconds(500)
    /// The longer timeout for a single group, which has no partial result without its coordinator.
    private static let coordinatorTimeout = Nanoseconds.seconds(2)

    private let nodeID: NodeID
    private let leaders: LeaderTable
    private let dataDisk: DataDisk
    private let shards: [PartitionShard]
    private let coordinators: GroupService
    private let published: PublishedImage
    private let calls: (any NodeCalls)?
    private let backlogs: BacklogReader
    private let shares: ShareBacklogs
    private let disk: TimedWorkers
    private let space = Mutex<DiskSpace?>(nil)
    private let clock: any Clock
    /// Runs work that grows with the number of partitions or groups outside the event loops.
    private let worker: Worker

    package init(
        _ cluster: ClusterState,
        groups: GroupService,
        shares: ShareStateClient,
        worker: Worker,
        diskWorker: Worker
    ) {
        nodeID = cluster.nodeID
        leaders = cluster.localNode.leaders
        dataDisk = cluster.dataDisk
        shards = cluster.shards
        coordinators = groups
        published = cluster.published
        calls = cluster.network
        self.worker = worker
        self.shares = ShareBacklogs(client: shares, loop: cluster.loop)
        disk = TimedWorkers([diskWorker], loop: cluster.loop)
        clock = cluster.loop.clock
        backlogs = BacklogReader(shards: shards, disk: disk, clock: clock)
    }

    /// The volume of this node's data directory; the last reading while the disk is slow.
    ///
    /// `nil` if it cannot be read, which the metrics and the console show as unknown.
    func diskSpace() async -> DiskSpace? {
        let (files, path) = (dataDisk.files, dataDisk.dataDirectory)
        _ = await disk.run(timeout: .milliseconds(50)) { [self] in
            let found = try? DiskSpace(at: path, in: files)
            space.withLock { $0 = found }
        }
        return space.withLock { $0 }
    }

    // MARK: Partitions

    /// The partitions of these topics, or of all; one is missing if none of its replicas responded.
    func partitions(of topics: [String]? = nil) async -> [TopicPartition: PartitionStatistics] {
        let image = published.current
        let wanted = await worker.run {
            var wanted: [NodeID: [UInt64]] = [:]
            for topic in topics?.compactMap({ image.topic($0) }) ?? image.sortedTopics {
                for partition in topic.partitions {
                    for node in partition.replicas {
                        wanted[node, default: []].append(partition.groupID)
                    }
                }
            }
            return wanted
        }
        let found =
            image.featureLevel >= .level4
            ? await ask(wanted, StatisticsRequest.fullReplicas) { await self.fullReplicas(of: $0) }
                .map { (node: $0.node, item: $0.item, value: $0.value.replica) }
            : await ask(wanted, StatisticsRequest.replicas) { await self.replicas(of: $0) }
        return await worker.run {
            var all: [TopicPartition: PartitionStatistics] = [:]
            for (node, group, replica) in found {
                guard let id = image.topics.name(ofGroup: group) else { continue }
                all[id, default: PartitionStatistics()].replicas[node] = replica
            }
            return all
        }
    }

    private func fullReplicas(of groups: [UInt64]) async -> [FullReplica?] {
        await replicas(of: groups).map { $0.map(FullReplica.init) }
    }

    private func replicas(of groups: [UInt64]) async -> [ReplicaStatistics?] {
        var found: [UInt64: ReplicaStatistics] = [:]
        for shard in shards {
            found.merge(await replicas(of: groups, on: shard)) { first, _ in first }
        }
        return groups.map { found[$0] }
    }

    private func replicas(
        of groups: [UInt64],
        on shard: isolated PartitionShard
    ) -> [UInt64: ReplicaStatistics] {
        var found: [UInt64: ReplicaStatistics] = [:]
        for id in groups {
            guard let partition = shard.partition(ofGroup: id) else { continue }
            var replica = ReplicaStatistics(partition)
            replica.isDense = partition.log.isDense
            found[id] = replica
        }
        return found
    }

    // MARK: Groups

    /// Groups of the whole cluster, sorted by id; incomplete while a coordinator is missing.
    ///
    /// For one group, only its coordinator is asked.
    func groups(_ selection: GroupSelection) async -> (groups: [GroupOffsets], isComplete: Bool) {
        let image = published.current
        var nodes = Set(image.brokers.map(\.id) + [nodeID]).sorted()
        var expected = image.topic(GroupDriver.topic.rawValue)?.partitions.count ?? 0
        var timeout = Self.timeout
        if case .group(let id) = selection {
            nodes = coordinators.coordinator(of: id).map { [$0] } ?? []
            (expected, timeout) = (min(expected, 1), Self.coordinatorTimeout)
        }
        let deadline = clock.monotonic + timeout
        let pages = await withTaskGroup(of: (NodeID, GroupPage?).self) { tasks in
            for node in nodes {
                tasks.addTask { (node, await self.groups(selection, of: node, until: deadline)) }
            }
            return await tasks.reduce(into: [:]) { $0[$1.0] = $1.1 }
        }
        return await worker.run { [expected] in
            // A coordinator that has just moved is reported by two nodes.
            var seen: Set<String> = []
            let groups = pages.sorted { $0.key < $1.key }.flatMap(\.value.groups)
                .filter { seen.insert($0.summary.id).inserted }
            let read = pages.values.reduce(0) { $0 + $1.coordinatorPartitions }
            return (groups.sorted { $0.summary.id < $1.summary.id }, read >= expected)
        }
    }

    private func groups(
        _ selection: GroupSelection,
        of node: NodeID,
        until deadline: MonotonicTime
    ) async -> GroupPage? {
        if node == nodeID { return await localGroups(selection) }
        var all = GroupPage(coordinatorPartitions: 0, isLast: false, groups: [])
        while !all.isLast {
            let request = StatisticsRequest.groups(selection, after: all.groups.last?.summary.id)
            guard let response = await call(node, request, until: deadline),
                let page = try? GroupPage(decoding: response)
            else { return nil }
            all.groups += page.groups
            (all.coordinatorPartitions, all.isLast) = (page.coordinatorPartitions, page.isLast)
        }
        return all
    }

    /// The groups that this node coordinates.
    func localGroups(_ selection: GroupSelection) async -> GroupPage {
        let image = published.current
        let read: @Sendable (GroupCoordinatorShard) -> [GroupOffsets] = {
            $0.groups(selection, in: image)
        }
        var parts: [[GroupOffsets]] = []
        if case .group(let id) = selection {
            if let part = await coordinators.read(key: id, read) { parts.append(part) }
        } else {
            for leader in await coordinators.currentLeaders() {
                let part = await leader.runtime.read(partition: leader.partition, read)
                if let part { parts.append(part) }
            }
        }
        return await worker.run { [parts] in
            let groups = parts.joined().sorted { $0.summary.id < $1.summary.id }
            return GroupPage(coordinatorPartitions: parts.count, groups: groups)
        }
    }

    func hasLoadedGroups() async -> Bool { await coordinators.readAll { _ in } != nil }

    /// The counters of the groups that this node coordinates, per coordinator partition.
    func localCounters() async -> [[String: GroupCounters]] {
        var parts: [[String: GroupCounters]] = []
        for leader in await coordinators.currentLeaders() {
            let part = await leader.runtime.read(partition: leader.partition) { $0.counters }
            if let part { parts.append(part) }
        }
        return parts
    }

    /// The lag of groups, from the leaders of their partitions.
    func lag(of groups: [GroupOffsets]) async -> [GroupLag] {
        let image = published.current
        async let asked = shares.lags(of: groups.filter { $0.summary.type == .share }, in: image)
        let wanted = await worker.run { [leaders] in
            var wanted: [NodeID: [OffsetReference]] = [:]
            var seen: Set<OffsetReference> = []
            let committed = groups.lazy.filter { $0.summary.type != .share }.flatMap(\.offsets)
            for offset in committed where seen.insert(offset).inserted {
                guard let partition = image.partition(ofGroup: offset.raftGroupID),
                    let leader = leaders.leader(of: partition, in: image)
                else { continue }
                wanted[leader, default: []].append(offset)
            }
            return wanted
        }
        let found =
            image.featureLevel >= .level3
            ? await ask(wanted, StatisticsRequest.fullBacklogs) { await self.fullBacklogs(of: $0) }
                .map { (node: $0.node, item: $0.item, value: $0.value.backlog) }
            : await ask(wanted, StatisticsRequest.backlogs) { await self.backlogs.backlogs(of: $0) }
        let queues = await asked
        return await worker.run {
            let backlogs = Dictionary(found.map { ($0.item, $0.value) }) { first, _ in first }
            return groups.map { group in
                if let partitions = queues[group.summary.id] {
                    return GroupLag(summary: group.summary, partitions: partitions)
                }
                let partitions = group.offsets.compactMap { offset in
                    image.topics.name(ofGroup: offset.raftGroupID).map {
                        PartitionLag(
                            id: $0,
                            committedOffset: offset.offset,
                            backlog: backlogs[offset]
                        )
                    }
                }
                return GroupLag(summary: group.summary, partitions: partitions)
            }
        }
    }

    private func fullBacklogs(of offsets: [OffsetReference]) async -> [FullBacklog?] {
        await backlogs.backlogs(of: offsets).map { $0.map(FullBacklog.init) }
    }

    // MARK: Calls

    /// Asks each node about its items, and returns the items that the nodes know.
    private func ask<Item: Sendable, Value: StatisticsItem>(
        _ wanted: [NodeID: [Item]],
        _ request: @escaping @Sendable ([Item]) -> StatisticsRequest,
        here: @escaping @Sendable ([Item]) async -> [Value?]
    ) async -> [(node: NodeID, item: Item, value: Value)] {
        let deadline = clock.monotonic + Self.timeout
        return await withTaskGroup(of: [(node: NodeID, item: Item, value: Value)].self) { tasks in
            for (node, all) in wanted.sorted(by: { $0.key < $1.key }) {
                for start in stride(from: 0, to: all.count, by: StatisticsRequest.maxItems) {
                    let items = Array(all[start...].prefix(StatisticsRequest.maxItems))
                    tasks.addTask { [self] in
                        let values =
                            node == nodeID
                            ? await here(items)
                            : await call(node, request(items), until: deadline)
                                .flatMap { try? Value.list(count: items.count).decode($0) }
                        return zip(items, values ?? []).compactMap { item, value in
                            value.map { (node, item, $0) }
                        }
                    }
                }
            }
            return await tasks.reduce(into: []) { $0 += $1 }
        }
    }

    private func call(
        _ node: NodeID,
        _ request: StatisticsRequest,
        until deadline: MonotonicTime
    ) async -> ByteSlice? {
        let left = deadline - clock.monotonic
        guard let calls, calls.livePeers[node] != nil, left > 0,
            published.current.featureLevel >= .level2
        else { return nil }
        return try? await calls.send(Self.call, request, to: node, within: left)
    }

    package var routes: [any NodeCallRoute] {
        [Self.call.route { request, _ in await self.respond(to: request) }]
    }

    private func respond(to request: StatisticsRequest) async -> ByteSlice {
        switch request {
        case .replicas(let groups): return ReplicaStatistics.encode(await replicas(of: groups))
        case .fullReplicas(let groups): return FullReplica.encode(await fullReplicas(of: groups))
        case .backlogs(let offsets): return Backlog.encode(await backlogs.backlogs(of: offsets))
        case .fullBacklogs(let offsets): return FullBacklog.encode(await fullBacklogs(of: offsets))
        case .groups(let selection, let after):
            let all = await localGroups(selection)
            return await worker.run { all.page(after: after).encoded() }
        }
    }
}

extension PartitionLog {
    /// Whether each offset holds a record.
    ///
    /// A mirror has the markers and gaps of its source. Only `repair` leaves gaps without a trace.
    fileprivate var isDense: Bool {
        let start = visibleStartOffset
        return !producers.transactions.isUsed && CompactionState(sections).upTo <= start
            && mirror == nil && writeCaching.loss?.offsets.upperBound ?? 0 <= start
    }
}

extension Sequence<ReplicaStatistics> {
    /// The number of offsets in these logs, and whether that is the number of records or only an
    /// upper bound.
    var records: (count: Int64, isExact: Bool) {
        (
            reduce(0) { $0 &+ $1.endOffset.rawValue &- $1.startOffset.rawValue },
            allSatisfy { $0.isDense || $0.startOffset == $0.endOffset }
        )
    }
}

extension GroupCoordinatorShard {
    fileprivate func groups(_ selection: GroupSelection, in image: MetadataImage) -> [GroupOffsets]
    {
        func read(_ summary: GroupSummary, topic: String? = nil) -> GroupOffsets {
            GroupOffsets(
                summary: summary,
                offsets: summary.type == .share
                    ? startedPartitions(of: summary.id, topic: topic, in: image)
                    : offsets(of: summary.id, topic: topic, in: image)
            )
        }
        return switch selection {
        case .all: list().map { read($0) }
        case .summaries: list().map { GroupOffsets(summary: $0, offsets: []) }
        case .topic(let name): list().map { read($0, topic: name) }.filter { !$0.offsets.isEmpty }
        case .group(let id): summary(of: id).map { [read($0)] } ?? []
        }
    }

    private func startedPartitions(
        of group: String,
        topic name: String?,
        in image: MetadataImage
    ) -> [OffsetReference] {
        let started = shares.startedPartitions(of: group) ?? [:]
        let topics = started.keys.compactMap { image.topic($0) }.filter {
            $0.name == name ?? $0.name
        }
        return topics.sorted { $0.name < $1.name }.flatMap { topic in
            (started[topic.id] ?? []).compactMap { index in
                topic.partitions[checked: index].map {
                    OffsetReference(raftGroupID: $0.groupID, offset: 0)
                }
            }
        }
    }

    /// A group's commits, without those in deleted topics and the negative ones that mean no
    /// commit.
    private func offsets(
        of group: String,
        topic: String?,
        in image: MetadataImage
    ) -> [OffsetReference] {
        committedOffsets(group: group, topic: topic).flatMap {
            name,
            partitions -> [OffsetReference] in
            guard let topic = image.topic(name) else { return [] }
            return partitions.compactMap { index, committed in
                guard committed.offset >= 0,
                    committed.topicID == .zero || committed.topicID == topic.id,
                    let partition = topic.partitions[checked: index]
                else { return nil }
                return OffsetReference(raftGroupID: partition.groupID, offset: committed.offset)
            }
        }
    }
}

import Bytes
import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import ShareDelivery
import Synchronization

/// The rates of topics and groups, now and over the last minutes: docs/decisions/0087.
///
/// Each node records its own part, and a request sums the parts. The part of a node that does not
/// respond in time is unknown, and so is the history of a release before feature level 4. Nothing
/// here checks ACLs.
package final class ClusterHistory: NodeCallHandler {
    /// Workers encode and decode the responses of both calls.
    private static let trafficCall = NodeCall(
        .topicHistory,
        request: TrafficRequest.layout,
        response: .rest
    )
    private static let groupCall = NodeCall(
        .groupHistory,
        request: GroupHistoryRequest.layout,
        response: .rest
    )
    /// The history of topics may use `memory.bytes` divided by this, and that of groups as much
    /// again.
    private static let memoryDivisor = 32
    private static let timeout = Nanoseconds.seconds(1)
    /// Lets the other nodes end the same interval before they are asked what has changed in it.
    private static let peerDelay = Nanoseconds.milliseconds(250)

    private let cluster: ClusterState
    private let statistics: ClusterStatistics
    private let worker: Worker
    private let counters = CounterRates()
    private let traffic: TrafficHistory
    private let groups: GroupHistory
    /// The nodes that reported changed topics in the last interval.
    private let reporters = Mutex<Set<NodeID>>([])

    package init(
        _ cluster: ClusterState,
        statistics: ClusterStatistics,
        coordinators: GroupService,
        shares: [ShareShard],
        worker: Worker
    ) {
        self.cluster = cluster
        self.statistics = statistics
        self.worker = worker
        let limit = cluster.memory.budget.limit / Self.memoryDivisor
        traffic = TrafficHistory(
            shards: cluster.shards,
            clock: cluster.loop.clock,
            worker: worker,
            limit: limit
        )
        groups = GroupHistory(
            coordinators: coordinators,
            shares: shares,
            statistics: statistics,
            published: cluster.published,
            worker: worker,
            limit: limit
        )
    }

    private var nodeCount: Int32 { Int32(clamping: cluster.nodeIDs.count) }

    // MARK: Recording

    func begin() async { await traffic.begin() }

    /// Ends the interval at `time`.
    func record(at time: WallTime) async {
        let interval = await traffic.record(at: time, nodes: nodeCount)
        await groups.record(interval) { await changedTopics() }
    }

    /// The topics that changed on any node; `nil` if a node did not respond, or has joined or left.
    private func changedTopics() async -> Set<KafkaUUID>? {
        if nodeCount > 1 { await cluster.loop.sleep(for: Self.peerDelay) }
        let found: [NodeID: TopicIDs] = await ask(.changedTopics)
        let nodes = Set(found.keys)
        let earlier = reporters.withLock { reporters in
            defer { reporters = nodes }
            return reporters
        }
        guard nodes == earlier, nodes == Set(cluster.nodeIDs.filter(cluster.isLive)) else {
            return nil
        }
        return found.values.reduce(into: []) { $0.formUnion($1.ids) }
    }

    // MARK: The whole cluster

    /// The traffic of the last seconds on the nodes that responded.
    func currentTraffic() async -> [CurrentTraffic] {
        let found: [NodeID: CurrentTraffic] = await ask(.current)
        return Array(found.values)
    }

    /// The fallback for ``currentTraffic()``; `nil` unless a node of an earlier release is up.
    func counterWindow() async -> CounterRates.Window? {
        let livePeers: [NodeID: UInt64] = cluster.network?.livePeers ?? [:]
        let isMixed = livePeers.values.contains { NodeIncarnation.supportedLevel(of: $0) < .level4 }
        guard isMixed else { return nil }
        return await counters.window(of: statistics, in: cluster)
    }

    func json(of topic: MetadataImage.Topic) async -> JSONValue {
        let found: [NodeID: NodeHistory<TrafficFigures>] = await ask(
            .history(TopicIDs(ids: [topic.id]))
        )
        return await worker.run {
            MergedHistory(Array(found.values)).json(partitions: topic.partitions.count)
        }
    }

    func json(of group: GroupSummary, in topics: [MetadataImage.Topic]) async -> JSONValue {
        let request = GroupHistoryRequest(
            topics: TopicIDs(ids: Set(topics.map(\.id))),
            group: group.id
        )
        let found: [NodeID: NodeHistory<GroupFigures>] =
            topics.isEmpty ? [:] : await ask(request)
        return await worker.run {
            let partitions = topics.reduce(0) { $0 + $1.partitions.count }
            return MergedHistory(Array(found.values))
                .json(sharedPartitions: group.type == .share ? partitions : nil)
        }
    }

    // MARK: Calls

    private func ask<Response: BinaryCodable & Sendable>(
        _ request: TrafficRequest
    ) async -> [NodeID: Response] {
        let nodes = cluster.nodeIDs
        let responses = await cluster.loop.mapInTasks(nodes) { [self] node in
            node == cluster.nodeID
                ? await respond(to: request) : await send(Self.trafficCall, request, to: node)
        }
        return await decode(responses, of: nodes)
    }

    private func ask(_ request: GroupHistoryRequest) async -> [NodeID: NodeHistory<GroupFigures>] {
        let nodes = cluster.nodeIDs
        let responses = await cluster.loop.mapInTasks(nodes) { [self] node in
            node == cluster.nodeID
                ? await respond(to: request) : await send(Self.groupCall, request, to: node)
        }
        return await decode(responses, of: nodes)
    }

    private func decode<Response: BinaryCodable & Sendable>(
        _ responses: [ByteSlice?],
        of nodes: [NodeID]
    ) async -> [NodeID: Response] {
        await worker.run {
            zip(nodes, responses).reduce(into: [NodeID: Response]()) { found, response in
                found[response.0] = response.1.flatMap { try? Response(decoding: $0) }
            }
        }
    }

    private func send<Request>(
        _ call: NodeCall<Request, ByteSlice>,
        _ request: Request,
        to node: NodeID
    ) async -> ByteSlice? {
        guard let network = cluster.network, let incarnation = network.livePeers[node],
            NodeIncarnation.supportedLevel(of: incarnation) >= .level4
        else { return nil }
        return try? await network.send(call, request, to: node, within: Self.timeout)
    }

    package var routes: [any NodeCallRoute] {
        [
            Self.trafficCall.route { request, _ in await self.respond(to: request) },
            Self.groupCall.route { request, _ in await self.respond(to: request) },
        ]
    }

    private func respond(to request: GroupHistoryRequest) async -> ByteSlice {
        await worker.run { [self] in
            let topics = request.topics.ids
            let led = traffic.history(of: topics)
            return groups.history(of: request.group, in: topics, traffic: led).encoded()
        }
    }

    private func respond(to request: TrafficRequest) async -> ByteSlice {
        switch request {
        case .current:
            let current = await traffic.current(nodes: nodeCount)
            return await worker.run { current.encoded() }
        case .changedTopics:
            return await worker.run { [self] in TopicIDs(ids: traffic.changedTopics).encoded() }
        case .history(let topics):
            return await worker.run { [self] in traffic.history(of: topics.ids).encoded() }
        }
    }
}

extension [CurrentTraffic] {
    func rates(of topic: MetadataImage.Topic) -> TrafficRates? {
        TrafficRates(
            map { ($0.interval, $0.topics[topic.id] ?? TrafficFigures()) },
            partitions: topic.partitions.count
        )
    }
}

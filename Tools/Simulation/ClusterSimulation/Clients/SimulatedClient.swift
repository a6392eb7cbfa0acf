import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator

/// The common part of all simulated clients: connections to the nodes, and cached metadata.
final class SimulatedClient: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    static let timeout = Int64.seconds(10)

    let name: String
    let loop: EventLoop
    var generator: ClusterGenerator
    private let addresses: [(id: Int32, address: SocketAddress)]
    private var connections: [Int32: WireConnection] = [:]
    /// The leader of each partition, from the metadata response with the highest leader epoch.
    private(set) var leaders: [TopicPartition: Int32] = [:]
    /// The highest leader epoch seen per partition.
    private var epochs: [TopicPartition: Int32] = [:]
    let world: ClusterWorld
    /// The client software that new connections name; by default they send no ApiVersions.
    var software: String?

    init(_ name: String, in world: ClusterWorld) {
        self.name = name
        self.world = world
        loop = world.clients.loops[0]
        generator = world.simulation.makeGenerator()
        addresses = world.reachableNodes.map { ($0.id, $0.address) }
    }

    func pause(upTo nanoseconds: Int64) async {
        await loop.sleep(nanoseconds: Int64(generator.below(max(1, Int(nanoseconds)))))
    }

    /// The time until the next period of faults; `nil` during one.
    private var calm: Int64? { world.course.calm(at: loop.clock.monotonicNanoseconds) }

    var isCalm: Bool { calm != nil }

    /// Pauses for up to `nanoseconds` during faults.
    ///
    /// Between faults the pause grows with the time left, and ends within `nanoseconds` after the
    /// next faults begin.
    func rest(upTo nanoseconds: Int64, calm pace: Int64? = nil, atMost most: Int64 = .max) async {
        guard let calm else { return await pause(upTo: nanoseconds) }
        let longest = min(most, max(nanoseconds, pace ?? world.calmPace, calm / 8))
        let drawn = Int64(generator.below(Int(longest)))
        let late = Int64(generator.below(max(1, Int(nanoseconds))))
        await loop.sleep(nanoseconds: min(drawn, calm + late))
    }

    var anyNode: Int32 { addresses[generator.below(world.nodes.count)].id }

    /// The target of an admin request: the last known controller or a random node, with equal chance.
    var controller: Int32 {
        if let known = world.controller, generator.chance(1, in: 2) { return known }
        return anyNode
    }

    // MARK: Requests

    /// The open connection to a node, or a new one.
    func connection(to node: Int32) async -> WireConnection? {
        if let known = connections[node], !known.isClosed { return known }
        guard let address = addresses.first(where: { $0.id == node })?.address else { return nil }
        let fresh = await connect(to: address)
        if let fresh, let software {
            var request = ApiVersionsRequest()
            (request.clientSoftwareName, request.clientSoftwareVersion) = (software, "1")
            guard await ask(fresh, of: node, request, version: 3) != nil else { return nil }
        }
        // Another task of this client may have connected in the meantime.
        if let known = connections[node], !known.isClosed {
            fresh?.close()
            return known
        }
        connections[node] = fresh
        return fresh
    }

    /// A new connection, which the caller keeps.
    func connect(to address: SocketAddress) async -> WireConnection? {
        let name = name
        let world = world
        return try? await WireConnection.connect(
            address,
            on: loop,
            clientID: name,
            complain: { world.report(.wrongResponse, "\(name): \($0)") }
        )
    }

    /// A node's response; `nil` after a timeout or a disconnection.
    func ask<Request: KafkaRequest>(
        _ node: Int32,
        _ request: Request,
        version: Int16,
        within nanoseconds: Int64 = timeout
    ) async -> Request.Response? {
        guard let connection = await connection(to: node) else { return nil }
        return await ask(connection, of: node, request, version: version, within: nanoseconds)
    }

    /// The response on the given connection; `nil` after a timeout or a disconnection.
    func ask<Request: KafkaRequest>(
        _ connection: WireConnection,
        of node: Int32,
        _ request: Request,
        version: Int16,
        within nanoseconds: Int64 = timeout
    ) async -> Request.Response? {
        do {
            let response = try await connection.call(request, version: version, within: nanoseconds)
            world.counts.responseCount += 1
            return response
        } catch is WireConnection.Disconnected {
            return nil
        } catch {
            world.report(.wrongResponse, "\(name): \(Request.apiKey) of node \(node): \(error)")
            return nil
        }
    }

    func closeAll() {
        for (_, connection) in connections.sorted(by: { $0.key < $1.key }) { connection.close() }
        connections = [:]
    }

    // MARK: Metadata

    /// Reads the metadata of the topics, or of all topics for `nil`; by default from a random node.
    @discardableResult
    func refresh(_ topics: [String]? = nil, at node: Int32? = nil) async -> MetadataResponse? {
        let request = MetadataRequest(topics: topics)
        guard let response = await ask(node ?? anyNode, request, version: 9) else { return nil }
        if response.controllerId > 0 { world.controller = response.controllerId }
        for topic in response.topics {
            guard let name = topic.name else { continue }
            for partition in topic.partitions {
                let topicPartition = TopicPartition(
                    topic: name,
                    partition: partition.partitionIndex
                )
                guard partition.leaderEpoch >= epochs[topicPartition] ?? -1 else { continue }
                if partition.leaderId >= 0 {
                    world.counts.recordEpoch(partition.leaderEpoch, of: topicPartition)
                }
                epochs[topicPartition] = partition.leaderEpoch
                leaders[topicPartition] = partition.leaderId >= 0 ? partition.leaderId : nil
            }
        }
        return response
    }

    /// The cached leader of a partition; refreshes the metadata if there is none.
    func leader(of partition: TopicPartition) async -> Int32? {
        if let leader = leaders[partition] { return leader }
        await refresh([partition.topic])
        return leaders[partition]
    }

    /// Asks a node, by default a random one, for the coordinator of a group or transactional id.
    func coordinator(
        of key: String,
        kind: CoordinatorKind = .group,
        at node: Int32? = nil,
        within nanoseconds: Int64 = timeout
    ) async -> Int32? {
        var request = FindCoordinatorRequest()
        (request.key, request.keyType) = (key, kind.rawValue)
        let response = await ask(node ?? anyNode, request, version: 2, within: nanoseconds)
        return response?.errorCode == 0 ? response?.nodeId : nil
    }

    /// Call it when the cached leader has refused a request or has not responded.
    func forgetLeader(of partition: TopicPartition) { leaders[partition] = nil }
}

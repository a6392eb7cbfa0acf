import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Security
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import KafkaAPIs
@testable import NodeCore
@testable import Operations

/// Nodes with the listeners PLAINTEXT and OUTSIDE, whose clients must never be mixed up.
struct ListenerTests {
    private static func inside(_ id: NodeID) -> ListenerSettings {
        ListenerSettings(address: SocketAddress(host: "node\(id)", port: 9092))
    }

    private static func outside(_ id: NodeID) -> ListenerSettings {
        ListenerSettings(
            name: "OUTSIDE",
            address: SocketAddress(host: "node\(id)", port: 9093),
            advertised: SocketAddress(host: "public\(id)", port: 0)
        )
    }

    private static func cluster(
        seed: UInt64,
        change: (inout Node.Settings) -> Void = { _ in }
    ) throws -> NodeCluster {
        try NodeCluster(seed: seed, metadataSnapshotRecords: 5) {
            let id = $0.broker.nodeID
            $0.broker.listeners = [inside(id), outside(id)]
            change(&$0)
        }
    }

    private func ask<R: KafkaRequest>(
        _ request: R,
        version: Int16,
        _ cluster: NodeCluster,
        at listener: ListenerSettings
    ) throws -> R.Response {
        try cluster.perform { loop in
            let client = try await TestClient.open(listener.address, on: loop)
            defer { client.socket.close() }
            return try await client.call(request, version: version)
        }
    }

    private func metadata(
        _ cluster: NodeCluster,
        at listener: ListenerSettings,
        version: Int16 = 12
    ) throws -> MetadataResponse {
        var request = MetadataRequest()
        request.topics = nil
        return try ask(request, version: version, cluster, at: listener)
    }

    private func brokers(_ cluster: NodeCluster, at listener: ListenerSettings) throws -> [String] {
        try metadata(cluster, at: listener).brokers.map { "\($0.host):\($0.port)" }
    }

    private func waitForListeners(_ cluster: NodeCluster, _ counts: [Int]) throws {
        try cluster.eventually("every node knows \(counts) listeners") {
            cluster.up.allSatisfy { machine in
                machine.image.brokers.filter(\.isUsable).map(\.listeners.count) == counts
            }
        }
    }

    private func restart(_ machine: Machine, on listeners: [ListenerSettings]) throws {
        try machine.stop()
        machine.listen(on: listeners)
        machine.start()
        try machine.waitReady()
    }

    private func waitForLeader(_ cluster: NodeCluster, of topic: String, _ leader: NodeID) throws {
        try cluster.eventually("node \(leader) leads \(topic)") {
            cluster.up.allSatisfy { $0.partition(topic)?.leadership.leader == leader }
        }
    }

    // The case inside_and_outside_listeners.
    @Test func `every response has the addresses of the client's listener`() throws {
        let cluster = try Self.cluster(seed: 1)
        try waitForListeners(cluster, [2, 2, 2])
        try cluster.createTopic("t", on: [[2]])
        for (listener, host) in [(Self.inside(1), "node"), (Self.outside(1), "public")] {
            let all = (1...3).map { "\(host)\($0):\(listener.address.port)" }
            try expectEqual(brokers(cluster, at: listener), all)
            let described = try ask(DescribeClusterRequest(), version: 1, cluster, at: listener)
            expectEqual(described.brokers.map { "\($0.host):\($0.port)" }, all)
            let fetch = FetchRequest("t", 0, from: 0).naming(cluster.machine(1).topic("t")?.id)
            let fetched = try ask(fetch, version: 16, cluster, at: listener)
            expectEqual(fetched.nodeEndpoints.map { "\($0.host):\($0.port)" }, [all[1]])

            var find = FindCoordinatorRequest()
            find.coordinatorKeys = (0..<8).map { "group\($0)" }
            _ = try ask(find, version: 4, cluster, at: listener)
            try cluster.eventually("the coordinators are elected") {
                cluster.machine(1).topic("__consumer_offsets")?.partitions
                    .allSatisfy { $0.leadership.leader > 0 } == true
            }
            for found in try ask(find, version: 4, cluster, at: listener).coordinators {
                expectEqual("\(found.host):\(found.port)", all[checked: found.nodeId - 1])
            }
        }
        let admin = try unwrap(cluster.machine(1).node).admin
        let member = try cluster.perform { _ in await admin.members() }.members[2]
        expectEqual(member.kafkaAddress, "node3:9092")
        expectEqual(member.listeners.map(\.address), ["node3:9092", "public3:9093"])
    }

    @Test func `a refused produce names the leader by the client's listener`() throws {
        let cluster = try Self.cluster(seed: 2)
        try waitForListeners(cluster, [2, 2, 2])
        try cluster.createTopic("t", on: [[2, 1, 3]])
        try waitForLeader(cluster, of: "t", 2)
        let request = ProduceRequest(ByteSlice([1]), to: "t", 0)
        let response = try ask(request, version: 12, cluster, at: Self.outside(1))
        expectEqual(response.nodeEndpoints.map { "\($0.host):\($0.port)" }, ["public2:9093"])
    }

    @Test func `a node without the listener is offline to its clients`() throws {
        let cluster = try Self.cluster(seed: 3)
        try cluster.createTopic("t", on: [[2]])
        try restart(cluster.machine(2), on: [Self.inside(2)])
        try restart(cluster.machine(3), on: [Self.outside(3)])
        try waitForListeners(cluster, [2, 1, 1])
        try waitForLeader(cluster, of: "t", 2)
        try expectEqual(brokers(cluster, at: Self.inside(1)), ["node1:9092", "node2:9092"])
        try expectEqual(brokers(cluster, at: Self.outside(1)), ["public1:9093", "public3:9093"])
        for (version, error) in [(12, ErrorCode.listenerNotFound), (5, .leaderNotAvailable)] {
            let response = try metadata(cluster, at: Self.outside(1), version: Int16(version))
            let partition = try unwrap(response.topics.first?.partitions.first)
            expectEqual(partition.errorCode, error.rawValue)
            expectEqual(partition.leaderId, -1)
            expectEqual(partition.offlineReplicas, [2])
            #expect(response.controllerId != 2)
        }
        let response = try metadata(cluster, at: Self.inside(1))
        expectEqual(response.topics.first?.partitions.map(\.leaderId), [2])
        #expect(response.controllerId != 3)
        // This is the address that a node of release 0.1.0 would give to every client.
        expectEqual(cluster.machine(1).image.broker(3)?.port, 0)
    }

    @Test func `a consumer is not sent to a follower that lacks its listener`() throws {
        let cluster = try Self.cluster(seed: 4) {
            let id = $0.broker.nodeID
            $0.rack = "rack\(id)"
            if id == 2 { $0.broker.listeners = [Self.inside(2)] }
        }
        try waitForListeners(cluster, [2, 1, 2])
        try cluster.createTopic("t", on: [[1, 2, 3]])
        try cluster.waitPlaced("t", on: [1, 2, 3])
        try waitForLeader(cluster, of: "t", 1)
        var request = FetchRequest("t", 0, from: 0)
        request.rackId = "rack2"
        func preferred(at listener: ListenerSettings) throws -> Int32? {
            try ask(request, version: 11, cluster, at: listener).responses.first?.partitions.first?
                .preferredReadReplica
        }
        try cluster.eventually("node 2 keeps up") { (try? preferred(at: Self.inside(1))) == 2 }
        try expectEqual(preferred(at: Self.outside(1)), -1)
    }

    @Test func `listeners are registered once the feature level allows it`() throws {
        let cluster = try Self.cluster(seed: 5) {
            if $0.broker.nodeID == 3 { $0.broker.maxFeatureLevel = .initial }
        }
        try waitForListeners(cluster, [1, 1, 1])
        try #require(cluster.machine(1).image.featureLevel == .initial)
        try expectEqual(brokers(cluster, at: Self.inside(1)).count, 3)
        try expectEqual(brokers(cluster, at: Self.outside(1)), ["public1:9093"])
        cluster.machine(3).support(.level2)
        try restart(cluster.machine(3), on: [Self.inside(3), Self.outside(3)])
        try waitForListeners(cluster, [2, 2, 2])
        try expectEqual(brokers(cluster, at: Self.outside(1)).count, 3)
    }

    @Test func `listeners survive a snapshot, and a command for an old epoch is refused`() throws {
        let cluster = try Self.cluster(seed: 6)
        try waitForListeners(cluster, [2, 2, 2])
        let image = cluster.machine(1).image
        let records = MetadataRecord.snapshot(of: image, at: .init(offset: 1, term: 1))
        try expectEqual(MetadataImage(log: records).brokers, image.brokers)
        let epoch = try unwrap(image.broker(2)).epoch
        let stale = MetadataCommand(
            .registerListeners(.init(id: 2, epoch: BrokerEpoch(epoch.rawValue - 1), []))
        )
        let metadata = try unwrap(cluster.machine(1).node).admin.metadata
        let response = try cluster.perform { _ in try await metadata.write(stale) }
        expectEqual(response.failure.code, .staleBrokerEpoch)
    }

    @Test func `an address has one limit over all listeners, and others are not affected`() throws {
        let cluster = try NodeCluster(1, seed: 7) {
            $0.broker.listeners = [Self.inside(1), Self.outside(1)]
            $0.broker.addressLimits.connections = 2
            $0.broker.addressLimits.overrides = ["banned": 0, "gateway": 3]
        }
        var hosts: [String: SimulatedPlatform] = [:]
        var open: [TestClient] = []
        func connect(from host: String, times: Int) throws -> [Bool] {
            let platform = hosts[host] ?? SimulatedPlatform(cluster.simulation, host: host)
            hosts[host] = platform
            return try (0..<times).map { index in
                let address = (index % 2 == 0 ? Self.inside(1) : Self.outside(1)).address
                let served = try cluster.perform { _ in
                    try await Task(executorPreference: platform.loops[0]) { () -> TestClient? in
                        let client = try await TestClient.open(address, on: platform.loops[0])
                        try await client.send(
                            TestClient.frame(ApiVersionsRequest(), version: 0, correlationID: 1)
                        )
                        return (try? await client.receive()) == nil ? nil : client
                    }.value
                }
                if let served { open.append(served) }
                return served != nil
            }
        }
        try expectEqual(connect(from: "a", times: 4), [true, true, false, false])
        try expectEqual(connect(from: "b", times: 1), [true])
        try expectEqual(connect(from: "banned", times: 1), [false])
        try expectEqual(connect(from: "gateway", times: 4), [true, true, true, false])
        let first = open[0]
        hosts["a"]?.loops[0].execute { first.socket.close() }
        _ = cluster.simulation.run(for: .seconds(1))
        try expectEqual(connect(from: "a", times: 2), [true, false])
    }

    @Test(arguments: [
        ("10.0.0.1:5", "10.0.0.1"), ("[::ffff:10.0.0.1]:5", "10.0.0.1"), ("[::1]:5", "::1"),
    ])
    func `a client's host has neither port nor brackets`(_ peer: String, _ host: String) {
        expectEqual(ClientIdentity.host(ofPeer: peer), host)
    }
}

extension FetchRequest {
    fileprivate func naming(_ id: KafkaUUID?) -> FetchRequest {
        var request = self
        request.topics[0].topicId = id ?? .zero
        return request
    }
}

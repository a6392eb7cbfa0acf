import Admin
import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import KafkaAPIs
@testable import NodeCore
@testable import Operations
@testable import Partitions

/// Nodes that join while the cluster cannot take them in.
struct RegistrationTests {
    @Test func `a node waits while the metadata leader has no space for a single record`() throws {
        let cluster = try NodeCluster(seed: 5)
        let joining = cluster.machine(1)
        joining.kill()
        _ = cluster.simulation.run(for: .seconds(15))
        for machine in cluster.up {
            machine.disk.failure = { operation, path in
                operation == .write && path.hasPrefix("/data/wal/") ? .noSpace : nil
            }
        }
        joining.start()
        _ = cluster.simulation.run(for: .seconds(10))
        expectNil(joining.node)
        expectNil(joining.failure)
        for machine in cluster.up { machine.disk.failure = nil }
        try joining.waitReady()
    }

    @Test func `a node that waits for the others refuses clients, who try another`() throws {
        let cluster = try NodeCluster(seed: 6)
        for machine in cluster.machines { machine.kill() }
        let alone = cluster.machine(1)
        alone.start()
        _ = cluster.simulation.run(for: .seconds(10))
        expectNil(alone.node)
        expectNil(alone.failure)
        let address = alone.address
        #expect(throws: NetworkError.self) {
            try cluster.perform { loop in try await loop.connect(address).close() }
        }
        cluster.machine(2).start()
        try alone.waitReady()
        expectTrue(try cluster.ask(MetadataRequest(), version: 12, of: alone).brokers.count > 0)
    }

    @Test func `a node that comes back elsewhere after a crash of all is taken in`() throws {
        let cluster = try NodeCluster(seed: 7)
        for machine in cluster.machines { machine.kill() }
        let elsewhere = SocketAddress(host: "node2", port: 5002)
        for machine in cluster.machines {
            machine.move(2, to: elsewhere)
            machine.start()
        }
        for machine in cluster.machines { try machine.waitReady() }
        try cluster.eventually("its new address is known") {
            cluster.up.allSatisfy { $0.image.broker(2)?.registration.raft.port == 5002 }
        }
    }

    @Test func `the first topic of a new cluster waits for the node that registers last`() throws {
        let cluster = try NodeCluster(seed: 5, starts: false)
        for other in ["node1", "node2"] {
            cluster.simulation.network.clog(from: "node3", to: other, by: .milliseconds(50))
        }
        for machine in cluster.machines { machine.start() }
        try cluster.eventually("one serves") { !cluster.up.isEmpty }
        let first = cluster.up[0]
        try #require(first.image.brokers.count < 3)
        let topic = try unwrap(try cluster.metadata(of: ["t"], by: first).topics.first)
        expectEqual(topic.errorCode, ErrorCode.none.rawValue)
        expectEqual(topic.partitions.first?.replicaNodes.sorted(), [1, 2, 3])
    }

    /// Five nodes, of which the last two have just been started with empty disks.
    private static func growing(seed: UInt64) throws -> NodeCluster {
        let cluster = try NodeCluster(5, seed: seed)
        let (fourth, fifth) = (cluster.machine(4), cluster.machine(5))
        for machine in [fourth, fifth] {
            machine.kill()
            machine.damage = { try $0.removeTree("/data") }
        }
        let admin = try unwrap(cluster.machine(1).node).admin
        try cluster.eventually("their disks are given up") {
            [4, 5].allSatisfy { id in
                (try? cluster.perform { _ in await admin.replaceNode(id) }) == .done
            }
        }
        try cluster.eventually("they vote no more") { (try? Self.voters(cluster)) == [1, 2, 3] }
        for machine in [fourth, fifth] { machine.start() }
        return cluster
    }

    @Test(arguments: 21...sized(21, full: 24) as ClosedRange<UInt64>)
    func `once five are configured to vote, two of the first three may go`(seed: UInt64) throws {
        let cluster = try Self.growing(seed: seed)
        let third = cluster.machine(3)
        let admin = try unwrap(third.node).admin
        try cluster.eventually("all five vote") {
            let reported = try? cluster.perform { _ in await admin.members() }
            return reported?.members.allSatisfy(\.isVoter) == true
        }
        for id: NodeID in [1, 2] { cluster.machine(id).kill() }
        try cluster.eventually("the others fence them", seconds: 10) {
            third.image.brokers.filter(\.isFenced).map(\.id) == [1, 2]
        }
    }

    @Test func `a newcomer votes on the metadata though another died on its way in`() throws {
        let cluster = try Self.growing(seed: 9)
        let fifth = cluster.machine(5)
        try fifth.waitReady()
        fifth.kill()
        try cluster.eventually("the other votes", seconds: 30) {
            (try? Self.voters(cluster))?.contains(4) == true
        }
    }

    @Test func `a node that was given up while it was down comes back with its disk`() throws {
        let cluster = try NodeCluster(seed: 10)
        let third = cluster.machine(3)
        try cluster.createTopic("t", on: [[1, 2, 3]])
        third.kill()
        let admin = try unwrap(cluster.machine(1).node).admin
        try cluster.eventually("its disk is given up") {
            (try? cluster.perform { _ in await admin.replaceNode(3) }) == .done
        }
        try cluster.eventually("it votes no more") { (try? Self.voters(cluster)) == [1, 2] }
        _ = cluster.simulation.run(for: .seconds(20))
        third.start()
        try third.waitReady()
        try cluster.eventually("it votes") { (try? Self.voters(cluster))?.contains(3) == true }
        try cluster.waitPlaced("t", on: [1, 2, 3])
    }

    @Test func `late heartbeats of a process that is gone do not undo its replacement`() throws {
        let cluster = try NodeCluster(seed: 10)
        let admin = try unwrap(cluster.machine(1).node).admin
        let leader = try unwrap(try cluster.perform { _ in await admin.metadataLeader() })
        let leading = try unwrap(cluster.machine(leader).node).admin
        let lost = cluster.machine(leader == 3 ? 2 : 3)
        let id = lost.id
        cluster.simulation.network.partition("node\(id)", "node\(leader)")
        _ = cluster.simulation.run(for: .milliseconds(300))
        lost.kill()
        lost.disk.replace()
        try cluster.eventually("its disk is given up") {
            (try? cluster.perform { _ in await leading.replaceNode(id.rawValue) }) == .done
        }
        cluster.simulation.network.heal("node\(id)", "node\(leader)")
        _ = cluster.simulation.run(for: .seconds(3))
        expectEqual(leading.image.broker(id)?.mayBeReplaced, true)
        lost.start()
        try lost.waitReady()
    }

    @Test func `a new disk that loses its power before its log has a record joins again`() throws {
        let cluster = try NodeCluster(seed: 15)
        let third = cluster.machine(3)
        third.kill()
        third.disk.replace()
        let admin = try unwrap(cluster.machine(1).node).admin
        try cluster.eventually("its disk is given up") {
            (try? cluster.perform { _ in await admin.replaceNode(3) }) == .done
        }
        try cluster.eventually("it votes no more") { (try? Self.voters(cluster)) == [1, 2] }
        third.start()
        try cluster.eventually("it has a log") { (try? third.endsOfLog())?.isEmpty == false }
        third.disk.failure = { operation, path in
            operation == .write && path.hasPrefix("/data/wal/") ? .noSpace : nil
        }
        // Longer than it waits for its registration to arrive in its own image.
        _ = cluster.simulation.run(for: MetadataService.timeout.rawValue + .seconds(10))
        expectTrue(!third.hasFiles(of: MetadataPartition.id.topic))
        third.disk.cutPower()
        third.kill()
        third.disk.failure = nil
        third.start()
        try third.waitReady()
        try cluster.eventually("it votes") { (try? Self.voters(cluster))?.contains(3) == true }
    }

    @Test func `who is cut off from the metadata's leader alone leads nothing clients need`() throws
    {
        let cluster = try NodeCluster(seed: 11)
        let admin = try unwrap(cluster.machine(1).node).admin
        let leader = try unwrap(try cluster.perform { _ in await admin.metadataLeader() })
        let others = [1, 2, 3].filter { $0 != leader }
        let (lost, successor) = (others[0], others[1])
        try cluster.createTopic("t", on: [[lost, successor, leader]])
        let led = { cluster.machine(successor).partition("t")?.leadership.leader }
        try cluster.eventually("it leads") { led() == lost }
        cluster.simulation.network.partition("node\(lost)", "node\(leader)")
        try cluster.eventually("another leads", seconds: 30) { led() != lost }
        let reported = try cluster.metadata(of: ["t"], by: cluster.machine(leader))
        #expect(reported.topics.first?.partitions.first?.leaderId != -1)
    }

    @Test(arguments: [false, true])
    func `a node that waits to register gives files of its log back, unless one is damaged`(
        isDamaged: Bool
    ) throws {
        let cluster = try NodeCluster(seed: 11)
        let admin = try unwrap(cluster.machine(1).node).admin
        let leader = try unwrap(try cluster.perform { _ in await admin.metadataLeader() })
        let others = cluster.machines.filter { $0.id != leader }
        let (waiting, leading) = (others[0], others[1])
        try cluster.createTopic("t", on: [[leading.id, waiting.id, leader]])
        try cluster.waitPlaced("t", on: [leading.id, waiting.id, leader])
        try waiting.stop()
        let oldest = try unwrap(try waiting.endsOfLog().keys.min())
        if isDamaged { waiting.disk.damage(oldest) { $0[8_192] ^= 0x5A } }
        cluster.simulation.network.partition("node\(waiting.id)", "node\(leader)")
        waiting.start()
        _ = cluster.simulation.run(for: .seconds(2))
        // Twice what the log may hold.
        let value = ByteSlice(String(repeating: "v", count: 64 << 10))
        for _ in 0..<64 {
            _ = try cluster.ask(ProduceRequest(value, to: "t", 0), version: 9, of: leading)
            _ = cluster.simulation.run(for: .milliseconds(20))
        }
        expectNil(waiting.node)
        expectEqual(waiting.disk.exists(oldest), isDamaged)
        cluster.simulation.network.heal("node\(waiting.id)", "node\(leader)")
        try waiting.waitReady()
        try cluster.eventually("the file is given back") { !waiting.disk.exists(oldest) }
        try expectEqual(cluster.content(of: "t", on: waiting).count, 64)
    }

    /// As after a mistake in a configuration, which an operator corrects.
    @Test(arguments: [[2, 3], [1, 2, 3], [2], [1]] as [[NodeID]])
    func `new nodes that could not reach each other form a cluster after a restart`(
        restarted: [NodeID]
    ) throws {
        let cluster = try NodeCluster(seed: 12, starts: false)
        cluster.simulation.network.partition("node2", "node3")
        for machine in cluster.machines { machine.start() }
        // The first node has reached both others, and begins.
        _ = cluster.simulation.run(for: .seconds(20))
        expectTrue(cluster.machines.allSatisfy { $0.node == nil && $0.failure == nil })
        for id in restarted { cluster.machine(id).kill() }
        cluster.simulation.network.heal("node2", "node3")
        for id in restarted { cluster.machine(id).start() }
        for machine in cluster.machines { try machine.waitReady() }
    }

    @Test func `a late message of an earlier incarnation does not keep a node out`() throws {
        let cluster = try NodeCluster(seed: 14)
        let second = cluster.machine(2)
        let old = try unwrap(second.image.broker(2)).registration
        second.kill()
        second.start()
        try second.waitReady()
        let metadata = try unwrap(cluster.machine(1).node).admin.metadata
        // A registration that the old incarnation sent, and that was delayed for long.
        let late = MetadataCommand(.registerBroker(old, clusterID: "simulated-cluster-0001"))
        let response = try cluster.perform { _ in try await metadata.write(late) }
        guard case .brokerEpoch = response else { throw response.failure }
        _ = cluster.simulation.run(for: .seconds(20))
        for machine in cluster.up {
            let known = try unwrap(machine.image.broker(2))
            expectTrue(!known.isFenced)
            expectTrue(known.registration.incarnation != old.incarnation)
        }
    }

    @Test func `a node that is not to come back is removed once it has no replicas`() throws {
        let cluster = try NodeCluster(4, seed: 13)
        let leaving = cluster.machine(4)
        try cluster.createTopic("t", on: [[1, 2, 4]])
        let admin = try unwrap(cluster.machine(1).node).admin
        let remove = { try cluster.perform { _ in await admin.removeNode(4) } }
        try expectEqual(cluster.reassign("t", to: [1, 2, 3]), ErrorCode.none)
        try cluster.waitPlaced("t", on: [1, 2, 3])
        guard case .refused(let alive) = try remove() else {
            Issue.record("a node that is alive is removed")
            return
        }
        expectContains(alive, "alive")
        leaving.kill()
        try expectEqual(cluster.reassign("t", to: [1, 2, 4]), ErrorCode.none)
        guard case .refused(let needed) = try remove() else {
            Issue.record("a node with replicas is removed")
            return
        }
        expectContains(needed, "1 partitions")
        try expectEqual(cluster.reassign("t", to: nil), ErrorCode.none)
        try cluster.eventually("it is removed") { (try? remove()) == .done }
        try expectEqual(Self.voters(cluster), [1, 2, 3])
        try cluster.eventually("all know") { cluster.up.allSatisfy { $0.image.broker(4) == nil } }
        try expectEqual(remove(), .unknownNode)
        // Two of three are a majority again.
        cluster.machine(3).kill()
        try cluster.createTopic("u", on: [[1, 2]])
    }

    private static func voters(_ cluster: NodeCluster) throws -> [NodeID] {
        let shard = try unwrap(cluster.machine(1).node).admin.shards[0]
        return try cluster.perform { _ in
            let found: [TopicPartition: [NodeID]] = await shard.readEach {
                GroupMembers($0.replica.info.membership).voters
            }
            return found[MetadataPartition.id] ?? []
        }
    }
}

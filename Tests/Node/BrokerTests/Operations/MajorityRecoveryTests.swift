import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import Inspection
@testable import NodeCore
@testable import Operations

/// `recover` on simulated machines, and the nodes that start after it.
struct MajorityRecoveryTests {
    private let first = ByteSlice("the first record")

    /// With one record in the topic `t`, on the nodes 1 to 3.
    private func cluster(
        _ count: Int,
        change: (inout Node.Settings) -> Void = { _ in }
    ) throws -> NodeCluster {
        let cluster = try NodeCluster(count, seed: 31, change: change)
        try cluster.createTopic("t", on: [[3, 2, 1]])
        try cluster.waitPlaced("t", on: [3, 2, 1])
        try produce(first, in: cluster)
        _ = cluster.simulation.run(for: .seconds(1))
        return cluster
    }

    private func produce(_ value: ByteSlice, in cluster: NodeCluster) throws {
        let leader = try unwrap(cluster.machine(3).partition("t")).leadership.leader
        let request = ProduceRequest(value, to: "t", 0)
        let response = try cluster.ask(request, version: 9, of: cluster.machine(leader))
        try #require(response.responses[0].partitionResponses[0].errorCode == 0)
    }

    @Test func `a kept topic and its name's next one both survive`() throws {
        let cluster = try cluster(3)
        let act = try cluster.deleteAndKeep("t")
        try cluster.createTopic("t", on: [[3, 2, 1]])
        try produce(ByteSlice("new"), in: cluster)
        _ = cluster.simulation.run(for: .seconds(1))
        try cluster.recoverAndStart([1])
        try cluster.bringBack(act, as: "first")
        try expectEqual(cluster.content(of: "first", on: cluster.machine(1)), [first])
        try expectEqual(cluster.content(of: "t", on: cluster.machine(1)), [ByteSlice("new")])
    }

    @Test func `empty nodes with the old configuration join the survivor`() throws {
        let cluster = try cluster(5)
        try cluster.recoverAndStart([1])
        for machine in cluster.machines.dropFirst() {
            machine.disk.replace()
            machine.start()
        }
        for machine in cluster.machines { try machine.waitReady() }
        try cluster.eventually("they are one cluster", seconds: 10) {
            cluster.machines.allSatisfy { $0.topic("t") != nil && $0.image.brokers.count == 5 }
        }
        try cluster.eventually("the topic has its three replicas again", seconds: 30) {
            let assignment = cluster.machine(1).partition("t")?.assignment
            return assignment?.replicas.count == 3 && assignment?.isMoving == false
                && !cluster.machine(1).image.recovery.lacksReplicas
        }
        // From then on the operator decides.
        _ = try cluster.reassign("t", to: [2])
        _ = cluster.simulation.run(for: .seconds(5))
        try cluster.waitPlaced("t", on: [2])
    }

    @Test func `new nodes found their cluster beside a node with another cluster name`() throws {
        let cluster = try NodeCluster(5, seed: 32, starts: false) {
            if $0.broker.nodeID == 1 { $0.cluster?.clusterID = "other" }
        }
        for machine in cluster.machines { machine.start() }
        for machine in cluster.machines.dropFirst() { try machine.waitReady() }
        expectEqual(cluster.up.map(\.id), [2, 3, 4, 5])
    }

    @Test func `new nodes found no cluster while a configured node refuses them`() throws {
        let cluster = try NodeCluster(5, seed: 32, starts: false) {
            if $0.broker.nodeID == 1 { $0.cluster?.admitsByCertificate = false }
        }
        cluster.machine(1).configure(nodes: 1)
        for machine in cluster.machines { machine.start() }
        _ = cluster.simulation.run(for: .seconds(15))
        expectEqual(cluster.up.map(\.id), [1])
        cluster.machine(1).kill()
        for machine in cluster.machines.dropFirst() { try machine.waitReady() }
    }

    @Test func `survivors reach each other at their configured addresses`() throws {
        let cluster = try cluster(5) {
            $0.cluster?.raftAdvertised = SocketAddress(host: "nowhere", port: 5001)
        }
        try cluster.recoverAndStart([1, 2])
        try cluster.waitPlaced("t", on: [1, 2])
    }

    @Test func `of logs that end alike, one that abstains is kept before a damaged one`() throws {
        let cluster = try cluster(3)
        var id = ByteWriter(capacity: 16)
        id.write(try unwrap(cluster.machine(1).topic("t")).id)
        let topicID = id.finishContiguous().withUnsafeBytes { Array($0) }
        for machine in cluster.machines { machine.kill() }
        let saved = try cluster.saveStates(of: [1, 2]).map {
            Array(cluster.machine(1).disk.contents($0).dropFirst(4))
        }
        func source(_ conditions: SurvivorState.Replica.Condition...) throws -> NodeID? {
            let states = try zip(saved, conditions).map { body, condition in
                var body = body
                // A replica begins with its topic id, and its condition is the last of its 45 bytes.
                body[try unwrap(body.firstRange(of: topicID)).lowerBound + 44] =
                    condition.rawValue
                var file = ByteWriter(capacity: body.count + 4)
                file.write(body.withUnsafeBytes { CRC32C.checksum($0) })
                file.write(ByteSlice(body))
                return try SurvivorState(decoding: file.finishContiguous())
            }
            let plan = try RecoveryPlan(states, resetsLostPartitions: false)
            let partition = try unwrap(plan.partitions.first { $0.id.topic == "t" })
            expectEqual((partition.outcome == .complete), conditions.allSatisfy { $0 == .intact })
            return partition.source
        }
        try expectEqual(source(.intact, .intact), 1)
        try expectEqual(source(.abstaining, .intact), 2)
        try expectEqual(source(.damaged, .abstaining), 2)
        try expectEqual(source(.abstaining, .damaged), 1)
    }

    @Test(arguments: [true, false])
    func `an interrupted recovery can be run again`(cutsPower: Bool) throws {
        let cluster = try cluster(3)
        let survivor = cluster.machine(1)
        let disk = survivor.disk
        try cluster.flush(survivor)
        let second = ByteSlice("only in the write-ahead log")
        try produce(second, in: cluster)
        _ = cluster.simulation.run(for: .seconds(1))
        for machine in cluster.machines { machine.kill() }
        let original = disk.paths.sorted().map { ($0, ByteSlice(disk.contents($0))) }
        let plan = cluster.planID(in: try cluster.runTool(on: 1) { try cluster.recover($0) })
        var refusals = 0
        for changes in stride(from: 1, to: 10_000, by: cutsPower ? 2 : 3) {
            disk.replace()
            let isDone = try cluster.runTool(on: 1) { disk in
                for (path, bytes) in original {
                    try disk.createDirectory(FileSystem.parent(of: path))
                    try disk.replaceAtomically(path, with: bytes)
                }
                if cutsPower { disk.changesUntilPowerCut = changes }
                if !cutsPower { disk.changesUntilKill = changes }
                return (try? cluster.recover(disk, apply: plan)) != nil
            }
            disk.changesUntilPowerCut = .max
            if cluster.runTool(on: 1, { $0.exists("/data/repair-journal") }) {
                survivor.start()
                #expect(throws: DataDirectoryError.self) { try survivor.waitReady() }
                survivor.kill()
                refusals += 1
            }
            _ = try cluster.runTool(on: 1) { try cluster.recover($0, apply: plan) }
            survivor.start()
            try survivor.waitReady()
            let served = try cluster.content(of: "t", on: survivor)
            expectEqual(served, [first, second], "after \(changes) changes")
            survivor.kill()
            if isDone { break }
        }
        #expect(refusals > 0)
    }
}

import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import ControlPlane
@testable import NodeCore
@testable import Operations
@testable import Partitions

struct WrongClockTests {
    private static let year: Int64 = 365 * 86_400_000

    /// With five records that are kept for a minute.
    private func makeCluster(
        _ count: Int,
        _ configs: [String: String] = [:]
    ) throws -> TieredCluster {
        let cluster = try TieredCluster(count)
        try cluster.waitForLevel4()
        let usual = ["remote.storage.enable": "false", "retention.ms": "60000"]
        try cluster.createTopic(TieredCluster.topic, usual.merging(configs) { $1 })
        try cluster.produce(5)
        cluster.run(seconds: 2)
        return cluster
    }

    private func setClocks(of cluster: TieredCluster, to error: Int64) {
        for machine in cluster.nodes.up { machine.platform?.wallOffsetMilliseconds = error }
    }

    @Test(arguments: [1, 3])
    func `clocks that jump together delete nothing, across restarts too, until they are set right`(
        count: Int
    ) throws {
        let cluster = try makeCluster(count)
        let all = cluster.nodes.machines.map(\.id)
        setClocks(of: cluster, to: 3 * Self.year)
        cluster.run(seconds: 3)
        for node in all { try cluster.restart(node, clockError: 3 * Self.year) }
        cluster.run(seconds: 65)
        try expectEqual(cluster.starts(), all.map { _ in 0 })
        expectEqual(cluster.nodesWithClockWarning, all)
        setClocks(of: cluster, to: 0)
        try cluster.wait("retention resumes", seconds: 5) {
            try cluster.starts() == all.map { _ in 5 }
        }
        cluster.run(seconds: 2)
        expectEqual(cluster.nodesWithClockWarning, [])
    }

    @Test(arguments: [false, true], ["false", "true"])
    func `one node's clock expires nothing, and the others go on`(
        restarts: Bool,
        isTiered: String
    ) throws {
        let cluster = try makeCluster(3, ["remote.storage.enable": isTiered])
        cluster[1].platform?.wallOffsetMilliseconds = 3_600_000
        if restarts { try cluster.restart(1, clockError: 3_600_000) }
        cluster.run(seconds: 20)
        expectTrue(try cluster.starts() == [0, 0, 0] && cluster.nodesWithClockWarning == [1])
        guard isTiered == "false" else { return }
        try cluster.wait("the others expire") { try cluster.starts() == [0, 5, 5] }
    }

    @Test func `a leader whose clock is behind stamps records with the cluster's time`() throws {
        let cluster = try makeCluster(3, ["message.timestamp.type": "LogAppendTime"])
        try cluster.wait("the first expire", seconds: 70) { try cluster.starts() == [5, 5, 5] }
        cluster[try cluster.leader()].platform?.wallOffsetMilliseconds = -Self.year
        try cluster.produce(5)
        cluster.run(seconds: 5)
        setClocks(of: cluster, to: 0)
        cluster.run(seconds: 5)
        try expectEqual(cluster.starts(), [5, 5, 5])
    }

    @Test func `after an accepted jump, records and acts last their whole time`() throws {
        let cluster = try makeCluster(1)
        try cluster.alterBroker(nil, "undo.retention.ms", "60000")
        try cluster.createTopic("deleted", ["remote.storage.enable": "false"])
        try cluster.nodes.deleteTopic("deleted")
        setClocks(of: cluster, to: Self.year)
        cluster.run(seconds: 3)
        let time = cluster.nodes.simulation.clock.wallMilliseconds + Self.year
        try cluster.alterBroker(nil, "clock.accepted.time", "\(time / 1_000)")
        cluster.run(seconds: 2)
        try cluster.restart(1, clockError: Self.year)
        cluster.run(seconds: 45)
        expectTrue(try cluster.starts() == [0] && cluster[1].image.undo.count == 1)
        expectEqual(cluster.nodesWithClockWarning, [])
        try cluster.wait("both expire", seconds: 20) {
            try cluster.starts() == [5] && cluster[1].image.undo.count == 0
        }
    }

    @Test func `a node that was down for long takes the time of those that ran`() throws {
        let cluster = try makeCluster(3)
        cluster[3].kill()
        for node: NodeID in [1, 2] { cluster[node].platform?.wallOffsetMilliseconds = Self.year }
        let time = cluster.nodes.simulation.clock.wallMilliseconds + Self.year
        cluster.run(seconds: 10)
        try cluster.alterBroker(nil, "clock.accepted.time", "\(time / 1_000)")
        cluster.run(seconds: 2)
        // The acceptance itself must not be what convinces it.
        try cluster.alterBroker(nil, "clock.accepted.time", "0")
        try cluster.restart(3, clockError: Self.year)
        cluster.run(seconds: 3)
        expectTrue(try cluster.starts() == [0, 0, 0] && cluster.nodesWithClockWarning == [])
        try cluster.wait("all expire", seconds: 70) { try cluster.starts() == [5, 5, 5] }
    }

    @Test func `a jump is not forgotten with a damaged record, until the clock is accepted`() throws
    {
        let cluster = try makeCluster(1)
        setClocks(of: cluster, to: 12 * 3_600_000)
        cluster.run(seconds: 3)
        cluster[1].disk.damage("/data/clock") { $0 = [UInt8](repeating: 7, count: $0.count) }
        for _ in 0..<2 {
            try cluster.restart(1, clockError: 12 * 3_600_000)
            cluster.run(seconds: 10)
            try expectEqual(cluster.starts(), [0])
            expectEqual(cluster.nodesWithClockWarning, [1])
        }
        let time = cluster.nodes.simulation.clock.wallMilliseconds + 12 * 3_600_000
        try cluster.alterBroker(nil, "clock.accepted.time", "\(time / 1_000)")
        cluster.run(seconds: 45)
        try expectEqual(cluster.starts(), [0])
        expectEqual(cluster.nodesWithClockWarning, [])
        try cluster.wait("the records expire", seconds: 30) { try cluster.starts() == [5] }
    }

    @Test(arguments: [false, true])
    func `a node with a damaged record takes the time of its peers`(hasJumped: Bool) throws {
        let cluster = try makeCluster(3)
        let error: Int64 = hasJumped ? 12 * 3_600_000 : 0
        setClocks(of: cluster, to: error)
        cluster.run(seconds: 3)
        cluster[1].disk.damage("/data/clock") { $0 = [UInt8](repeating: 7, count: $0.count) }
        try cluster.restart(1, clockError: error)
        cluster.run(seconds: 70)
        try expectEqual(cluster.starts(), hasJumped ? [0, 0, 0] : [5, 5, 5])
        expectEqual(cluster.nodesWithClockWarning, hasJumped ? [1, 2, 3] : [])
    }

    @Test func `a trusted time that cannot be read or stored is reported, and stored later`()
        async throws
    {
        let result = await #expect(processExitsWith: .success, observing: [\.standardErrorContent])
        {
            let cluster = try NodeCluster(1, seed: 1) { $0.cluster = nil }
            let state = try unwrap(cluster.machine(1).node).admin.cluster
            Logger.configure(level: .warning, format: .text)
            let disk = cluster.machine(1).disk
            let old = disk.contents("/data/clock")
            disk.failure = { _, path in path.hasPrefix("/data/clock") ? .inputOutput : nil }
            let keeper = ClockKeeper(state, worker: state.dataDisk.coldReader)
            try cluster.perform { _ in await keeper.start() }
            _ = cluster.simulation.run(for: .seconds(3))
            try #require(disk.contents("/data/clock") == old)
            disk.failure = { operation, path in
                operation == .write && path.hasPrefix("/data/clock") ? .inputOutput : nil
            }
            _ = cluster.simulation.run(for: .seconds(3))
            try #require(disk.contents("/data/clock") == old)
            disk.failure = nil
            _ = cluster.simulation.run(for: .seconds(2))
            try #require(disk.contents("/data/clock") != old)
            withExtendedLifetime(keeper) {}
        }
        let text = String(decoding: try unwrap(result).standardErrorContent, as: UTF8.self)
        let lines = text.split(separator: "\n")
        expectEqual(lines.count { $0.contains("/data/clock is unreadable") }, 1, "\(text)")
        expectEqual(lines.count { $0.contains("trusted time cannot be stored") }, 1, "\(text)")
    }

    @Test func `retention goes on beside nodes that do not say their time`() throws {
        let cluster = try TieredCluster(3) {
            if $0.broker.nodeID > 1 { $0.broker.maxFeatureLevel = .level3 }
        }
        try cluster.createTopic(
            TieredCluster.topic,
            ["remote.storage.enable": "false", "retention.ms": "3000"]
        )
        try cluster.produce(5)
        try cluster.wait("all expire") { try cluster.starts() == [5, 5, 5] }
        expectEqual(cluster.nodesWithClockWarning, [])
    }
}

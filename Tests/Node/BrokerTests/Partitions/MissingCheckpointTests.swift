import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import NodeCore

/// Segments that no checkpoint names may be the only copy of their records.
struct MissingCheckpointTests {
    private static let directory = "/data/topics/t-0"
    private static let segment = directory + "/00000000000000000000.log"
    private static let value = ByteSlice([UInt8](repeating: 7, count: 100_000))

    /// Leaves the write-ahead log with neither the first records of "t" nor references to them.
    private func filledCluster(
        _ replicas: [NodeID],
        seed: UInt64,
        _ writesDirectly: Bool
    ) throws -> NodeCluster {
        let cluster = try NodeCluster(replicas.count, seed: seed) {
            $0.broker.directWrites =
                writesDirectly ? .fixed(threshold: 90_000, leastEntryBytes: 90_000) : .never
        }
        func fill(_ topic: String, with value: ByteSlice, count: Int) throws {
            try cluster.createTopic(topic, on: [replicas])
            for _ in 0..<count {
                let response = try cluster.ask(ProduceRequest(value, to: topic, 0), version: 9)
                try #require(response.responses[0].partitionResponses[0].errorCode == 0)
            }
        }
        try fill("t", with: Self.value, count: 40)
        if writesDirectly { try fill("filler", with: Self.value.prefix(40_000), count: 100) }
        return cluster
    }

    private func restart(
        _ machine: Machine,
        renaming old: String,
        to new: String
    ) throws {
        try machine.stop()
        machine.damage = { try $0.rename(Self.directory + old, to: Self.directory + new) }
        machine.start()
        try machine.waitReady()
    }

    @Test(arguments: [false, true])
    func `the only replica keeps its segments, and serves them once the file is back`(
        writesDirectly: Bool
    ) throws {
        let cluster = try filledCluster([1], seed: 61, writesDirectly)
        let machine = cluster.machine(1)
        try restart(machine, renaming: "/checkpoint", to: "/aside")
        _ = cluster.simulation.run(for: .seconds(10))
        #expect(machine.disk.contents(Self.segment).count > 40 * Self.value.count)
        let refused = try cluster.ask(ProduceRequest(Self.value, to: "t", 0), version: 9)
        #expect(refused.responses[0].partitionResponses[0].errorCode != 0)
        try restart(machine, renaming: "/aside", to: "/checkpoint")
        try cluster.eventually("all records can be read", seconds: 10) {
            machine.partition("t")?.leadership.leader == 1
                && (try? cluster.content(of: "t", on: machine))?.count == 40
        }
    }

    @Test(arguments: [false, true])
    func `one of three replicas is refilled`(writesDirectly: Bool) throws {
        let cluster = try filledCluster([1, 2, 3], seed: 62, writesDirectly)
        let machine = cluster.machine(3)
        try restart(machine, renaming: "/checkpoint", to: "/aside")
        _ = cluster.simulation.run(for: .seconds(10))
        try expectEqual(cluster.content(of: "t", on: machine).count, 40)
        expectTrue(!machine.disk.exists(Self.segment))
    }
}

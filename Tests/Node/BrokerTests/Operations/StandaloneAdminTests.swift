import Admin
import Bytes
import Platform
import TestSupport
import Testing

@testable import Broker
@testable import Operations

@Suite(.serialized, .timeLimit(.minutes(10))) struct `A standalone node's view of itself` {
    /// Asks on a loop, as the admin server does.
    private func ask<T: Sendable>(
        _ node: TestNode,
        _ question: @escaping @Sendable (NodeAdmin) async -> T
    ) async -> T {
        let admin = node.node.admin
        return await Task(executorPreference: TestNode.platform.loops[0]) {
            await question(admin)
        }.value
    }

    @Test func `it leads what there is, and reports the offsets`() async throws {
        let node = try await TestNode.start()
        defer { TestNode.remove(node.directory) }
        try await node.client { client in
            try await client.createTopic("t", partitions: 2)
            for _ in 0..<3 { _ = try await client.produce(ByteSlice([1, 2, 3]), to: "t", 1) }
        }
        let partitions = await ask(node) { await $0.partitions() }
        expectEqual(partitions.map(\.topic), ["__chronik_metadata", "t", "t"])
        expectTrue(partitions.allSatisfy { $0.leader == 1 && $0.leaderEpoch >= 1 })
        expectTrue(partitions.allSatisfy { $0.replicas == [1] && $0.inSyncReplicas == [1] })
        expectEqual(partitions.map(\.highWatermark)[1...], [0, 3])
        let members = await ask(node) { await $0.members() }
        expectEqual(members.clusterID, node.node.clusterID)
        expectEqual(members.metadataLeader, 1)
        expectEqual(members.members.map(\.kafkaAddress), ["\(node.node.address)"])
        expectTrue(await ask(node) { await $0.health() }.isHealthy)
        await expectEqual(ask(node) { await $0.readiness() }, .ready)
        try await node.stop()
    }

    @Test func `leaderships stay where they are`() async throws {
        let node = try await TestNode.start()
        defer { TestNode.remove(node.directory) }
        try await node.client { try await $0.createTopic("t") }
        func transfer(_ topic: String, _ partition: Int32, _ to: Int32) async -> LeadershipTransfer
        {
            await ask(node) {
                await $0.transferLeadership(topic: topic, partition: partition, to: to)
            }
        }
        await expectEqual(transfer("t", 0, 1), .alreadyLeader)
        await expectEqual(transfer("t", 0, 2), .notAReplica(replicas: [1]))
        await expectEqual(transfer("t", 1, 1), .unknownPartition)
        await expectEqual(transfer("u", 0, 1), .unknownPartition)
        try await node.stop()
    }

    @Test func `a node that stops is not ready`() async throws {
        let node = try await TestNode.start()
        defer { TestNode.remove(node.directory) }
        try await node.stop()
        await expectEqual(
            ask(node) { await $0.readiness() },
            .notReady(reason: "the node is stopping")
        )
    }

    @Test func `a partition that could not be started is leaderless`() async throws {
        let first = try await TestNode.start()
        defer { TestNode.remove(first.directory) }
        try await first.client { client in
            try await client.createTopic("t", partitions: 2)
            _ = try await client.produce(ByteSlice([1]), to: "t", 1)
        }
        try await first.stop()
        let wreck = try first.wreck()
        defer { TestNode.remove(wreck) }
        // A file where the partition's directory should be.
        let path = wreck + "/topics/t-1"
        try TestNode.platform.files.removeTree(path)
        try TestNode.platform.files.replaceAtomically(path, with: ByteSlice([0]))
        let second = try await TestNode.start(wreck)
        let health = await ask(second) { await $0.health() }
        expectEqual(
            health.issues,
            [
                .offline(node: 1, topic: "t", partition: 1), .leaderless(topic: "t", partition: 1),
            ]
        )
        let found = await ask(second) { await $0.partitions() }
        expectEqual(found.map(\.leader), [1, 1, nil])
        await ask(second) { await $0.sampleMetrics() }
        let text = second.node.metrics.prometheusText()
        expectContains(text, "\nchronik_leaderless_partitions 1\n")
        let activeGroups = ["chronik_raft_active_groups", "chronik_raft_awake_groups"].map { name in
            text.split(separator: "\n").first { $0.hasPrefix(name) }?.dropFirst(name.count)
        }
        expectTrue(activeGroups[0] != nil && activeGroups[0] == activeGroups[1])
        try await second.stop()
    }
}

import Bytes
import ClusterMetadata
import Inspection
import KafkaMessages
import KafkaProtocol
import KafkaWire
import LogStorage
import Mirroring
import NodeCore
import Platform
import Raft
import RaftRuntime
import ShareDelivery
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import Operations
@testable import Partitions

/// A repair moves the checkpoint past commands that only the WAL has.
struct RepairedCommandsTests {
    private static let id = TopicPartition(topic: "t", partition: 0)

    /// What the node has of the partition after the commands, a kill, and the repair of its directory.
    private func repaired(
        after commands: [PartitionCommand]
    ) throws -> (sections: CheckpointSections, features: FeatureSections, producers: Int) {
        // From level 4 on, a mirror's log that no link explains is promoted.
        let cluster = try NodeCluster(1, seed: 82) {
            ($0.cluster, $0.broker.maxFeatureLevel) = (nil, .level3)
        }
        let machine = cluster.machine(1)
        try cluster.makeTopics(["t"], on: [[1]])
        var request = ProduceRequest(ByteSlice(), to: "t", 0)
        let batch = RecordBatch.of("a", producer: 7)
        request.topicData[0].partitionData[0].records = ByteRope(batch.bytes)
        let response = try cluster.ask(request, version: 9)
        try #require(response.responses[0].partitionResponses[0].errorCode == 0)
        try cluster.flush(machine)
        for shard in try unwrap(machine.node).admin.shards {
            for payload in commands.map({ RaftPayload($0.encoded()) }) {
                try cluster.perform { _ in try await shard.propose(payload, to: Self.id) }
            }
        }
        machine.kill()

        let tool = SimulatedPlatform(cluster.simulation, host: "tool", files: machine.disk)
        try machine.disk.replaceAtomically(
            "/data/topics/t-0/partition.metadata",
            with: ByteSlice("damaged")
        )
        try DirectoryRepair("/data", files: machine.disk)
            .apply(now: cluster.simulation.clock.wall)
        tool.end()
        machine.start()
        try machine.waitReady()
        let found = try unwrap(machine.node).admin.shards.compactMap { shard in
            try cluster.perform { _ in
                await shard.readEach {
                    ($0.log.sections, $0.log.features, $0.log.producers.producers.count)
                }[
                    Self.id
                ]
            }
        }
        return try unwrap(found.first)
    }

    @Test(arguments: [false, true])
    func `a mirror keeps its link, and its promotion`(isPromoted: Bool) throws {
        var mirror = MirrorCheckpoint(linkID: .zero, origin: 0, completeAt: 5)
        let copying = mirror
        if isPromoted {
            mirror.stage = .promoted(MirrorPromotion(offset: 1, highestProducerID: 7, aborted: []))
        }
        let (_, kept, producers) = try repaired(
            after: [copying, mirror].map { .feature($0.entry) }
        )
        expectEqual(kept[MirrorSection.self].encoded(), mirror.entry.dropFirst(1))
        expectEqual(producers, (isPromoted ? 0 : 1))
    }

    @Test func `a share group keeps its start`() throws {
        let start = ShareCommand(group: "g", stateEpoch: 1, .start(at: 1))
        try expectEqual(
            repaired(after: [.share(start)]).features[ShareTable.self].groups["g"]?.start,
            1
        )
    }

    @Test func `a restore stays complete`() throws {
        try expectEqual(repaired(after: [.restored(epoch: 3)]).sections.restoreEpoch, 3)
    }
}

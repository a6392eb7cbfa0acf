import KafkaMessages
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing

@testable import Broker
@testable import Partitions
@testable import ShareDelivery

struct JobLossTests {
    @Test func `the warning of an old loss does not return after a restart`() throws {
        let log = try Changelog(seed: 1, [:], isStandalone: true)
        let machine = log.cluster.machine(1)
        func warns() -> Bool {
            machine.node?.partitions.localNode.conditions.all.contains { $0.kind == "jobs_lost" }
                == true
        }
        func propose(_ command: some FeatureCommand) throws {
            _ = try log.inspect(machine) { try? $0.replica.propose(RaftPayload(command.entry)) }
        }
        func restart() throws {
            try machine.stop()
            machine.start()
            try machine.waitReady()
            log.run(5_000)
        }
        try propose(ShareCommand(group: "g", stateEpoch: 1, .start(at: 0)))
        try log.put("job", "1")
        try restart()
        _ = try log.deleteRecords(before: 1)
        try log.wait("the loss is shown and recorded") {
            try log.inspect(machine) { $0.log.features[JobLosses.self] != JobLosses() } == true
                && warns()
        }
        let dayAgo = ClusterTime(log.cluster.clients.clock.wallMilliseconds) - 86_400_000
        try propose(JobLosses.Command(group: "g", loss: .init(count: 1, time: dayAgo)))
        try log.wait("its day is over") { !warns() }
        try restart()
        expectEqual(warns(), false)
    }
}

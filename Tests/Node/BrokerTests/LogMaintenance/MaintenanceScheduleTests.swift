import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import ServerDefaults
import Simulator
import TestSupport
import Testing

@testable import Broker

/// Retention that cannot wait for its periodic check, and warnings of work that falls behind.
struct MaintenanceScheduleTests {
    private func makeLog(_ configs: [String: String] = [:], isStandalone: Bool) throws -> Changelog
    {
        let log = try Changelog(seed: 1, configs, isStandalone: isStandalone) {
            $0.broker.options.retentionCheckMilliseconds = 300_000
            $0.broker.cleaner.backoffMilliseconds = 15_000
        }
        try log.produce([("a", "1"), ("a", "2")])
        for machine in log.cluster.up { try log.cluster.flush(machine) }
        log.run(1_000)
        return log
    }

    private func starts(_ log: Changelog) throws -> [Int64?] {
        try log.cluster.up.map { try log.inspect($0) { $0.log.logStartOffset.rawValue } }
    }

    @Test(arguments: [true, false])
    func `a shortened retention applies at once`(ofTopic: Bool) throws {
        let log = try makeLog(isStandalone: false)
        var config = IncrementalAlterConfigsRequest.AlterableConfig()
        (config.name, config.value) = (ofTopic ? "retention.ms" : "log.retention.ms", "1")
        var resource = IncrementalAlterConfigsRequest.AlterConfigsResource()
        (resource.resourceType, resource.resourceName) = ofTopic ? (2, Changelog.topic) : (4, "")
        resource.configs = [config]
        var request = IncrementalAlterConfigsRequest()
        request.resources = [resource]
        try expectEqual(log.cluster.ask(request, version: 1).responses.first?.errorCode, 0)
        log.run(1_000)
        try expectEqual(log.read(from: log.leader()), [])
        try log.cluster.finalizeHiding()
        log.run(1_000)
        try expectEqual(starts(log), [2, 2, 2])
    }

    @Test func `a limit that current metadata does not confirm is not applied early`() throws {
        let log = try makeLog(isStandalone: true)
        let machine = log.cluster.machine(1)
        let (id, current) = try unwrap(log.inspect(machine) { ($0.id, $0.configuration) })
        let shards = try unwrap(machine.node).admin.shards
        try log.cluster.perform { _ in
            var outdated = current
            outdated.retentionMilliseconds = 1
            for shard in shards { await shard.configure(id, outdated) }
        }
        log.run(2_000)
        try expectEqual(starts(log), [0])
        machine.disk.volume = (total: 100 << 20, usable: machine.disk.usedBytes + 100 << 10)
        try log.put("b", "1")
        try log.cluster.flush(machine)
        log.run(2_000)
        try expectEqual(starts(log), [0], "nor on a full disk")
    }

    @Test(arguments: [true, false])
    func `a filling disk makes retention due`(isFull: Bool) throws {
        let log = try makeLog(isStandalone: true)
        try log.alter(["retention.ms": "1"])
        try log.cluster.finalizeHiding()
        log.run(1_000)
        let machine = log.cluster.machine(1)
        try log.put("b", "1")
        try log.cluster.flush(machine)
        let (disk, used) = (machine.disk, machine.disk.usedBytes)
        disk.volume = (total: 100 << 20, usable: used + 9 << 20)
        log.run(11_000)
        try expectEqual(starts(log), [2])
        expectEqual(machine.condition("disk_almost_full")?.contains("not known yet"), true)
        disk.volume?.usable = used + (isFull ? 100 << 10 : 7 << 20)
        try log.put("c", "1")
        try log.cluster.flush(machine)
        log.run(isFull ? 1_500 : 11_000)
        expectTrue(try starts(log) != [2])
    }

    @Test func `a backlog of compaction and a growing disk are reported until they end`() throws {
        let log = try makeLog(Changelog.compacted, isStandalone: true)
        let machine = log.cluster.machine(1)
        machine.failRewrites(true)
        for minute in 0..<32 {
            if minute == 15 {
                expectNil(machine.condition("compaction_backlog"))
                expectNil(machine.gauge("chronik_disk_full_in_seconds"))
            }
            machine.disk.volume = (total: 1 << 40, usable: (300 - minute) << 30)
            log.run(60_000)
        }
        expectEqual(machine.condition("compaction_backlog")?.contains("changelog-0"), true)
        expectEqual(machine.condition("disk_filling_up")?.contains("full in 4 hours"), true)
        for name in ["chronik_cleaner_backlog_bytes", "chronik_disk_full_in_seconds"] {
            #expect(machine.gauge(name) ?? 0 > 0)
        }
        let ratio = try unwrap(machine.gauge("chronik_topics_disk_free_ratio"))
        expectEqual(Int(100 * ratio), 26)
        machine.failRewrites(false)
        machine.disk.volume = nil
        log.run(30_000)
        expectNil(machine.condition("compaction_backlog"))
        expectNil(machine.condition("disk_filling_up"))
        expectEqual(machine.gauge("chronik_cleaner_backlog_seconds"), 0)
    }
}

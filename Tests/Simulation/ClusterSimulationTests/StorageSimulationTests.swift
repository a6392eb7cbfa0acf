import KafkaHistory
import LogStorage
import Platform
import Simulator
import TestSupport
import Testing

@testable import ClusterSimulation

/// Compaction, damaged files and shared syncs, each in a run that is sure to have them.
extension ClusterSimulationTests {
    /// The first seed that draws such a world; a change of the code may make it another one.
    private func seed(_ faults: ClusterFaults, where fits: (ClusterWorld) -> Bool) throws -> UInt64
    {
        try unwrap(
            scriptedSeeds().first {
                fits(ClusterWorld(ClusterPlan(seed: $0, faults: faults), narrate: nil))
            }
        )
    }

    @Test func `a compacted topic is cleaned on every replica, also on one that was down`() throws {
        let seed = try seed(.kills) { world in
            world.widePartitions.isEmpty
                && world.topics.contains { $0.compaction != nil && $0.replicas == 3 }
        }
        let outcome = play(seed: seed, faults: .kills) { world, _ in
            world.pass(.seconds(1))
            world.nodes[0].kill()
            world.pass(.seconds(3))
        }
        for mark in [CoverageMark.cleaningFinished, .tombstoneDropped] {
            expectTrue(outcome.marks.contains { $0.mark == mark && $0.count > 0 })
        }
    }

    @Test(arguments: [.segmentDamage, .indexDamage, .checkpointDamage] as [ClusterFaults])
    func `damaged files are repaired without an operator`(fault: ClusterFaults) throws {
        let seed = try seed(fault) { world in
            world.widePartitions.isEmpty && world.topics.allSatisfy { $0.keepsReplicas }
        }
        _ = play(seed: seed, faults: fault) { world, _ in
            var damagedFiles = 0
            let damage = FileDamage(world) { line in
                world.record(.fault(line))
                if line.hasPrefix("/data/") { damagedFiles += 1 }
            }
            // A segment gets its indexes only with a checkpoint.
            let ending = fault == .indexDamage ? ".index" : ".log"
            world.expect("every node has segments") {
                world.nodes.allSatisfy { $0.disk.paths.contains { $0.hasSuffix(ending) } }
            }
            for _ in 0..<3 {
                damage.begin(fault)
                world.pass(.milliseconds(500))
            }
            world.expect("a file is damaged") { damagedFiles > 0 }
        }
    }

    @Test func `the check of files finds a segment that is missing`() throws {
        _ = play(seed: try seed([]) { $0.widePartitions.isEmpty }, faults: []) { world, _ in
            let node = world.nodes[0]
            let directory = "/data/topics/__chronik_metadata-0/"
            node.stop()
            world.expect("the node has stopped") { node.state == .down }
            expectEqual(FileCheck.damage(on: node, in: world), [])
            for path in node.disk.paths where path.hasPrefix(directory) && path.hasSuffix(".log") {
                node.disk.lose(path)
            }
            world.noteDamage(on: node)
            expectTrue(FileCheck.damage(on: node, in: world).contains { $0.hasPrefix(directory) })
        }
    }

    @Test func `a power cut in a sync that partitions share loses nothing`() throws {
        // A small WAL would have the partitions flushed a few at a time.
        let seed = try seed(.tornFlushes) {
            !$0.widePartitions.isEmpty && $0.shape.walFileBytes >= 1 << 20
        }
        _ = play(seed: seed, faults: .tornFlushes) { world, _ in
            let node = world.nodes[0]
            world.pass(.seconds(2))
            node.disk.failure = { operation, path in
                if operation == .sync && path == "/data/topics" { node.cutPower() }
                return nil
            }
            // A stop flushes every partition.
            node.stop()
            world.expect("the node is down") { node.state == .down }
            expectTrue(!node.disk.isOn)
        }
    }
}

import ClusterMetadata
import KafkaHistory
import Platform
import Simulator
import Synchronization
import TestSupport
import Testing

@testable import ClusterSimulation

/// Scenarios that drawn faults seldom bring about, scripted so that every seed plays them.
///
/// Clients work all the while, and each run ends with the checks of any other.
extension ClusterSimulationTests {
    /// The `faults` are not injected: they declare what the run's topics must survive.
    func play(
        seed: UInt64,
        faults: ClusterFaults,
        _ script: (ClusterWorld, FaultInjector) -> Void
    ) -> ClusterOutcome {
        let plan = ClusterPlan(seed: seed, faults: faults)
        let outcome = ClusterRun.play(plan, narrate: nil) { world, injector in
            // In a history without a fault, even acks=1 guarantees an offset.
            if !faults.isEmpty { world.record(.fault("a script of \(faults)")) }
            script(world, injector)
        }
        expectEqual(outcome.violations, [], "\(outcome.lastEvents.joined(separator: "\n"))")
        #expect(outcome.produced > 0)
        return outcome
    }

    // Odd seeds overlap the commits of the WAL, so the gates play both kinds.
    @Test(arguments: sized([1], full: [1, 2]) as [UInt64])
    func `a node killed after a topic was deleted has lost nothing that counts`(seed: UInt64) {
        _ = play(seed: seed, faults: .kills) { world, _ in
            let node = world.nodes[Int(seed) % 3]
            let others = world.nodes.filter { $0 !== node }
            world.perform { await $0.create("doomed", 3, replicas: 3, configs: []) }
            world.expect("the node has the topic") { node.image.topic("doomed") != nil }
            world.pass(.seconds(1))
            world.begin { await $0.delete("doomed") }
            world.expect("the node learns of the deletion") { node.image.topic("doomed") == nil }
            node.kill()
            world.expect("the others do") { others.allSatisfy { $0.image.topic("doomed") == nil } }
            node.start()
            world.expect("it is back") { node.isUp }
            expectNil(node.image.topic("doomed"))
        }
    }

    @Test(arguments: sized([2], full: [1, 2]) as [UInt64])
    func `a node that comes back while leaders change soon has the metadata`(seed: UInt64) {
        _ = play(seed: seed, faults: .kills) { world, _ in
            let node = world.nodes[2]
            node.kill()
            world.perform { await $0.create("missed", 1, replicas: 2, configs: []) }
            world.pass(.seconds(4))
            let elected = world.counts.leaderEpochs
            node.start()
            for other in world.nodes where other !== node {
                world.pass(.milliseconds(100))
                other.kill()
                world.pass(.milliseconds(700))
                other.start()
            }
            world.expect("it has the metadata", within: 10) { node.image.topic("missed") != nil }
            world.expect("leaders have changed") { world.counts.leaderEpochs > elected }
        }
    }

    @Test(arguments: sized([1], full: [1, 2]) as [UInt64])
    func `a wiped node that is replaced behind a partition comes back`(seed: UInt64) {
        let outcome = play(seed: seed, faults: .wipes) { world, injector in
            let (node, network) = (world.nodes[2], world.simulation.network)
            let others = world.nodes.filter { $0 !== node }
            world.pass(.seconds(1))
            // Its last heartbeats are held up until it has been replaced.
            for other in others { network.partition(node.host, other.host) }
            world.pass(.milliseconds(500))
            node.wipe()
            injector.replace(node)
            world.expect("it is replaced") { node.isReplaced }
            for other in others { network.heal(node.host, other.host) }
            world.expect("it is back") { node.isUp }
        }
        expectEqual(outcome.replaced, 1)
    }

    @Test(arguments: sized([2], full: [1, 2]) as [UInt64])
    func `a node whose whole log is damaged away is replaced, and nothing else is lost`(
        seed: UInt64
    ) {
        let outcome = play(seed: seed, faults: [.damage, .wipes]) { world, injector in
            let node = world.nodes[2]
            world.pass(.seconds(1))
            node.kill()
            for path in node.logFiles {
                node.disk.damage(path) { bytes in
                    let batches = 4_096..<bytes.count
                    bytes.replaceSubrange(batches, with: repeatElement(0, count: batches.count))
                }
            }
            // With its bounds, the node would know what it has lost, and be refilled.
            node.disk.lose("/data/wal/bounds.new")
            expectTrue(!node.logHasMetadata)
            var isRefused = false
            node.onLogGone = { isRefused = true }
            node.start()
            world.expect("it refuses to start") { isRefused }
            node.wipe()
            injector.replace(node)
            world.expect("it is back") { node.isUp }
        }
        expectEqual(outcome.replaced, 1)
    }
}

extension ClusterWorld {
    func pass(_ nanoseconds: Int64) { _ = simulation.run(for: nanoseconds) }

    /// Runs until a condition holds, which it must within so many simulated seconds.
    func expect(
        _ what: Comment,
        within seconds: Int64 = 60,
        sourceLocation: SourceLocation = #_sourceLocation,
        _ condition: () -> Bool
    ) {
        let holds = simulation.run(for: .seconds(seconds), until: condition)
        #expect(holds, what, sourceLocation: sourceLocation)
    }

    /// Has an operator of its own act, without waiting for the outcome.
    fileprivate func begin(_ action: @escaping @Sendable (Operator) async -> Void) {
        let client = Operator(in: self)
        Task(executorPreference: clients.loops[0]) { await action(client) }
    }

    /// Has an operator repeat an action until it has succeeded.
    fileprivate func perform(_ action: @escaping @Sendable (Operator) async -> Bool) {
        let isDone = Atomic<Bool>(false)
        let loop = clients.loops[0]
        begin { client in
            while !(await action(client)) { await loop.sleep(nanoseconds: .milliseconds(500)) }
            isDone.store(true, ordering: .relaxed)
        }
        expect("the operator succeeds") { isDone.load(ordering: .relaxed) }
    }
}

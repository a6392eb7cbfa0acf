import ClusterMetadata
import ControlPlane
import KafkaHistory
import KafkaProtocol
import NodeCore
import Platform
import Simulator

/// An operator who starts a node on the wrong disk, or starts it twice; one mistake at a time.
final class DiskMistakes {
    private enum State {
        case idle
        /// A copy of the victim's disk waits until the other nodes have seen a later state.
        case aging(SimulatedFileSystem, acts: [UndoState])
        case misplaced(SimulatedNode, ownDisk: SimulatedFileSystem)
        case twice(SimulatedNode, twin: SimulatedNode)
        case ended
    }

    private unowned let world: ClusterWorld
    private unowned let injector: FaultInjector
    private var generator: ClusterGenerator
    private var state = State.idle
    /// The disks of an earlier cluster that ran on the same hosts, with the same settings.
    private var earlierDisks: [SimulatedFileSystem] = []

    init(_ world: ClusterWorld, _ injector: FaultInjector) {
        self.world = world
        self.injector = injector
        generator = world.simulation.makeGenerator()
    }

    /// Runs the earlier cluster through more elections than the later one will have seen.
    func runEarlierCluster() {
        let nodes = world.nodes.map { makeNode($0.id) }
        let level: FeatureLevel = generator.chance(1, in: 3) ? .level2 : .newest
        for node in nodes { node.maxFeatureLevel = level }
        for _ in 0..<3 {
            for node in nodes { node.start() }
            _ = world.simulation.run(for: .seconds(60)) { nodes.allSatisfy(\.isUp) }
            for node in nodes { node.kill() }
        }
        earlierDisks = nodes.map(\.disk)
    }

    private func makeNode(_ id: Int32, host: String? = nil) -> SimulatedNode {
        var shape = world.shape
        shape.movedNode = host.map { (id, $0) }
        return SimulatedNode(id, of: world.nodes.count, world.simulation, shape, bucket: nil)
    }

    /// Plans one mistake early in the run, however few other faults that has.
    func begin() {
        guard
            let mistake = world.faults.intersection(.diskMistakes).list.randomElement(
                using: &generator
            )
        else { return }
        after(upTo: 500) { [self] in make(mistake) }
    }

    func make(_ mistake: ClusterFaults) {
        let node = world.nodes[generator.below(world.nodes.count)]
        guard case .idle = state, world.nodes.count > 2, isWhole else { return }
        switch mistake {
        case .oldDisks:
            state = .aging(world.victim.disk.copy(), acts: world.nodes.map(\.image.undo))
            after(upTo: 1_500) { [self] in rollBack() }
        case .foreignDisks:
            guard !earlierDisks.isEmpty else { return }
            mount(earlierDisks[Int(node.id) - 1], "an earlier cluster's", on: node, mistake)
        case .swappedDisks:
            let other = world.nodes[Int(node.id) % world.nodes.count]
            mount(other.disk, "node \(other.id)'s", on: node, mistake)
        default: startTwin(of: node, mistake)
        }
    }

    /// Corrects the mistake in force, and makes no more.
    func end() {
        correct()
        state = .ended
    }

    private var isWhole: Bool { world.nodes.allSatisfy { $0.isUp && $0.image.clusterUUID != nil } }

    private func after(upTo milliseconds: Int, _ body: @escaping () -> Void) {
        let delay = Int64.milliseconds(Int64(1 + generator.below(milliseconds)))
        world.simulation.after(delay) { [self] in
            if case .ended = state { return }
            body()
        }
    }

    private func narrate(_ line: String, _ mistake: ClusterFaults) {
        injector.count(mistake)
        world.narrate(line)
        world.record(.fault(line))
    }

    // MARK: The mistakes

    private func mount(
        _ disk: SimulatedFileSystem,
        _ whose: String,
        on node: SimulatedNode,
        _ mistake: ClusterFaults
    ) {
        // An empty volume does not count as a wrong one, because the node is refilled.
        let isTopicsOnly =
            generator.chance(1, in: 3)
            && (try? DataDirectory.holdsAnything(Self.topicsPath, disk.copy())) == true
        let what = isTopicsOnly ? "topics volume" : "disk"
        narrate("node \(node.id) is killed, and started on \(whose) \(what)", mistake)
        let other = isTopicsOnly ? node.disk.copy(mounting: Self.topicsPath, of: disk) : disk.copy()
        node.isMisplaced = true
        restart(node, on: other)
        state = .misplaced(node, ownDisk: other)
        after(upTo: 8_000) { [self] in correct() }
    }

    /// At times the others restart too, so that the wrong disk meets an election.
    private func restart(_ node: SimulatedNode, on disk: SimulatedFileSystem) {
        let restarted = world.nodes.filter { $0 === node || generator.chance(1, in: 3) }
        for node in restarted { node.kill() }
        world.hasChangedDisks = true
        node.disk.exchangeContents(with: disk)
        for node in restarted { node.start() }
    }

    /// Waits until peers have seen a later state, since the cluster cannot detect a copy that
    /// equals their view.
    private func rollBack() {
        guard case .aging(let copy, let acts) = state else { return }
        let node = world.victim
        let copied = Self.record(on: copy)?.lineage.current.generation ?? 0
        let isWitnessed =
            isWhole
            && world.nodes.allSatisfy {
                $0 === node
                    || Self.record(on: $0.disk.copy(of: Self.generationPath))?.witnesses[
                        NodeID(node.id)
                    ]?
                    .position.generation ?? 0 > copied
            }
        guard isWitnessed else { return after(upTo: 200) { [self] in rollBack() } }
        state = .idle
        guard injector.claimDataLoss() else { return }
        // What a witness has written may not be synced yet.
        for other in world.nodes { other.disk.makeDurable(Self.generationPath) }
        narrate("node \(node.id) is killed, and started on an old copy of its disk", .oldDisks)
        node.actsOfOldCopy = (made: acts, mounted: world.nodes.map(\.image.undo))
        restart(node, on: copy)
    }

    private static let topicsPath = "/data/topics"
    private static let generationPath = "/data/wal/generation"

    private static func record(on disk: SimulatedFileSystem) -> GenerationRecord? {
        try? GenerationFile(walDirectory: "/data/wal", files: disk).read()
    }

    private func startTwin(of node: SimulatedNode, _ mistake: ClusterFaults) {
        let twin = makeNode(node.id, host: "twin\(node.id)")
        if mistake == .clonedDisks { twin.disk.exchangeContents(with: node.disk.copy()) }
        let disk = mistake == .clonedDisks ? "a copy of its" : "an empty"
        narrate("a second node \(node.id) is started on \(disk) disk", mistake)
        twin.start()
        state = .twice(node, twin: twin)
        after(upTo: 8_000) { [self] in correct() }
    }

    private func correct() {
        switch state {
        case .misplaced(let node, let ownDisk):
            if node.isUp { world.report(.wrongResponse, "node \(node.id) serves on a wrong disk") }
            world.narrate("node \(node.id) gets its own disk back")
            node.kill()
            node.disk.exchangeContents(with: ownDisk)
            node.isMisplaced = false
            if node.state == .down { node.start() }
        case .twice(let node, let twin):
            if twin.isUp { world.report(.wrongResponse, "a second node \(node.id) serves") }
            world.narrate("the second node \(node.id) is killed")
            twin.kill()
        case .idle, .aging, .ended: return
        }
        state = .idle
    }
}

import Admin
import Broker
import ClusterMetadata
import KafkaHistory
import NodeCore
import Operations
import Platform
import RaftRuntime
import ShareDelivery
import Simulator
import WriteAheadLog

/// Injects faults, and ends each after a while.
final class FaultInjector {
    private unowned let world: ClusterWorld
    private var generator: ClusterGenerator
    private let faults: [ClusterFaults]
    /// The maximum time between two faults.
    private let pace: Int64
    private var isOn = true
    private var hasDamaged = false
    private(set) var counts: [(name: String, count: Int)]
    /// The nodes whose failure to start has been reported.
    private var complaints: Set<Int32> = []
    private lazy var targeted = TargetedFaults(world) { [unowned self] in self.narrate($0) }
    private lazy var upgrades = Upgrades(world) { [unowned self] in self.narrate($0) }
    private lazy var fileDamage = FileDamage(world) { [unowned self] in self.narrate($0) }
    private(set) lazy var interruptedWrites = InterruptedWrites(world) { [unowned self] in
        self.narrate($0)
    }
    private lazy var slowDisks = SlowDisks(world) { [unowned self] in self.narrate($0) }
    private(set) lazy var diskMistakes = DiskMistakes(world, self)
    /// The nodes whose disk could not be written or read, with the incarnation that saw the error.
    private var failed: [Int32: Int] = [:]

    init(_ world: ClusterWorld, only kinds: ClusterFaults? = nil) {
        self.world = world
        generator = world.simulation.makeGenerator()
        faults =
            world.faults.intersection(kinds ?? world.faults).subtracting([.ofStore, .membership])
            .list
        let paces: [Int64] = kinds == nil ? [1_000, 3_000, 8_000] : [1_000, 2_000, 3_000]
        pace = .milliseconds(paces[generator.below(3)])
        counts = ClusterFaults.names.map { ($0.name, 0) }
    }

    private var simulation: Simulation { world.simulation }
    private var network: SimulatedNetwork { simulation.network }
    private var hosts: [String] { world.reachableNodes.map(\.host) + ["clients"] }

    // MARK: Scheduling

    func begin() {
        watchNodes()
        if !faults.isEmpty { planNext() }
        diskMistakes.begin()
        // A run's undo acts should coincide with the wrong node, however few other faults it has.
        for fault in world.faults.intersection(.wrongNode).list where world.plan.hasUndo == true {
            after(draw(0, .seconds(2))) { [self] in make(fault) }
        }
        if faults.contains(.upgrades) { upgrades.watch() }
        if faults.contains(.targeted), world.origin != nil { targeted.beginRestore() }
        if faults.contains(.targeted), world.plan.link != nil { targeted.beginLink() }
        world.bucket?.faults.begin(in: world) { [weak self] in
            self?.count($0)
            self?.narrate($1)
        }
    }

    /// Checks elections and lost log ends from inside the nodes, and times targeted faults.
    func watchMarks() {
        let injector = Handed(self)
        CoverageMark.watch { injector.value.met($0, $1, $2) }
    }

    private static let marksOfDamage: [CoverageMark] = [
        .segmentDamageFound, .partitionFileRestored, .replicaQuarantined, .referenceLost,
        .walDamageReadOn,
    ]

    /// A node has reached a coverage mark.
    func met(_ mark: CoverageMark, _ a: UInt64, _ b: UInt64) {
        if let caching = world.caching, let node = world.reachableNodes.first(where: \.isInTurn) {
            caching.met(mark, at: node, group: a, b)
        }
        if mark == .electionWon, let guest = world.guest, guest.isInTurn {
            world.electionWon(by: guest, group: a, term: b)
        }
        guard let node = world.nodes.first(where: \.isInTurn) else { return }
        if mark == .electionWon { world.electionWon(by: node, group: a, term: b) }
        if mark == .coordinatorLoaded { world.coordinatorLoaded(by: node, group: a) }
        if mark == .electionWon, node.isMisplaced {
            world.report(.wrongResponse, "node \(node.id) has won an election on a wrong disk")
        }
        if mark == .changeNotFetched {
            world.report(
                .wrongResponse,
                "node \(node.id): a fetch session misses a change of group \(a)"
            )
        }
        if mark == .shareLocksDropped { world.shareLockDrops[a, default: 0] += 1 }
        if mark == .heldJobsDropped { world.jobsDropped(by: node, of: a) }
        if mark == .logEndLost { world.logEndLost(by: node, of: a) }
        if Self.marksOfDamage.contains(mark) { world.damageFound(by: node, mark, group: a) }
        guard isOn else { return }
        targeted.met(mark, at: node)
        interruptedWrites.met(mark, at: node, group: a)
    }

    private func after(_ nanoseconds: Int64, _ body: @escaping () -> Void) {
        simulation.after(nanoseconds) { [self] in if isOn { body() } }
    }

    private func planNext() {
        let drawn = Int64(generator.below(Int(pace)))
        guard let delay = world.course.delay(of: drawn, at: simulation.clock.now) else { return }
        after(delay) { [self] in
            make(faults[generator.below(faults.count)])
            planNext()
        }
    }

    /// Brings back nodes that are down, as an operator would.
    private func watchNodes() {
        after(.milliseconds(500)) { [self] in
            for node in world.nodes where node.state == .down {
                check(node)
                if generator.chance(1, in: 4) { node.start() }
            }
            watchNodes()
        }
    }

    /// A node that did not start must have had a reason.
    private func check(_ node: SimulatedNode) {
        // A node that cannot write may also make the other nodes start again.
        guard world.faults.isDisjoint(with: [.fullDisks, .syncErrors, .readErrors]),
            !world.faults.damagesWAL, world.origin == nil || !world.faults.contains(.objectDamage),
            !node.isMisplaced, let failure = node.failure, complaints.insert(node.id).inserted
        else { return }
        world.report(.notConverged, "node \(node.id) does not start: \(failure)")
    }

    private func narrate(_ line: String) {
        world.narrate(line)
        world.record(.fault(line))
    }

    private func draw(_ from: Int64, _ to: Int64) -> Int64 {
        from + Int64(generator.below(Int(to - from)))
    }

    private var someNode: SimulatedNode { world.nodes[generator.below(world.nodes.count)] }

    /// Favors the metadata leader, whose failure has the most effect.
    private var someNodeOrLeader: SimulatedNode {
        guard generator.chance(1, in: 3) else { return someNode }
        return world.nodes.first { $0.id == world.controller } ?? someNode
    }

    private func someLink() -> (from: String, to: String) {
        let from = generator.below(hosts.count)
        let to = (from + 1 + generator.below(hosts.count - 1)) % hosts.count
        return (hosts[from], hosts[to])
    }

    func count(_ fault: ClusterFaults) {
        if let index = ClusterFaults.names.firstIndex(where: { $0.fault == fault }) {
            counts[index].count += 1
        }
    }

    private func make(_ fault: ClusterFaults) {
        if ClusterFaults.diskMistakes.contains(fault) { return diskMistakes.make(fault) }
        count(fault)
        switch fault {
        case .clogs, .slowLinks, .losses, .resets, .partitions, .oneWay: injectNetworkFault(fault)
        case .syncErrors, .readErrors, .fullDisks, .damage, .newestWAL, .wipes, .tornFlushes:
            injectDiskFault(fault)
        case .segmentDamage, .indexDamage, .checkpointDamage: fileDamage.begin(fault)
        case .emptyDisks, .damagedSurvivors: injectDiskFault(.wipes)
        case .slowDisks: slowDisks.begin()
        case .targeted: targeted.begin()
        case .unequalSettings: UnequalSettings.begin(in: world, &generator).map(narrate)
        case .wrongSettings, .wrongClock: WrongNode.begin(fault, in: world, &generator).map(narrate)
        case .interruptedWrites: interruptedWrites.begin()
        case .upgrades: upgrades.begin()
        default: injectProcessFault(fault)
        }
    }

    // MARK: The network

    private func injectNetworkFault(_ fault: ClusterFaults) {
        let link = someLink()
        let long = draw(.milliseconds(200), .seconds(12))
        switch fault {
        case .clogs:
            let delay = draw(.milliseconds(1), .milliseconds(400))
            narrate("\(link.from) to \(link.to) takes \(delay / 1_000_000) ms longer")
            network.clog(from: link.from, to: link.to, by: delay)
            after(long) { [self] in network.clog(from: link.from, to: link.to, by: 0) }
        case .slowLinks:
            let rate = (16 << 10) << generator.below(6)
            narrate("\(link.from) to \(link.to) carries \(rate >> 10) KiB/s")
            network.limit(bytesPerSecond: rate, from: link.from, to: link.to)
            after(long) { [self] in network.limit(bytesPerSecond: nil, from: link.from, to: link.to)
            }
        case .losses:
            let pieces = 2 + generator.below(50)
            narrate("one of \(pieces) pieces is lost from \(link.from) to \(link.to)")
            network.lose(oneOf: pieces, from: link.from, to: link.to)
            after(long) { [self] in network.lose(oneOf: nil, from: link.from, to: link.to) }
        case .resets:
            guard generator.chance(1, in: 2) else {
                narrate("connections of \(link.from) and \(link.to) break")
                return network.reset(link.from, link.to)
            }
            narrate("connections of \(link.from) and \(link.to) break one by one")
            if generator.chance(1, in: 2) {
                network.clog(
                    from: link.from,
                    to: link.to,
                    by: draw(.milliseconds(1), .milliseconds(200))
                )
                after(.seconds(2)) { [self] in network.clog(from: link.from, to: link.to, by: 0) }
            }
            breakOne(of: link, left: 1 + generator.below(30))
        case .oneWay:
            narrate("nothing comes from \(link.from) to \(link.to)")
            network.cutOff(from: link.from, to: link.to)
            after(long) { [self] in heal(link.from, link.to) }
        default:
            let alone = someNodeOrLeader.host
            let others = hosts.filter { $0 != alone }
            let cut = generator.chance(1, in: 2) ? others : others.filter { $0 != "clients" }
            narrate("\(alone) is cut off from \(cut.joined(separator: ", "))")
            for other in cut { network.partition(alone, other) }
            after(long) { [self] in for other in cut { heal(alone, other) } }
        }
    }

    private func breakOne(of link: (from: String, to: String), left: Int) {
        network.resetOne(link.from, link.to) { generator.below($0) }
        guard left > 1 else { return }
        after(draw(.milliseconds(1), .milliseconds(150))) { [self] in
            breakOne(of: link, left: left - 1)
        }
    }

    /// Heals a partition; the connections across it either continue or are reset.
    private func heal(_ a: String, _ b: String) {
        if generator.chance(1, in: 3) { network.reset(a, b) }
        network.heal(a, b)
        world.narrate("\(a) and \(b) reach each other")
    }

    // MARK: Processes

    private func injectProcessFault(_ fault: ClusterFaults) {
        let node = someNodeOrLeader
        if tearsCommits(of: node, by: fault) { return }
        switch fault {
        case .pauses:
            // Sometimes for longer than the other nodes keep their connections open.
            let long = draw(.milliseconds(50), .seconds(generator.chance(1, in: 3) ? 12 : 4))
            guard node.isRunning else { return }
            narrate("node \(node.id) stands still for \(long / 1_000_000) ms")
            node.platform?.pause(for: long)
        case .kills:
            guard node.isRunning else { return }
            narrate("node \(node.id) is killed")
            node.kill()
            // A supervisor may restart the process quickly enough for it to take part in the same
            // election.
            if generator.chance(1, in: 3) {
                after(draw(.milliseconds(1), .milliseconds(100))) {
                    if node.state == .down { node.start() }
                }
            }
        case .powerCuts: cutPower(of: [node])
        case .blackouts: cutPower(of: world.nodes.filter { $0.state != .lost })
        case .restarts:
            guard node.isUp else { return }
            narrate("node \(node.id) is stopped")
            node.stop()
        case .drift:
            guard let platform = node.platform else { return }
            world.clocks = max(world.clocks, .drifted)
            node.changeClock { $0.clockDrift = draw(-100_000, 100_000) }
            narrate("node \(node.id)'s clock runs \(platform.clockDrift) millionths fast")
        default:
            jumpClock(of: node)
        }
    }

    private func jumpClock(of node: SimulatedNode) {
        guard node.platform != nil else { return }
        var jump = draw(-3_600_000, 3_600_000)
        // A jump of seconds leaves the due times of jobs something to check.
        if world.shares != nil, generator.chance(1, in: 2) { jump /= 1_000 }
        narrate("node \(node.id)'s clock jumps by \(jump) ms")
        world.clocks = .jumped
        node.changeClock { $0.wallOffsetMilliseconds += jump }
        guard world.shares != nil, generator.chance(1, in: 2) else { return }
        after(draw(0, .seconds(3))) { [self] in
            narrate("node \(node.id)'s clock is corrected")
            node.correctClock()
        }
    }

    /// Where commits overlap, some kills and power cuts wait until several are in flight.
    private func tearsCommits(of node: SimulatedNode, by fault: ClusterFaults) -> Bool {
        guard world.shape.overlapsCommits, fault == .kills || fault == .powerCuts, node.isUp,
            node.disk.failure == nil, generator.chance(1, in: fault == .kills ? 4 : 2)
        else { return false }
        TornCommits.arm(node, losesPower: fault == .powerCuts) { [weak self] in self?.narrate($0) }
        after(.seconds(3)) { node.disk.failure = nil }
        return true
    }

    private func cutPower(of nodes: [SimulatedNode]) {
        let on = nodes.filter(\.isRunning)
        guard !on.isEmpty else { return }
        narrate("nodes \(on.map(\.id)) lose their power")
        for node in on { node.cutPower() }
    }

    // MARK: Disks

    /// True once per run, and only if no node has lost data of all its partitions yet.
    func claimDataLoss() -> Bool {
        defer { hasDamaged = true }
        return !hasDamaged
    }

    private func injectDiskFault(_ fault: ClusterFaults) {
        let node = someNode
        switch fault {
        case .syncErrors:
            // The fault hits one disk, or all disks at once.
            for node in generator.chance(1, in: 4) ? world.nodes : [node] { failSync(node) }
        case .fullDisks:
            guard node.isUp, node.disk.capacity == .max else { return }
            narrate("node \(node.id)'s disk is full")
            node.disk.capacity = node.disk.usedBytes + generator.below(64 << 10)
            world.filledDisks.insert(node.id)
            world.diskFullUntil = simulation.clock.now + .seconds(12)
            after(draw(.seconds(1), .seconds(12))) { [self] in
                node.disk.capacity = .max
                world.narrate("node \(node.id)'s disk has free space")
            }
        case .readErrors: failReads(node)
        case .tornFlushes: tearFlush(node)
        case .damage: damage(world.victim)
        case .newestWAL: damageNewestWAL(world.victim)
        default:
            let node = world.victim
            guard !hasDamaged, world.nodes.count > 2, world.nodes.allSatisfy(\.isUp) else { return }
            if !world.faults.isDisjoint(with: [.emptyDisks, .damagedSurvivors]) {
                hasDamaged = EmptyDisks(world, self).begin()
                return
            }
            hasDamaged = true
            narrate("node \(node.id)'s disk is wiped")
            node.wipe()
            // The cluster must not readmit the node by itself, because its votes and
            // acknowledgements are gone.
            after(draw(.milliseconds(100), .seconds(5))) { if node.state == .lost { node.start() } }
            if !generator.chance(1, in: 4) {
                after(draw(.seconds(1), .seconds(20))) { [self] in replace(node) }
            }
        }
    }

    /// An operator gives up the disk that was lost, and starts the node with the new one.
    func replace(_ node: SimulatedNode) {
        let others = world.nodes.filter { $0 !== node && $0.isUp }
        guard node.state == .lost, !others.isEmpty else {
            return after(.seconds(1)) { [self] in replace(node) }
        }
        let other = others[generator.below(others.count)]
        guard let admin = other.node?.admin, let loop = other.platform?.loops[0] else { return }
        let handed = Handed((self, node))
        node.mayBeReplaced = true
        Task(executorPreference: loop) {
            let outcome = await admin.replaceNode(handed.value.1.id)
            let (injector, node) = handed.value
            if case .refused = outcome { node.mayBeReplaced = false }
            guard outcome == .done, node.state == .lost else {
                return injector.after(.seconds(1)) { injector.replace(node) }
            }
            injector.narrate("node \(node.id) is replaced")
            node.beReplaced()
            node.start()
        }
    }

    /// The next fdatasync of the log fails; an operator notices after a while.
    private func failSync(_ node: SimulatedNode) {
        guard node.isUp, node.disk.failure == nil else { return }
        narrate("an fdatasync of node \(node.id) is to fail")
        let disk = node.disk
        let incarnation = node.incarnation
        disk.failure = { [weak disk, weak self] operation, path in
            guard operation == .sync, path.hasPrefix("/data/wal/"), path.hasSuffix(".wal") else {
                return nil
            }
            disk?.failure = nil
            self?.failed[node.id] = node.incarnation
            return .inputOutput
        }
        after(draw(.milliseconds(500), .seconds(6))) { [self] in
            disk.failure = nil
            guard node.incarnation == incarnation, node.isRunning else { return }
            narrate("node \(node.id) is killed for its failed log")
            node.kill()
        }
    }

    /// Some or all reads of one file fail for a while.
    private func failReads(_ node: SimulatedNode) {
        let paths = node.disk.paths.filter { $0.hasPrefix("/data/") }
        guard node.isUp, node.disk.failure == nil, !paths.isEmpty else { return }
        let path = paths[generator.below(paths.count)]
        let share = 1 + generator.below(3)
        narrate("one of \(share) reads of \(path) of node \(node.id) fails")
        world.noteDamage(on: node)
        let disk = node.disk
        var dice = generator.fork()
        disk.failure = { [weak self] operation, read in
            guard operation == .read, read == path, dice.chance(1, in: share) else { return nil }
            self?.failed[node.id] = node.incarnation
            return .inputOutput
        }
        after(draw(.milliseconds(200), .seconds(6))) { [self] in
            disk.failure = nil
            // Replicas that hit the error stay offline until the node restarts.
            guard mustRestart(node) else { return }
            narrate("node \(node.id) is killed for what it could not read")
            node.kill()
        }
    }

    /// Damages a log file of a node that is then down, in one place.
    private func damage(_ node: SimulatedNode) {
        guard !hasDamaged, node.isUp, world.nodes.allSatisfy({ $0.state == .up }) else { return }
        let files = node.logFiles
        guard !files.isEmpty else { return }
        hasDamaged = true
        let path = files[generator.below(files.count)]
        narrate("node \(node.id) is killed, and \(path) damaged")
        node.kill()
        world.noteDamage(on: node)
        let hadMetadata = node.logHasMetadata
        let seed = generator.fork()
        node.disk.damage(path) { bytes in
            var generator = seed
            guard bytes.count > 16_384 else { return }
            Self.damage(&bytes, &generator)
        }
        // Just after files were recycled, one lost write can be the whole log. Only then is the
        // node right to refuse to start, and the operator follows its message.
        guard hadMetadata, !node.logHasMetadata, world.nodes.count > 2 else { return }
        node.onLogGone = { [unowned self, unowned node] in wipeAndReplace(node) }
    }

    private func wipeAndReplace(_ node: SimulatedNode) {
        narrate("node \(node.id)'s log is gone, and its disk is wiped")
        node.wipe()
        after(.seconds(1)) { [self] in replace(node) }
    }

    /// Damages the newest WAL file of a node that is killed at once or a little later.
    private func damageNewestWAL(_ node: SimulatedNode) {
        guard !hasDamaged, world.nodes.count > 2, world.nodes.allSatisfy(\.isUp),
            let path = node.logFiles.last
        else { return }
        hasDamaged = true
        if generator.chance(1, in: 2) {
            node.kill()
        } else {
            // Only a start reads the WAL through.
            failed[node.id] = node.incarnation
            after(draw(.milliseconds(1), .seconds(4))) { [self] in
                if failed[node.id] == node.incarnation { node.kill() }
            }
        }
        world.noteDamage(on: node)
        narrate("\(path) of node \(node.id) \(FileDamage.damage(path, on: node.disk, &generator))")
        node.onLogGone = { [unowned self, unowned node] in
            if !node.logHasMetadata { wipeAndReplace(node) }
        }
    }

    private func tearFlush(_ node: SimulatedNode) {
        guard node.isRunning, node.disk.failure == nil else { return }
        let aimsAtSharedSync = !world.widePartitions.isEmpty && generator.chance(2, in: 3)
        TornFlushes.arm(node, atSharedSync: aimsAtSharedSync, &generator) { [weak self] in
            self?.narrate($0)
        }
        // A stop flushes all partitions in one round.
        if node.isUp, generator.chance(1, in: 3) {
            narrate("node \(node.id) is stopped")
            node.stop()
        }
        after(draw(.seconds(2), .seconds(6))) { node.disk.failure = nil }
    }

    /// Flips a few bytes, or loses a write of some sectors, which may have gone to another place.
    private static func damage(_ bytes: inout [UInt8], _ generator: inout ClusterGenerator) {
        let at = 4_096 + generator.below(bytes.count - 8_192)
        let kind = generator.below(3)
        if kind == 0 {
            for offset in 0..<1 + generator.below(16) { bytes[at + offset] ^= 0x5A }
            return
        }
        let sectors = at / 512 * 512..<min(bytes.count, (at / 512 + 1 + generator.below(16)) * 512)
        let lost = Array(bytes[sectors])
        bytes.replaceSubrange(sectors, with: repeatElement(0, count: lost.count))
        guard kind == 2 else { return }
        let other = (4_096 + generator.below(bytes.count - 4_096 - lost.count)) / 512 * 512
        bytes.replaceSubrange(other..<other + lost.count, with: lost)
    }

    // MARK: The end

    /// Whether the node's current process saw a disk failure, or runs below the newest feature
    /// level.
    func mustRestart(_ node: SimulatedNode) -> Bool {
        let failures = [failed[node.id], node.incarnationWithDamagedSnapshot]
        return node.isRunning
            && (failures.contains(node.incarnation) || node.runningLevel < .newest)
    }

    /// Ends all faults.
    func heal() {
        isOn = false
        world.isHealed = true
        targeted.end()
        UnequalSettings.end(in: world)
        WrongNode.end(in: world)
        world.bucket?.faults.end()
        if faults.contains(.upgrades) { upgrades.end() }
        for a in hosts {
            for b in hosts where a != b {
                network.heal(a, b)
                network.clog(from: a, to: b, by: 0)
                network.lose(oneOf: nil, from: a, to: b)
                network.limit(bytesPerSecond: nil, from: a, to: b)
            }
        }
        for node in world.nodes {
            node.changeClock { $0.clockDrift = 0 }
            // A job's time header is due only when its leader's clock says so.
            if world.shares != nil { node.correctClock() }
            node.disk.capacity = .max
            node.disk.failure = nil
            node.disk.limits = nil
        }
        diskMistakes.end()
        world.narrate("all faults are healed")
    }
}

/// Passes a value of the simulation's single thread into `Sendable` closures.
private struct Handed<Value>: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    let value: Value

    init(_ value: Value) { self.value = value }
}

import Coordinators
import Links
import LogStorage
import Mirroring
import NodeCore
import ObjectStorage
import Platform
import RaftRuntime
import Registry
import ShareDelivery
import Simulator
import Tables
import WriteAheadLog
import WriteCaching

/// Injects faults at the moment of a short-lived event.
///
/// A fault at a random time seldom hits the few hundred microseconds in which a vote is granted, an
/// election is won or a snapshot is installed. So the code's coverage marks trigger these faults.
/// They come in a series whose length the seed draws, and each heals the previous one's partitions.
/// Among three nodes, that pairs a node that lags with a node that has lost state.
final class TargetedFaults {
    /// The marks that may trigger a fault.
    private static let moments: [CoverageMark] = [
        .electionWon, .voteGranted, .logTruncated, .snapshotInstalled, .snapshotSent,
        .walFileRecycled, .segmentRolled, .retentionDropped, .recordsDeleted, .coordinatorLoaded,
        .duplicateAcknowledged, .leadershipHandedOver, .partitionRetired, .cleaningFinished,
        .segmentDamageFound, .rangeRepaired, .replicaQuarantined, .transactionTimedOut,
        .transactionFenced, .transactionResumed, .directWritten, .writtenAheadCut,
        .writtenAheadAdopted, .referenceRecovered, .segmentFileReused, .adoptedBesideWrite,
    ]
    /// The trigger marks of a run with an object store.
    private static let storeMoments: [CoverageMark] = [
        .uploadCommitted, .uploadPacked, .localSegmentDropped, .remoteRetentionApplied,
        .generationUploaded, .commitMarkersHeld, .cutCaptured, .recoveryPointWritten,
        .recoveryPointDeleted,
    ]
    /// The trigger marks of a run with share groups.
    private static let shareMoments: [CoverageMark] = [
        .shareUpdatesProposed, .shareRangesResumed, .shareLockExpired, .deadLettersWritten,
        .retentionBoundReached,
    ]
    /// The trigger marks of a run with the schema registry.
    private static let registryMoments: [CoverageMark] = [.schemasAppended, .schemasAppendOutdated]
    /// The trigger marks of a run with cached topics.
    private static let cachingMoments: [CoverageMark] = [
        .entriesCached, .cacheAbstention, .abstentionEnded, .cacheLoss,
    ]
    /// The trigger marks while a cluster is restored.
    private static let restoreMoments: [CoverageMark] = [
        .restoreClaimed, .prefixClaimed, .partitionRestored, .restoredTransactionAborted,
        .offsetsRestored,
    ]
    /// The trigger marks of a run with a link.
    private static let linkMoments: [CoverageMark] = [
        .mirrorStartFollowed, .mirrorGrown, .drainFinished, .mirrorPromotionProposed,
        .partitionsPromoted, .mirrorRejoined,
    ]
    /// The trigger marks of a run with tables.
    private static let tableMoments: [CoverageMark] = [.tableFilesWritten, .tableCommitted]
    /// How many of the first `moments` are about elections.
    private static let elections = 2

    private unowned let world: ClusterWorld
    private var generator: ClusterGenerator
    private let narrate: (String) -> Void
    private var watched: Set<CoverageMark> = []
    /// One in this many watched marks triggers a fault.
    private var rarity = 1
    /// The number of faults that remain in the series.
    private var left = 0
    /// After a fault, no mark triggers another before this time.
    private var restsUntil: Int64 = 0
    /// The nodes that a fault has cut off.
    private var alone: Set<String> = []

    init(_ world: ClusterWorld, narrate: @escaping (String) -> Void) {
        self.world = world
        self.narrate = narrate
        generator = world.simulation.makeGenerator()
    }

    private var simulation: Simulation { world.simulation }

    /// Draws a few kinds of marks, and starts watching for them.
    func begin() {
        let isElection = generator.chance(1, in: 2)
        var kinds = isElection ? Array(Self.moments.prefix(Self.elections)) : Self.moments
        if world.bucket != nil, generator.chance(1, in: 2) { kinds = Self.storeMoments }
        if world.shares != nil, generator.chance(1, in: 2) { kinds = Self.shareMoments }
        if world.shape.hasRegistry, generator.chance(1, in: 3) { kinds = Self.registryMoments }
        if world.plan.link != nil, generator.chance(1, in: 2) { kinds = Self.linkMoments }
        if world.caching != nil, generator.chance(1, in: 2) { kinds = Self.cachingMoments }
        if world.shape.tables != nil, generator.chance(1, in: 2) { kinds = Self.tableMoments }
        watched = []
        for _ in 0..<1 + generator.below(3) { watched.insert(kinds[generator.below(kinds.count)]) }
        left = 1 + generator.below(6)
        rarity = [1, 1, 4][generator.below(3)]
        guard isElection, generator.chance(2, in: 3) else { return }
        // Cutting off a node causes elections in the groups that it led.
        let leader = world.nodes.first { $0.id == world.controller && generator.chance(1, in: 2) }
        let node = leader ?? world.nodes[generator.below(world.nodes.count)]
        if node.isRunning { changePlaces(node) }
    }

    /// Watches a restore from its first moment: it is over before other faults would come.
    func beginRestore() {
        watched = Set(Self.restoreMoments.shuffled(using: &generator).prefix(2))
        (left, rarity) = (1 + generator.below(3), 1 + generator.below(2))
    }

    /// Like ``beginRestore()``, for the steps of a cut-over.
    func beginLink() {
        watched = Set(Self.linkMoments.shuffled(using: &generator).prefix(3))
        (left, rarity) = (1 + generator.below(3), 1)
    }

    func end() {
        left = 0
        for host in alone.sorted() { rejoin(host) }
    }

    /// The currently executing node has reached a coverage mark.
    func met(_ mark: CoverageMark, at node: SimulatedNode) {
        let now = simulation.clock.monotonicNanoseconds
        guard left > 0, watched.contains(mark), now >= restsUntil, generator.chance(1, in: rarity)
        else { return }
        left -= 1
        let delay = Self.draw(&generator, [0, 200, 2_000, 50_000, 500_000])
        restsUntil = now + delay + Self.draw(&generator, [0, 20_000, 2_000_000])
        let incarnation = node.incarnation
        simulation.after(delay) { [self] in
            guard left >= 0, !world.isHealed, node.incarnation == incarnation, node.isRunning else {
                return
            }
            strike(node, mark)
        }
    }

    /// A random delay, up to a bound in microseconds that is drawn from `most`.
    private static func draw(_ generator: inout ClusterGenerator, _ most: [Int]) -> Int64 {
        .microseconds(Int64(generator.below(1 + most[generator.below(most.count)])))
    }

    private func strike(_ node: SimulatedNode, _ mark: CoverageMark) {
        narrate("node \(node.id) is met at \(mark.rawValue)")
        switch generator.below(8) {
        case 0..<2: restart(node)
        case 2: pause(node)
        case 3..<6: changePlaces(node)
        default:
            // The isolated node holds entries that only it and the restarting nodes have seen.
            changePlaces(node)
            for other in world.nodes where other.id != node.id && generator.chance(1, in: 2) {
                restart(other)
            }
        }
    }

    /// Crashes a node, and restarts it before its peers notice.
    private func restart(_ node: SimulatedNode) {
        guard node.isRunning else { return }
        if generator.chance(1, in: 2) { node.cutPower() } else { node.kill() }
        simulation.after(Self.draw(&generator, [1_000, 30_000, 100_000])) {
            if node.state == .down { node.start() }
        }
    }

    private func pause(_ node: SimulatedNode) {
        let long = Self.draw(&generator, [50_000, 3_000_000])
        narrate("node \(node.id) stands still for \(long / 1_000_000) ms")
        node.platform?.pause(for: long)
    }

    // MARK: Isolation

    /// Cuts the node off from its peers but not from clients, and reconnects the nodes that were
    /// cut off before.
    private func changePlaces(_ node: SimulatedNode) {
        for host in alone.sorted() where host != node.host { rejoin(host) }
        narrate("\(node.host) is cut off from the other nodes")
        alone.insert(node.host)
        for other in world.nodes where other.id != node.id {
            simulation.network.partition(node.host, other.host)
        }
        let host = node.host
        let long = .milliseconds(300) + Self.draw(&generator, [1_000_000, 6_000_000])
        simulation.after(long) { [self] in if alone.contains(host) { rejoin(host) } }
    }

    private func rejoin(_ host: String) {
        alone.remove(host)
        let breaks = generator.chance(2, in: 3)
        for other in world.nodes where other.host != host && !alone.contains(other.host) {
            if breaks { simulation.network.reset(host, other.host) }
            simulation.network.heal(host, other.host)
        }
        world.narrate("\(host) reaches the other nodes")
    }
}

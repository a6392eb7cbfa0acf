import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import NodeCore
import Platform
import RaftRuntime
import Simulator
import WriteCaching

/// Knows which replicas have crashed with cached writes, and so whether a partition may record a loss.
///
/// Invariant: it may only after a majority of its voters has lost power, with none of them having
/// caught up in between. The history excuses the records of such a loss, and no others.
final class CachingLedger {
    private enum Replica {
        /// With `hasAbstained`, the end of an abstention may not be durable yet.
        case caching(hasAbstained: Bool)
        /// Only the process ended, so the page cache of this boot has its entries.
        case killed(at: Int64, boot: Int, hasAbstained: Bool)
        /// The machine crashed at this time, and has not caught up since.
        case crashed(at: Int64, isAbstaining: Bool)
    }

    /// A margin for a clock that runs slow, and for the disk.
    private static let slack = Int64.milliseconds(700)
    /// The faults that can keep a node from syncing in time.
    private static let stalls: ClusterFaults = [.pauses, .targeted, .fullDisks, .syncErrors]

    /// The topics that get `write.caching`; at least one stays without it, unless there is only
    /// one.
    let topics: [String]
    private(set) var lastLosses: [TopicPartition: Range<Int64>] = [:]
    /// The losses of the cluster that this one is restored from; a recovery point may name them.
    private(set) var inheritedLosses: [TopicPartition: [Range<Int64>]] = [:]
    private unowned let world: ClusterWorld
    /// Remembered, since no node has metadata while all of them start.
    private var topicPartitions: [UInt64: TopicPartition] = [:]
    /// By Raft group and node.
    private var replicas: [UInt64: [Int32: Replica]] = [:]
    /// Per Raft group, the earliest time at which a majority had crashed, for a later election.
    private var majorityCrashes: [UInt64: Int64] = [:]

    /// `nil` in a run without cached topics.
    init?(in world: ClusterWorld) {
        guard world.plan.hasWriteCaching == true else { return nil }
        self.world = world
        var seeded = ClusterGenerator(seed: world.plan.seed &+ CachingWorkload.salt)
        var generator = seeded.fork()
        var names = world.topics.map(\.name) + (world.shares == nil ? [] : [SharePlan.queue])
        names.shuffle(using: &generator)
        topics = Array(names.prefix(max(1, names.count - 1 - generator.below(2))))
        for node in world.reachableNodes {
            node.onEnd = { [unowned self, unowned node] in ended(node, isClean: $0) }
        }
    }

    /// Takes over the losses whose skipped offsets a recovery point has.
    func restore(_ state: SavedState, of old: ClusterWorld) {
        for event in old.history {
            guard case .cacheLoss(let partition, let offsets, _) = event.what,
                offsets.lowerBound < state.offsets(of: partition)?.upperBound ?? 0
            else { continue }
            inheritedLosses[partition, default: []].append(offsets)
            world.record(.cacheLoss(partition, offsets: offsets, since: .max))
        }
    }

    private func ended(_ node: SimulatedNode, isClean: Bool) {
        let now = world.simulation.clock.monotonicNanoseconds
        for group in replicas.keys {
            guard case .caching(let hasAbstained) = replicas[group]?[node.id] else { continue }
            let ended: Replica =
                node.disk.isOn
                ? .killed(at: now, boot: node.disk.boots, hasAbstained: hasAbstained)
                : .crashed(at: now, isAbstaining: false)
            replicas[group]?[node.id] = isClean && !hasAbstained ? nil : ended
        }
    }

    /// Whether a fault may have damaged or exchanged the node's files.
    private func hasWrongFiles(_ node: SimulatedNode) -> Bool {
        node.isRolledBack || node.isMisplaced
            || node === world.victim && !world.faults.isDisjoint(with: .needingPeers)
    }

    /// The currently executing node has reached a coverage mark.
    func met(_ mark: CoverageMark, at node: SimulatedNode, group: UInt64, _ number: UInt64) {
        switch (mark, replicas[group]?[node.id]) {
        case (.entriesCached, .crashed(_, isAbstaining: true)), (.entriesCached, .caching): break
        case (.entriesCached, _):
            replicas[group, default: [:]][node.id] = .caching(hasAbstained: false)
            guard let partition = topicPartition(of: group), !topics.contains(partition.topic)
            else { return }
            world.report(
                .acknowledgedBeforeDurable,
                "node \(node.id) caches writes of \(partition)"
            )
        case (.abstentionEnded, .crashed), (.abstentionEnded, .killed):
            countCrashes(in: group)
            replicas[group]?[node.id] = .caching(hasAbstained: true)
        case (.cacheAbstention, .crashed(let time, _)):
            replicas[group]?[node.id] = .crashed(at: time, isAbstaining: true)
        case (.cacheAbstention, .killed(let time, let boot, _))
        where node.disk.boots != boot || hasWrongFiles(node):
            replicas[group]?[node.id] = .crashed(at: time, isAbstaining: true)
        case (.cacheAbstention, _):
            world.report(
                .wrongResponse,
                "node \(node.id) kept its page cache or stopped cleanly, and group \(group) abstains"
            )
        case (.electionWon, _): countCrashes(in: group)
        case (.cacheLoss, _):
            // A sole voter holds no election.
            countCrashes(in: group)
            lost(from: Int64(number), in: group)
        default: break
        }
    }

    private func topicPartition(of group: UInt64) -> TopicPartition? {
        topicPartitions[group] =
            topicPartitions[group]
            ?? world.nodes.lazy.compactMap { $0.image.topics.name(ofGroup: group) }.first
        return topicPartitions[group]
    }

    private func countCrashes(in group: UInt64) {
        let times: [Int64] = (replicas[group] ?? [:]).values.compactMap {
            switch $0 {
            case .crashed(let time, _), .killed(let time, _, hasAbstained: true): time
            case .caching, .killed: nil
            }
        }
        guard !times.isEmpty, let partition = topicPartition(of: group) else { return }
        let topic = world.topics.first { $0.name == partition.topic }
        // Moves may leave a topic with one replica.
        let voters =
            topic.map { $0.keepsReplicas ? Int($0.replicas) : 1 } ?? min(3, world.nodes.count)
        guard 2 * times.count > voters else { return }
        majorityCrashes[group] = min(times.sorted()[voters / 2], majorityCrashes[group] ?? .max)
    }

    private func lost(from offset: Int64, in group: UInt64) {
        guard let partition = topicPartition(of: group), lastLosses[partition]?.lowerBound != offset
        else { return }
        guard let crash = majorityCrashes.removeValue(forKey: group) else {
            return world.report(
                .wrongResponse,
                "\(partition) records a loss, and no majority crashed"
            )
        }
        world.narrate("\(partition) may have lost records from \(offset) on")
        let offsets = offset..<offset + TopicWriteCaching.flushMessages
        let age = TopicWriteCaching.syncMilliseconds.inNanoseconds.rawValue + Self.slack
        let since = world.faults.isDisjoint(with: Self.stalls) ? crash - age : .min
        lastLosses[partition] = offsets
        world.record(.cacheLoss(partition, offsets: offsets, since: since))
    }
}

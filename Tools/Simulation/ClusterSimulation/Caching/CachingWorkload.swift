import Admin
import Broker
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import Operations
import Platform

/// Turns `write.caching` on and off for some topics, while the other clients work with them.
struct CachingWorkload: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    static let salt: UInt64 = 0xCAC4_ED00_CAC4_ED00

    /// The faults that end a process at any moment, on any node.
    private static let crashes: ClusterFaults = [
        .kills, .powerCuts, .blackouts, .targeted, .syncErrors, .fullDisks, .tornFlushes,
        .interruptedWrites, .diskMistakes, .indexDamage, .upgrades, .wrongSettings,
        .unequalSettings,
    ]
    /// The faults that destroy data on one node, the run's victim.
    private static let ofVictim: ClusterFaults = [.damage, .newestWAL, .wipes, .emptyDisks]

    private let world: ClusterWorld
    private let ledger: CachingLedger

    /// `nil` in a run without cached topics.
    init?(in world: ClusterWorld) {
        guard let ledger = world.caching else { return nil }
        (self.world, self.ledger) = (world, ledger)
    }

    /// The drawn faults with either crashes or lost data.
    ///
    /// A crash beside another voter's lost data stops a cached partition until an unclean election.
    static func narrow(_ faults: ClusterFaults, for plan: ClusterPlan) -> ClusterFaults {
        guard plan.hasWriteCaching == true, plan.faults == nil else { return faults }
        var seeded = ClusterGenerator(seed: plan.seed ^ ~salt)
        var generator = seeded.fork()
        let harmless = faults.subtracting([.needingPeers, .oldDisks])
        guard faults.isDisjoint(with: ofVictim) || generator.chance(3, in: 4) else {
            return harmless.subtracting(crashes).union(faults.intersection(ofVictim))
        }
        return generator.chance(2, in: 3) ? harmless.union(.blackouts) : harmless
    }

    /// One task for each cached topic.
    var tasks: [@Sendable () async -> Void] {
        ledger.topics.map { topic in { [world] in await Self.toggle(topic, in: world) } }
    }

    /// Transactional partitions that get plain batches too, so that synced entries follow cached ones.
    var mixedPartitions: [TopicPartition] {
        world.topics.filter {
            $0.isTransactional && $0.compaction == nil && ledger.topics.contains($0.name)
        }.flatMap(\.topicPartitions)
    }

    private static func toggle(_ topic: String, in world: ClusterWorld) async {
        let (admin, client) = (Operator(in: world), SimulatedClient("caching", in: world))
        let isSteady = client.generator.chance(1, in: 2)
        var isOn = false
        while !world.areProducersEnding, !(isOn && isSteady) {
            if await admin.configure(.topic, topic, [(TopicWriteCaching.key, "\(!isOn)")]) {
                isOn.toggle()
            }
            await client.rest(upTo: isOn ? .seconds(8) : .milliseconds(600))
        }
    }

    /// Returns once a node's health names each partition's last loss, and no other.
    func awaitReports() async {
        let client = SimulatedClient("loss-reader", in: world)
        while true {
            let node = world.nodes[client.generator.below(world.nodes.count)]
            if let health = await node.node?.admin.health(), node.isUp {
                var reported: [TopicPartition: Range<Int64>] = [:]
                for found in health.cachedWrites {
                    let partition = TopicPartition(topic: found.topic, partition: found.partition)
                    guard let offsets = found.losses?.offsets,
                        ledger.inheritedLosses[partition]?.contains(offsets) != true
                    else { continue }
                    reported[partition] = offsets
                }
                if reported == ledger.lastLosses { return }
                world.narrate("node \(node.id) reports the losses of \(reported.keys.sorted())")
            }
            await client.pause(upTo: .seconds(2))
        }
    }
}

import ClusterMetadata
import Coordinators
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform
import Simulator

/// A group whose members come and go, and the checks of who owns its partitions or tasks.
final class GroupWorkload: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    enum Protocols {
        case classic, consumer, streams
        /// The members restart with the other protocol every few seconds.
        case alternating
    }

    let name: String
    /// Whether classic members keep their partitions while they rejoin (KIP-429).
    let isCooperative: Bool
    /// The topics that are never deleted.
    let topics: [String]
    let protocols: Protocols
    private let alternationPeriod: Int64
    private unowned let world: ClusterWorld
    private(set) var members: [GroupWorkloadMember] = []
    private(set) var ledger = OwnershipLedger()
    private var topicNames: [KafkaUUID: String] = [:]
    private(set) var topicIDs: [String: KafkaUUID] = [:]
    private var lastOffset: Int64 = 0

    /// Without `given`, the seed draws the protocols of a consumer group.
    init(_ name: String, speaking given: Protocols?, in world: ClusterWorld) {
        var generator = world.simulation.makeGenerator()
        self.name = name
        self.world = world
        let drawn: [Protocols] = [.classic, .consumer, .consumer, .alternating, .alternating]
        protocols = given ?? drawn[generator.below(drawn.count)]
        isCooperative = [.classic, .alternating].contains(protocols) && generator.chance(1, in: 2)
        alternationPeriod = .milliseconds(Int64(1_500 + generator.below(4_000)))
        let internalTopics = protocols == .streams ? [StreamsHeartbeats.repartitionTopic] : []
        topics = Set(world.topicPartitions.map(\.topic)).sorted() + internalTopics
        members = (0..<2 + generator.below(3)).map {
            GroupWorkloadMember("\(name)-m\($0)", of: self, in: world)
        }
    }

    func start() {
        for member in members {
            Task(executorPreference: world.clients.loops[0]) { await member.run() }
        }
    }

    var hasEnded: Bool { members.allSatisfy(\.hasEnded) }

    private var now: Int64 { world.simulation.clock.monotonicNanoseconds }

    /// The protocol of a member that starts now.
    var usesConsumerProtocol: Bool {
        switch protocols {
        case .classic, .streams: false
        case .consumer: true
        case .alternating: now / alternationPeriod % 2 == 0
        }
    }

    var sessionTimeout: Int64 { .milliseconds(world.shape.groupSessionMilliseconds) }
    var rebalanceTimeout: Int64 { sessionTimeout + .seconds(1) }

    /// An offset that no member has committed before.
    func nextOffset() -> Int64 {
        lastOffset += 1
        return lastOffset
    }

    /// The name of a topic; `nil` while no running node knows it.
    func topicName(of id: KafkaUUID) -> String? {
        if let known = topicNames[id] { return known }
        guard let name = world.nodes.compactMap({ $0.image.topic(id)?.name }).first else {
            return nil
        }
        topicNames[id] = name
        topicIDs[name] = id
        return name
    }

    // MARK: No partition has two owners

    /// Until when a member is safe from removal if `node` accepts a heartbeat that is sent now.
    ///
    /// A later coordinator starts a full session, and clocks run at most 10 % fast. The result is
    /// `nil` for a deposed coordinator, which may respond while its successor expires the member.
    /// So it is for one that still loads, which like Kafka accepts any classic member's heartbeat.
    func leaseEnd(grantedBy node: Int32) -> Int64? {
        let index = OffsetsPartitioner.partition(of: name, count: world.shape.offsetsPartitions)
        guard let node = world.nodes.first(where: { $0.id == node }),
            let offsets = node.image.topic(InternalTopic.consumerOffsets.rawValue),
            world.isCoordinator(node, of: offsets.partitions[Int(index)].groupID)
        else { return nil }
        return now + sessionTimeout * 8 / 10
    }

    func hasLease(_ member: String) -> Bool { ledger.partitions(of: member, now: now) != nil }

    func grant(_ partitions: Set<TopicPartition>, to member: String, until end: Int64) {
        // Coordinators may disagree on whether a deleted topic exists.
        for conflict in ledger.grant(partitions, to: member, until: end, now: now)
        where !world.isDeleted(conflict.partition.topic) {
            world.report(
                .twoOwners,
                "\(member) was assigned \(conflict.partition) while \(conflict.owner) owned it"
            )
        }
        let protocolsInUse = Set(members.filter { hasLease($0.name) }.map(\.usesConsumerProtocol))
        if protocolsInUse.count == 2 { world.counts.mixedAssignments += 1 }
    }

    func release(_ partitions: Set<TopicPartition>, of member: String) {
        ledger.release(partitions, of: member)
    }

    func endLease(of member: String) { ledger.endLease(of: member) }

    // MARK: Every partition has an owner

    /// Why the group is not stable; `nil` once each subscribed partition is owned by a subscriber.
    var instability: String? {
        guard let image = world.nodes.first(where: { $0.isUp && !$0.isWiped })?.image else {
            return "no node is up"
        }
        // A node that is lost and not replaced may hold back the feature level and new topics.
        guard protocols == .classic || image.featureLevel >= .level2 else { return nil }
        if protocols == .streams, world.nodes.contains(where: \.isWiped),
            image.topic(StreamsHeartbeats.repartitionTopic) == nil
        {
            return nil
        }
        return instability(
            of: image.sortedTopics.flatMap { topic in
                topic.partitions.map { TopicPartition(topic: topic.name, partition: $0.index) }
            }
        )
    }

    func instability(of existing: [TopicPartition]) -> String? {
        var owned: Set<TopicPartition> = []
        for member in members {
            guard let partitions = ledger.partitions(of: member.name, now: now) else {
                return "\(member.name) has no assignment"
            }
            let unwanted = partitions.filter { !member.subscription.includes($0.topic) }
            if let first = unwanted.min() { return "\(member.name) still owns \(first)" }
            owned.formUnion(partitions)
        }
        let orphan = existing.first { partition in
            !owned.contains(partition)
                && members.contains { $0.subscription.includes(partition.topic) }
        }
        return orphan.map { "\($0) has no owner in group \(name)" }
    }

    /// Time for a join to time out, and for the sessions of the members it left behind to expire.
    var secondsToStabilize: Int64 { 20 + 6 * sessionTimeout / .seconds(1) }

    func waitUntilStable() async {
        while instability != nil && !world.isOver {
            await world.clients.loops[0].sleep(nanoseconds: sessionTimeout / 10)
        }
    }
}

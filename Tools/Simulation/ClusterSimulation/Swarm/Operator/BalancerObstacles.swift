import Broker
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Operations
import Platform

/// What an operator leaves in the balancer's way: a paused move, and a drained or cordoned node.
struct BalancerObstacles {
    /// Every run has this topic, and no mistake deletes it.
    private static let pausedTopic = InternalTopic.consumerOffsets.rawValue
    private static let sides = ["leader", "follower"]

    private let site: SwarmSite
    /// The node that takes no replicas.
    private(set) var closed: NodeID?
    private let cordons: Bool

    init(at site: SwarmSite) async throws(Abandoned) {
        (self.site, cordons) = (site, site.chance(oneIn: 3))
        if site.plan.has(.pausedMoves) { try await pauseMove() }
        guard site.plan.has(.drainedNodes) else { return }
        let node = NodeID(site.choose(site.world.nodes).id)
        try await setClosed(true, node)
        closed = node
        site.world.narrate("node \(node) is \(cordons ? "cordoned" : "drained")")
        SwarmFeature.drainedNodes.mark.hit()
    }

    func remove() async throws(Abandoned) {
        if let closed { try await setClosed(false, closed) }
        if site.plan.has(.pausedMoves) { try await setThrottle(isOn: false) }
    }

    private var pausedPartition: MetadataImage.Partition? {
        site.world.nodes[0].image.topic(Self.pausedTopic)?.partitions.first
    }

    private func pauseMove() async throws(Abandoned) {
        guard let partition = pausedPartition else { return }
        try await setThrottle(isOn: true)
        let present = partition.assignment.target.map(\.rawValue)
        let new = site.choose(site.world.nodes.map(\.id).filter { !present.contains($0) })
        await Operator.reassign(
            TopicPartition(topic: Self.pausedTopic, partition: 0),
            to: present.dropLast() + [new],
            by: site.client,
            in: site.world
        )
        SwarmFeature.pausedMoves.mark.hit()
    }

    private func setThrottle(isOn: Bool) async throws(Abandoned) {
        let rates = Self.sides.map { ("\($0).replication.throttled.rate", isOn ? "0" : nil) }
        let lists = Self.sides.map { ("\($0).replication.throttled.replicas", isOn ? "*" : nil) }
        try await site.eventually {
            guard await site.configure(.broker, "", rates) else { return "the rates are not set" }
            guard pausedPartition != nil else { return nil }
            return await site.configure(.topic, Self.pausedTopic, lists) ? nil : "no throttle"
        }
    }

    private func setClosed(_ isClosed: Bool, _ node: NodeID) async throws(Abandoned) {
        try await site.eventually {
            let isDone = site.world.nodes.map(\.image).allSatisfy {
                $0.broker(node).map(PlacementRules($0).takesReplicas) == !isClosed
            }
            guard !isDone else { return nil }
            if cordons {
                _ = await site.configure(
                    .broker,
                    "\(node)",
                    [(Cordon.key.name, isClosed ? "*" : nil)]
                )
            } else {
                _ = await site.calls.call {
                    await $0.admin.setDraining(isClosed, of: node.rawValue)
                }
            }
            return "node \(node) is not \(isClosed ? "closed to" : "open for") replicas"
        }
    }
}

import Admin
import Broker
import BucketReplication
import ClusterMetadata
import KafkaClient
import KafkaHistory
import KafkaProtocol
import LogStorage
import NodeCore
import Operations
import Platform
import Simulator

/// Turns replication through the bucket on and off, and checks what is left of it after the faults.
final class SwarmBucketReplication: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private static let pathKey = "replication.path"
    private static let rackKey = "preferred.leader.rack"

    let plan: BucketReplicationPlan
    let objects: ReplicationObjects
    private unowned let site: SwarmSite
    private var isSwitchedOff = false
    /// The probe's objects do not show that the feature met another.
    private var deliveredToProbe = 0

    init?(at site: SwarmSite) {
        guard let plan = site.world.shape.bucketReplication, let store = site.store else {
            return nil
        }
        (self.site, self.plan) = (site, plan)
        objects = ReplicationObjects(in: store, of: site.world)
    }

    /// The settings of a new topic.
    var configs: [SwarmPlan.Config] {
        let path: [SwarmPlan.Config] = plan.isDefault ? [] : [(Self.pathKey, "bucket")]
        return path + (plan.preferredRack.map { [(Self.rackKey, $0)] } ?? [])
    }

    func setUp() async throws(Abandoned) {
        guard plan.isDefault else { return }
        try await site.eventually { await setPath("bucket") ? nil : "no default path" }
    }

    /// The cluster must be new, and have no applications yet.
    func probe() async throws(Abandoned) {
        try await BucketReplicationProbe(self, at: site).play()
        deliveredToProbe = CoverageMark.replicationObjectDelivered.count
    }

    // MARK: Switching

    /// Sometimes switches to `direct` and back under load; faults may leave either undone.
    func switchBriefly() async {
        guard site.chance(oneIn: 3) else { return }
        isSwitchedOff = true
        _ = await setPath("direct")
        await site.client.pause(upTo: .milliseconds(800))
        _ = await setPath("bucket")
    }

    /// Completes a switch after the faults.
    func switchBack() async throws(Abandoned) {
        guard isSwitchedOff else { return }
        try await site.eventually { await setPath("bucket") ? nil : "the path is not set" }
        isSwitchedOff = false
    }

    private func setPath(_ path: String) async -> Bool {
        site.world.narrate("the operator sets the path to \(path)")
        guard !plan.isDefault else {
            return await site.configure(.broker, "", [("default." + Self.pathKey, path)])
        }
        return await site.configure(.topic, SwarmPlan.orders, [(Self.pathKey, path)])
    }

    // MARK: After the faults

    /// `nil` without a response.
    func healthNamesFallback() async -> Bool? {
        await site.readHealth()?.warnings.contains {
            if case .condition(_, "bucket_replication", _, _) = $0 { true } else { false }
        }
    }

    /// The faults must be over, and the producer stalled.
    func checkAtRest() async throws(Abandoned) {
        if CoverageMark.replicationObjectDelivered.count > deliveredToProbe {
            SwarmFeature.bucketReplication.mark.hit()
        }
        try await checkSwept()
        try await SwarmAudit(of: site).checkReplicas()
        let began = site.now
        try await site.eventually {
            await misledPartition(excusingTrimmed: site.now - began > .seconds(40))
        }
        try await site.eventually {
            await healthNamesFallback() == false ? nil : "the health still names a fallback"
        }
    }

    /// An object needs two listings, and the first may just have missed it.
    private func checkSwept() async throws(Abandoned) {
        let (old, sweep) = (objects.keys, plan.settings.sweepMilliseconds.inNanoseconds.rawValue)
        let deadline = site.now + 3 * sweep + ReplicationObjects.hang
        try await site.eventually(.objectLeaked) {
            let left = objects.keys
            if site.now > deadline, let key = left.intersection(old).min() {
                site.world.report(.objectLeaked, "\(key) is not swept")
            }
            return left.min().map { "\($0) is left after the load" }
        }
    }

    /// Describes a partition that has a replica in its preferred rack, and is led from another.
    ///
    /// A replica that its node has trimmed by a wrong setting must not lead. That is the last
    /// excuse, since retention also makes the starts of replicas differ for a while.
    private func misledPartition(excusingTrimmed: Bool) async -> String? {
        for topic in site.world.nodes[0].image.sortedTopics {
            guard let rack = topic.configs[Self.rackKey] else { continue }
            for partition in topic.partitions {
                let leader = partition.leadership.leader
                let id = TopicPartition(topic: topic.name, partition: partition.index)
                var preferred: [NodeID] = []
                for node in partition.replicas where plan.rack(of: node.rawValue) == rack {
                    if excusingTrimmed, let own = await start(of: id, on: node),
                        let led = await start(of: id, on: leader), own > led
                    {
                        continue
                    }
                    preferred.append(node)
                }
                guard preferred.isEmpty || preferred.contains(leader) else {
                    return "\(topic.name)-\(partition.index) is led by \(leader), not in \(rack)"
                }
                CoverageMark.ledInRack.hit()
            }
        }
        return nil
    }

    private func start(of partition: TopicPartition, on id: NodeID) async -> Offset? {
        let admin = site.world.nodes.first { $0.id == id.rawValue }?.node?.admin
        return await admin?.storageOfReplicas()[partition]?.start
    }
}

extension CoverageMark {
    static let ledInRack = Self("led-in-preferred-rack")
    static let fallbackNamed = Self("fallback-named")
}

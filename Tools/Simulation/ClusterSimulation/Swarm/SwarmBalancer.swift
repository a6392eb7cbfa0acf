import Admin
import Balancing
import Broker
import ClusterMetadata
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import NodeCore
import Operations
import Platform
import Simulator

/// The racks of a cluster whose balancer acts within a run, and the balancer's settings.
struct BalancerPlan {
    /// By node.
    let racks: [String?]
    /// Some of the faults last longer, so their nodes return while they are being replaced.
    let healAfterMilliseconds: Int64

    init(needsRacks: Bool, _ generator: inout ClusterGenerator) {
        let layouts = ["abca", "aabb", "abcab"] + (needsRacks ? [] : ["----", "----", "-----"])
        racks = layouts[generator.below(layouts.count)].map { $0 == "-" ? nil : "\($0)" }
        healAfterMilliseconds = generator.chance(2, in: 3) ? 1_000 : 2_000
    }

    var brokerConfigs: [String: String] {
        [
            "auto.heal.after.ms": "\(healAfterMilliseconds)", "auto.balance.interval.ms": "250",
            "auto.balance.tolerance.bytes": "512",
        ]
    }

    /// The most of these nodes that are in one rack.
    func largestShare(of nodes: [NodeID]) -> Int {
        let named = nodes.compactMap { racks[Int($0.rawValue) - 1] }
        return named.map { rack in named.count { $0 == rack } }.max() ?? 1
    }
}

/// Judges each move of the balancer by the true racks and disks, and loses nodes for it to heal.
final class SwarmBalancer: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private unowned let site: SwarmSite
    private let plan: BalancerPlan
    /// The revision of each Raft group's assignment that was judged last.
    private var judged: [UInt64: Int32] = [:]
    /// The first and the last time of the latest outage at which a node was fenced, or reported a failed disk.
    private var fenced: [NodeID: (first: Int64, last: Int64)] = [:]
    /// The nodes whose disks have been over 80 % full for longer than a round.
    private var knownFull: [NodeID] = []
    private var obstacles: BalancerObstacles?

    init?(at site: SwarmSite) {
        guard let plan = site.world.shape.balancer else { return nil }
        (self.site, self.plan) = (site, plan)
    }

    private var full: [NodeID] {
        site.world.nodes.filter { $0.disk.volume.map { 5 * $0.usable <= $0.total } == true }.map {
            NodeID($0.id)
        }
    }

    /// Sometimes lowers the budget, so that moves last long enough to meet faults and acts.
    func setUp() async throws(Abandoned) {
        // At that rate, the bursts of a run with full disks would take minutes to copy.
        guard site.chance(oneIn: 2), !site.plan.has(.fullDisks) else { return }
        try await site.eventually {
            await site.configure(.broker, "", [("auto.balance.bytes.per.second", "65536")])
                ? nil : "no budget"
        }
    }

    /// Gives the balancer the time to see a disk that has shrunk.
    func noteDisks() async {
        if !full.isEmpty { await site.client.loop.sleep(nanoseconds: .milliseconds(600)) }
        knownFull = full
    }

    /// A restored cluster numbers its groups and revisions anew.
    func forgetMoves() { judged = [:] }

    /// Call it many times a second.
    func check() {
        knownFull = knownFull.filter(full.contains)
        // A node may report its disk and be killed between two checks; the others still know of it.
        for id in site.world.nodes.map({ NodeID($0.id) })
        where site.world.nodes.contains(where: {
            $0.isUp && $0.node?.failedDisks.contains(id) == true
        }) {
            noteOutage(of: id)
        }
        for image in site.world.nodes.map(\.image) {
            for broker in image.brokers where broker.isFenced { noteOutage(of: broker.id) }
            for (group, move) in image.balancer.moves.sorted(by: { $0.key < $1.key }) {
                let revision = image.partition(ofGroup: group)?.assignment.revision ?? 0
                guard revision > judged[group] ?? -1 else { continue }
                judged[group] = revision
                let name = "group \(group) from \(move.from) to \(move.to) (\(move.reason))"
                site.world.narrate("the balancer moves \(name)")
                SwarmFeature.balancer.mark.hit()
                CoverageMark.balancerMove(move.reason).hit()
                if let flaw = flaw(of: move) {
                    site.world.report(.unsafeMove, "the move of \(name) \(flaw)")
                }
            }
        }
    }

    private func noteOutage(of node: NodeID) {
        let outage = fenced[node].flatMap { site.now - $0.last < .seconds(10) ? $0 : nil }
        fenced[node] = (outage?.first ?? site.now, site.now)
    }

    private func flaw(of move: BalancerMove) -> String? {
        if move.to.count < move.from.count { return "lowers the number of replicas" }
        if plan.largestShare(of: move.to) > plan.largestShare(of: move.from) {
            return "puts more replicas into one rack"
        }
        if move.to.contains(where: { !move.from.contains($0) && knownFull.contains($0) }) {
            return "fills a disk beyond 80 %"
        }
        if let closed = obstacles?.closed, move.to.contains(closed), !move.from.contains(closed) {
            return "gives a replica to a drained or cordoned node"
        }
        // Clocks drift, and a node may have seen the fence before it served.
        let isEarly = move.from.filter { !move.to.contains($0) }.contains {
            site.now - (fenced[$0]?.first ?? site.now) < .milliseconds(plan.healAfterMilliseconds)
                / 2
        }
        return move.reason == .heal && isEarly ? "does not wait for auto.heal.after.ms" : nil
    }

    /// Loses a node until its replicas are replaced, or the health says that some cannot be.
    func loseNode() async throws(Abandoned) {
        try await placeObstacles()
        let victim = site.choose(site.world.nodes)
        let loss =
            site.plan.has(.failedDisks)
            ? site.choose(Array(NodeLoss.allCases.dropFirst())) : .killed
        let witness = site.world.nodes.first { $0 !== victim } ?? victim
        site.world.narrate("node \(victim.id) is lost: \(loss.rawValue)")
        // Such a node cannot open its segments even to read them, and takes that for damage.
        if loss == .vanishedSegments || loss == .readOnlyVolume {
            site.world.noteDamage(on: victim)
        }
        loss.begin(on: victim)
        try await site.eventually {
            let id = NodeID(victim.id)
            let listing = witness.image.storedTopics.flatMap(\.partitions).filter {
                $0.replicas.contains(id)
            }
            // A move lists its former target until it ends, but has no replica there to replace.
            let left = listing.filter {
                !$0.assignment.removing.contains(id) || $0.assignment.original.contains(id)
            }
            let healable = left.first { partition in
                // Of two replicas, the other one is no majority.
                let assignment = partition.assignment
                let voters = assignment.isReassigning ? assignment.original : assignment.replicas
                return voters.count > 2 && canReplace(id, in: partition)
            }
            if let healable {
                return "group \(healable.groupID) is not healed: \(healable.assignment)"
            }
            var expected = loss == .killed ? [] : ["disk_failed"]
            if listing.isEmpty { expected.append("node_replaced") }
            if !left.isEmpty { expected.append("cannot_heal") }
            let health = await site.readHealth()
            let named = ((health?.warnings ?? []) + (health?.issues ?? [])).compactMap {
                if case .condition(_, let kind, _, _) = $0 { kind } else { nil }
            }
            return expected.first { !named.contains($0) }.map {
                "the health lacks \($0); the node has \(left.map(\.assignment))"
            }
        }
        CoverageMark.nodeLost.hit()
        loss.mark.hit()
        if loss != .killed { SwarmFeature.failedDisks.mark.hit() }
        loss.end(on: victim)
        site.startNodes()
        try await removeObstacles()
    }

    /// Heals a node and relieves a disk beside the obstacles; no mistake may wait for its undo.
    func checkAroundObstacles() async throws(Abandoned) {
        guard SwarmFeature.ofBalancer.contains(where: site.plan.has) else { return }
        try await loseNode()
        try await placeObstacles()
        try await checkWaitsForNothing()
        try await relieveDisk()
        try await removeObstacles()
    }

    private func placeObstacles() async throws(Abandoned) {
        try await site.awaitRecovery()
        let placed = try await BalancerObstacles(at: site)
        // The last restart of the faults is over by then, and the earlier moves have been judged.
        await site.client.loop.sleep(nanoseconds: .milliseconds(250))
        obstacles = placed
    }

    private func removeObstacles() async throws(Abandoned) {
        // A pause may keep a replica behind that an earlier move had just removed.
        try await obstacles.take()?.remove()
        try await site.awaitRecovery()
    }

    private func checkWaitsForNothing() async throws(Abandoned) {
        try await site.eventually {
            let status = await site.calls.call {
                try? await $0.balancer.status().json { _ in true }
            }
            guard let reason = status??["reason"]?.stringValue else {
                return "the balancer's status is unknown"
            }
            let waits = status??["state"]?.stringValue == "waiting"
            return waits ? "the balancer waits: \(reason)" : nil
        }
    }

    /// Other programs fill a disk beyond 80 %, which must then lose every replica that can leave.
    private func relieveDisk() async throws(Abandoned) {
        let machine = site.choose(site.world.nodes)
        let node = NodeID(machine.id)
        machine.disk.volume = (total: 200 << 20, usable: 36 << 20)
        site.world.narrate("node \(node) has 18 % of its disk")
        site.tables?.endHolds()
        try await site.eventually {
            var request = DescribeLogDirsRequest()
            request.topics = nil
            guard
                let topics = await site.client.ask(machine.id, request, version: 1)?.results.first?
                    .topics
            else { return "node \(node) does not describe its replicas" }
            let image = machine.image
            for described in topics {
                guard let topic = image.topic(described.name), !image.balancer.isPinned(topic.id)
                else { continue }
                // The planner leaves tiny replicas where they are.
                for entry in described.partitions where entry.partitionSize >= 4_096 {
                    guard let partition = topic.partitions[checked: entry.partitionIndex],
                        partition.replicas.contains(node),
                        canReplace(node, in: partition, avoiding: image.balancer.emptied)
                    else { continue }
                    return
                        "group \(partition.groupID) stays on the full disk of node \(node): \(partition.assignment), \(partition.leadership)"
                }
            }
            return nil
        }
        site.restoreDisks()
    }

    private func canReplace(
        _ old: NodeID,
        in partition: MetadataImage.Partition,
        avoiding avoided: Set<NodeID> = []
    ) -> Bool {
        let target = partition.assignment.target
        guard target.contains(old) else { return true }
        return site.world.nodes.map { NodeID($0.id) }.contains { node in
            let healed = target.filter { $0 != old } + [node]
            return !target.contains(node) && !full.contains(node) && !avoided.contains(node)
                && node != obstacles?.closed
                && plan.largestShare(of: healed) <= plan.largestShare(of: target)
        }
    }
}

extension CoverageMark {
    static let nodeLost = Self("node-lost")

    static func balancerMove(_ reason: BalancerMove.Reason) -> Self { Self("moved-for-\(reason)") }

    /// A change of the preferred leader has no mark in the metadata.
    static let balancerMarks =
        [nodeLost] + NodeLoss.allCases.map(\.mark)
        + [.heal, .racks, .disk, .bytes].map(balancerMove)
}

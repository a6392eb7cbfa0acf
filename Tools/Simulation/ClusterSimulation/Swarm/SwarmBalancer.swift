import Admin
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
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
    /// The first and the last time of the latest outage at which any node showed a node as fenced.
    private var fenced: [NodeID: (first: Int64, last: Int64)] = [:]
    /// The nodes whose disks have been over 80 % full for longer than a round.
    private var knownFull: [NodeID] = []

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
        guard site.chance(oneIn: 2) else { return }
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
        for image in site.world.nodes.map(\.image) {
            for broker in image.brokers where broker.isFenced {
                let outage = fenced[broker.id].flatMap {
                    site.now - $0.last < .seconds(10) ? $0 : nil
                }
                fenced[broker.id] = (outage?.first ?? site.now, site.now)
            }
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

    private func flaw(of move: BalancerMove) -> String? {
        if move.to.count < move.from.count { return "lowers the number of replicas" }
        if plan.largestShare(of: move.to) > plan.largestShare(of: move.from) {
            return "puts more replicas into one rack"
        }
        if move.to.contains(where: { !move.from.contains($0) && knownFull.contains($0) }) {
            return "fills a disk beyond 80 %"
        }
        // Clocks drift, and a node may have seen the fence before it served.
        let isEarly = move.from.filter { !move.to.contains($0) }.contains {
            site.now - (fenced[$0]?.first ?? site.now) < .milliseconds(plan.healAfterMilliseconds)
                / 2
        }
        return move.reason == .heal && isEarly ? "does not wait for auto.heal.after.ms" : nil
    }

    /// Keeps a node down until its replicas are replaced, or the health says that some cannot be.
    func loseNode() async throws(Abandoned) {
        try await site.awaitRecovery()
        // The last restart of the faults must not start this node too.
        await site.client.loop.sleep(nanoseconds: .milliseconds(250))
        let victim = site.choose(site.world.nodes)
        let others = site.world.nodes.filter { $0 !== victim }
        site.world.narrate("node \(victim.id) is lost")
        victim.kill()
        try await site.eventually {
            let left = others[0].image.storedTopics.flatMap(\.partitions).filter {
                $0.replicas.contains(NodeID(victim.id))
            }
            if let healable = left.first(where: { canReplace(NodeID(victim.id), in: $0.assignment) }
            ) {
                return "group \(healable.groupID) is not healed: \(healable.assignment)"
            }
            let expected = left.isEmpty ? "node_replaced" : "cannot_heal"
            let isNamed = await site.readHealth()?.warnings.contains {
                if case .condition(_, expected, _) = $0 { true } else { false }
            }
            return isNamed == true ? nil : "the health lacks \(expected)"
        }
        CoverageMark.nodeLost.hit()
        site.startNodes()
        try await site.awaitRecovery()
    }

    private func canReplace(_ lost: NodeID, in assignment: ReplicaAssignment) -> Bool {
        let target = assignment.target
        guard target.contains(lost) else { return true }
        return site.world.nodes.map { NodeID($0.id) }.contains { node in
            let healed = target.filter { $0 != lost } + [node]
            return !target.contains(node) && !full.contains(node)
                && plan.largestShare(of: healed) <= plan.largestShare(of: target)
        }
    }
}

extension CoverageMark {
    static let nodeLost = Self("node-lost")

    static func balancerMove(_ reason: BalancerMove.Reason) -> Self { Self("moved-for-\(reason)") }

    /// A change of the preferred leader has no mark in the metadata.
    static let balancerMarks = [nodeLost] + [.heal, .racks, .disk, .bytes].map(balancerMove)
}

import ClusterMetadata
import KafkaHistory
import Platform
import Security
import Simulator

/// Compares the users, ACLs and quotas of each serving node with the ledger.
///
/// Invariant: a node is at a position of the ledger that never decreases. That position includes
/// every change that the node has acknowledged, or that was acknowledged before its process started.
final class SecurityMonitor {
    var ledger = SecurityLedger()
    private unowned let world: ClusterWorld
    /// By node, the lowest position at which it may serve.
    private var floors: [Int32: Int] = [:]
    /// The nodes that were reported; once is enough.
    private var reported: Set<Int32> = []

    init(_ world: ClusterWorld) {
        self.world = world
        for node in world.nodes {
            node.onUp = { [weak self, unowned node] in self?.checkStart(of: node) }
        }
    }

    /// Without the bootstrap user, whom the nodes create by themselves.
    static func administered(_ records: [SecurityRecord]) -> [SecurityRecord] {
        records.filter {
            switch SecurityLedger.Key($0) {
            case .credential(let user, _), .bootstrapMark(let user):
                user != SecurityPlan.bootstrapName
            case .acl, .quota: true
            }
        }
    }

    /// The lowest position by which a node may serve a request that is sent from now on.
    func floor(of node: SimulatedNode) -> Int {
        check(node)
        return floors[node.id] ?? 0
    }

    /// The last change has succeeded, and so is in force on the node that acknowledged it.
    func acknowledge(by node: SimulatedNode) {
        let now = world.simulation.clock.monotonicNanoseconds
        ledger.acknowledge(at: .init(time: now, event: world.history.count))
        raiseFloor(of: node, to: ledger.end)
    }

    /// Whether the nodes hold the same, which includes every acknowledged change.
    func haveConverged(_ nodes: [SimulatedNode]) -> Bool {
        let states = nodes.map(\.image.security.records)
        guard nodes.allSatisfy(\.isUp), states.allSatisfy({ $0 == states[0] }),
            ledger.position(of: Self.administered(states[0]), from: ledger.end) != nil
        else { return false }
        for node in nodes { raiseFloor(of: node, to: ledger.end) }
        return true
    }

    func check(_ node: SimulatedNode) {
        guard node.isUp, !world.isOver, !reported.contains(node.id) else { return }
        let (records, floor) = (
            Self.administered(node.image.security.records), floors[node.id] ?? 0
        )
        if let position = ledger.position(of: records, from: floor) {
            return raiseFloor(of: node, to: position)
        }
        reported.insert(node.id)
        world.report(
            .securityChangeLost,
            "node \(node.id) serves without one of the first \(floor) changes: "
                + ledger.differences(of: records, at: floor)
        )
    }

    /// KAFKA-13649: nothing is authorized before the ACLs are loaded.
    private func checkStart(of node: SimulatedNode) {
        raiseFloor(of: node, to: ledger.position { $0.time < node.startedAt })
        check(node)
    }

    private func raiseFloor(of node: SimulatedNode, to position: Int) {
        floors[node.id] = max(position, floors[node.id] ?? 0)
    }
}

import Admin
import Broker
import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import Operations
import Platform

/// Every replica holds all that its local retention keeps, or the health says that it does not.
///
/// Consumers cannot see this, since the bucket serves what a disk lacks.
struct LocalRetentionAudit {
    /// The health is made of reports that take a moment to arrive.
    private static let reportDelay = Int64.seconds(5)

    private let site: SwarmSite

    init(of site: SwarmSite) { self.site = site }

    /// Returns once no replica is filling; the faults must be over, and no act may hide records.
    func check() async throws(Abandoned) {
        var lastNamed = site.now
        try await site.eventually(.replicaIncomplete) {
            guard let gap = await firstGap() else { return nil }
            if await isNamed(node: gap.node) {
                lastNamed = site.now
                CoverageMark.fillingNamed.hit()
            } else if site.now - lastNamed > Self.reportDelay {
                site.world.report(.replicaIncomplete, "\(gap.text), and the health does not say so")
            }
            return gap.text
        }
    }

    private func firstGap() async -> (node: Int32, text: String)? {
        for node in site.world.nodes {
            guard let admin = node.node?.admin else { continue }
            let replicas = await admin.storageOfReplicas()
            for partition in site.plan.topics.flatMap(site.plan.partitions(of:)) {
                guard let replica = replicas[partition],
                    let topic = node.image.topic(partition.topic),
                    topic.partitions[Int(partition.partition)].replicas.contains(NodeID(node.id)),
                    !site.limitsLocalRetention(of: partition.topic)
                else { continue }
                // A replica that a wrong setting has trimmed starts later than the others.
                let onlyRemote = replica.start.rawValue..<replica.localStart.rawValue
                let missing = site.swarm.ledger.entries.values.filter {
                    $0.partition == partition && $0.state == .acknowledged
                        && onlyRemote.contains($0.offset)
                        && !SwarmLedger.mayHaveExpired($0, at: site.now)
                }
                guard let first = missing.min(by: { $0.id < $1.id }) else { continue }
                return (node.id, "the disk of node \(node.id) lacks \(first), of \(missing.count)")
            }
        }
        return nil
    }

    private func isNamed(node: Int32) async -> Bool {
        await site.readHealth()?.warnings.contains {
            if case .condition(node, "replica_filling", _, _) = $0 { true } else { false }
        } == true
    }
}

import Admin
import Backup
import Broker
import ObjectStorage
import Operations
import Platform
import Simulator

/// Destroys a cluster's disks, and restores it from a recovery point that was taken under load.
struct SwarmRestore {
    let site: SwarmSite

    /// Leaves the applications stopped.
    func play(beside applications: SwarmApplications) async throws(Abandoned) {
        guard let store = site.store else { return }
        let saved = Set(site.swarm.ledger.entries.filter { $1.state == .acknowledged }.keys)
        let point = try await site.obtain("taking a recovery point") { () -> String? in
            let outcome = await site.calls.call { await $0.admin.takeRecoveryPoint() }
            return if case .written(let summary) = outcome { summary.id } else { nil }
        }
        site.world.narrate("the cluster is destroyed after recovery point \(point)")
        for node in site.world.nodes { node.kill() }
        try await applications.stop()
        // The restore's plan says that later records are lost.
        site.swarm.ledger.excuse { !saved.contains($0.id) }
        for id in Set(site.swarm.ledger.entries.keys).subtracting(saved) {
            site.swarm.ledger.place(id, at: -1)
        }
        // A point's tables are older than its logs, which may have deleted records meanwhile.
        site.tables?.endHolds()
        await site.tables?.watch.beginRestore()
        site.world.forgetElections()
        site.balancer?.forgetMoves()
        for node in site.world.nodes {
            node.disk.replace()
            let machine = SimulatedPlatform(
                site.world.simulation,
                host: node.host,
                files: node.disk
            )
            let files = machine.files
            try await site.eventually {
                do {
                    _ = try await RestorePreparation.prepare(
                        "/data",
                        from: store,
                        point: point,
                        files: files
                    )
                    return nil
                } catch {
                    return "node \(node.id) is not prepared: \(error)"
                }
            }
            machine.end()
        }
        site.startNodes()
        try await site.awaitRecovery()
        try await site.tables?.watch.endRestore()
        _ = await site.calls.call { await $0.admin.takeOverBucket() }
        try await site.tables?.endRound()
        SwarmFeature.restore.mark.hit()
    }
}

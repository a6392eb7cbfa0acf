import Admin
import Backup
import Broker
import NodeCore
import ObjectStorage
import Operations
import Platform
import Simulator

/// An operator starts copies of the cluster's disks, or rehearses a restore, on the same bucket.
///
/// They run on a network of their own. Invariant: they delete nothing of the cluster
/// (``StoreClient``), which keeps its objects and goes on taking recovery points.
final class SecondClusters: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private let world: ClusterWorld
    private let bucket: AuditedBucket
    private let plan: ObjectStoragePlan
    private var generator: ClusterGenerator
    /// Taken amid the faults; if not, the disks are copied just before the copies start.
    private var oldCopies: [SimulatedFileSystem]?
    private var points = 0

    init?(in world: ClusterWorld) {
        guard let bucket = world.bucket, let plan = world.shape.objectStorage else { return nil }
        self.world = world
        self.bucket = bucket
        self.plan = plan
        generator = world.simulation.makeGenerator()
    }

    func begin() {
        // A copy of a directory that is only prepared would be a second restore.
        guard world.faults.contains(.clonedClusters), world.origin == nil,
            generator.chance(1, in: 2)
        else { return }
        let delay = Int64(generator.below(1 + Int(world.faultSeconds) * 1_000))
        world.simulation.after(.milliseconds(delay)) { [weak self] in
            guard let self, !world.isHealed else { return }
            oldCopies = world.nodes.map { $0.disk.copy() }
        }
    }

    /// The faults must be healed; returns the kinds that were played.
    func play(beside backups: BackupWorkload) -> [ClusterFaults] {
        let kinds = world.faults.intersection([.clonedClusters, .rehearsals]).list
        guard !kinds.isEmpty, backups.hasAllDisks, backups.awaitPoint() else { return [] }
        for kind in kinds {
            points = 0
            let machines = kind == .rehearsals ? startRehearsal() : startCopies()
            // A copy's probation is half of this.
            _ = world.simulation.run(for: .milliseconds(plan.silenceMilliseconds.rawValue)) {
                kind == .rehearsals && points >= 2
            }
            backups.awaitPoint()
            for machine in machines { machine.end() }
            world.narrate("the second cluster ends after \(points) recovery points")
            backups.probe()
            backups.awaitPoint()
        }
        return kinds
    }

    private func startCopies() -> [SimulatedPlatform] {
        world.narrate("\(oldCopies == nil ? "fresh" : "old") copies of all disks start")
        let network = SimulatedNetwork(world.simulation)
        return zip(world.nodes, oldCopies ?? world.nodes.map { $0.disk.copy() }).map { node, disk in
            let settings = world.shape.settings(of: node.id, in: world.nodes.count)
            return start(settings, as: .copy, on: disk, network)
        }
    }

    private func startRehearsal() -> [SimulatedPlatform] {
        world.narrate("a restore is rehearsed")
        let (disk, network) = (
            SimulatedFileSystem(world.simulation), SimulatedNetwork(world.simulation)
        )
        return [start(world.shape.settings(of: 1, in: 1), as: .rehearsal, on: disk, network)]
    }

    /// The node may fail to start: its disk may be damaged, or its point may expire.
    private func start(
        _ settings: Node.Settings,
        as role: StoreClient.Role,
        on disk: SimulatedFileSystem,
        _ network: SimulatedNetwork
    ) -> SimulatedPlatform {
        var settings = settings
        let host = settings.broker.listen.host
        let incarnation = world.incarnation + (role == .rehearsal ? 1 : 0)
        let store = StoreClient(of: host, incarnation: incarnation, to: bucket, role: role)
        settings.objectStorage = plan.settings(store)
        world.shape.security?.secure(&settings)
        let machine = SimulatedPlatform(world.simulation, host: host, files: disk, loopCount: 2)
        machine.connect(to: network)
        Task(executorPreference: machine.loops[0]) { [self, settings] in
            do {
                if role == .rehearsal {
                    let key = settings.objectStorage?.encryptionKey
                    let newest = try await RestorePreparation.list(in: store).first
                    _ = try await RestorePreparation.prepare(
                        "/data",
                        from: store,
                        point: newest?.id.description,
                        key: key,
                        files: disk
                    )
                }
                let node = try await Node.start(settings, on: machine)
                while true {
                    if case .written = await node.admin.takeRecoveryPoint() { points += 1 }
                    await machine.loops[0].sleep(nanoseconds: .milliseconds(500))
                }
            } catch {
                world.narrate("the \(role) on \(host) does not start: \(error)")
                machine.end()
            }
        }
        return machine
    }
}

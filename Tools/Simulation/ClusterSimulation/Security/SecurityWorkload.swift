import ClusterMetadata
import KafkaHistory
import KafkaProtocol
import ObjectStorage
import Platform
import Simulator

/// The clients of a secured cluster's SASL listener, and the checks of its users, ACLs and quotas.
final class SecurityWorkload: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private static let checkInterval = Int64.milliseconds(100)

    private let world: ClusterWorld
    private let plan: SecurityPlan
    private let monitor: SecurityMonitor
    private let topicPartition: TopicPartition
    private let administrator: SecurityAdministrator
    private var users: [SecuredUser] = []
    /// The administrator and the holder of tokens.
    private var runningTasks = 2

    /// `nil` in a run without security.
    init?(in world: ClusterWorld) {
        guard let plan = world.shape.security else { return nil }
        self.world = world
        self.plan = plan
        monitor = SecurityMonitor(world)
        topicPartition = world.topicPartitions[0]
        administrator = SecurityAdministrator(of: topicPartition.topic, plan, monitor, in: world)
    }

    var hasEnded: Bool { runningTasks == 0 && users.allSatisfy(\.hasEnded) }

    func begin() {
        let loop = world.clients.loops[0]
        users = [.alice, .bob, .carol, .mallory].map {
            SecuredUser($0, of: topicPartition, plan, monitor, in: world)
        }
        for user in users { Task(executorPreference: loop) { await user.run() } }
        Task(executorPreference: loop) { [self] in
            await administrator.run()
            runningTasks -= 1
        }
        Task(executorPreference: loop) { [self] in
            await TokenHolder(plan, in: world).run()
            runningTasks -= 1
        }
        let client = SimulatedClient("security-monitor", in: world)
        Task(executorPreference: loop) { [self] in
            while !world.isOver {
                for node in world.nodes { monitor.check(node) }
                await client.rest(upTo: world.areProducersEnding ? .seconds(2) : Self.checkInterval)
            }
        }
    }

    /// Creates a user, waits until the nodes agree, and has each of them serve that user.
    func awaitConvergence(of nodes: [SimulatedNode]) async {
        // A permanently lost node may keep the cluster at a feature level without users.
        guard nodes.contains(where: { $0.image.featureLevel >= .level2 }) else { return }
        await administrator.admit(.newcomer)
        world.narrate("a new user is created")
        while !monitor.haveConverged(nodes) {
            await world.clients.loops[0].sleep(nanoseconds: Self.checkInterval)
        }
        world.narrate("all nodes have the same users, ACLs and quotas")
        await SecuredUser(.newcomer, of: topicPartition, plan, monitor, in: world).awaitService(
            by: nodes
        )
    }

    /// Checks the recovery point against the ledger of its cluster, and begins with its content.
    func restore(from point: WrittenPoint, of old: SecurityWorkload) {
        let machine = SimulatedPlatform(world.simulation, host: "security-auditor")
        defer { machine.end() }
        let read = machine.run(for: .seconds(60)) {
            try await point.readSecurity(key: SecurityPlan.encryptionKey)
        }
        guard case .success(let saved?)? = read else {
            return world.report(.objectLost, "the users of \(point.root.id) cannot be read")
        }
        let (records, ledger) = (SecurityMonitor.administered(saved), old.monitor.ledger)
        let floor = ledger.position { $0.event < point.requestedAt }
        if ledger.position(of: records, from: floor) == nil {
            world.report(
                .securityChangeLost,
                "recovery point \(point.root.id) lacks one of the first \(floor) changes: "
                    + ledger.differences(of: records, at: floor)
            )
        }
        for record in records {
            monitor.ledger.propose(record)
            monitor.ledger.acknowledge(at: .init(time: .min, event: .min))
        }
    }
}

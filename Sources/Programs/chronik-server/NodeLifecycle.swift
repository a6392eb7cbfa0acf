import Admin
import AdminHTTP
import Broker
import Configuration
import ControlPlane
import Glibc
import Links
import NodeCore
import Operations
import Platform
import Security
import ServerDefaults
import TLS

/// The lifecycle of the process's node: started once, stopped once, on the first event loop.
actor NodeLifecycle: LoopActor, MembershipObserver {
    typealias Ports = (AdminEndpoint?, RegistryServer?, ProxyServer?)

    nonisolated let loop: EventLoop

    private static let log = Logger("server")

    private let platform: RealPlatform
    private let settings: Node.Settings
    private let logsKafkaReadyLine: Bool
    private var admin: AdminEndpoint?
    private var registry: RegistryServer?
    private var proxy: ProxyServer?
    private var node: Node?
    private var isStopping = false

    init(platform: RealPlatform, settings: Node.Settings, logsKafkaReadyLine: Bool) {
        loop = platform.loops[0]
        self.platform = platform
        self.settings = settings
        self.logsKafkaReadyLine = logsKafkaReadyLine
    }

    /// Opens the ports that serve HTTP, then starts the node.
    nonisolated func begin(opening open: @escaping @Sendable () async throws -> Ports) {
        Task(executorPreference: loop) { await self.start(open) }
    }

    nonisolated func end() { Task(executorPreference: loop) { await self.stop() } }

    nonisolated func nodeWasRemoved() {
        Task(executorPreference: loop) { await self.stopAsRemoved() }
    }

    nonisolated func nodeWasRefused(_ failure: NodeError) {
        Task(executorPreference: loop) { await self.end(because: failure) }
    }

    private func end(because failure: NodeError) {
        Self.log.error("the broker \(node == nil ? "cannot start" : "stops"): \(failure)")
        end(1)
    }

    nonisolated func nodeMustRestart() { Task(executorPreference: loop) { await self.restart() } }

    /// Restarts as abruptly as a crash: the kernel has all that the node has acknowledged.
    private func restart() {
        guard !isStopping else { return }
        ProcessRestart.run(platform.files)
        Self.log.error("the broker cannot restart itself; start it again")
        end(1)
    }

    /// A node that has served exits with 0, so that a service manager does not start it again.
    private func stopAsRemoved() async {
        guard node != nil else {
            Self.log.error(
                "the broker cannot start: \(NodeError.removed(settings.broker.nodeID))"
            )
            end(1)
        }
        Self.log.info("the node was removed from the cluster; its data directory can be deleted")
        await stop()
    }

    private func start(_ openListener: @Sendable () async throws -> Ports) async {
        let began = loop.clock.monotonic
        Self.log.info(
            "starting",
            ["release": ChronikServer.version, "node": "\(settings.broker.nodeID)"]
        )
        ServiceManager.notify(.starting)
        do {
            (admin, registry, proxy) = try await openListener()
        } catch let error as ConfigurationError {
            ChronikServer.printError(error.message)
            end(ConfigurationError.exitCode)
        } catch {
            ChronikServer.printError("\(error)")
            end(1)
        }
        var settings = settings
        settings.cluster?.observer = self
        settings.broker.schemaRegistryURL = registry?.url
        if let admin {
            let worker = platform.makeWorker(name: "wal-recovery")
            settings.startup = StartupProgress(recoveryWorker: worker)
            admin.routes.follow(settings.startup)
            settings.broker.adminURL = admin.url
        }
        do {
            let node = try await Node.start(settings, on: platform)
            self.node = node
            ProcessMetrics.register(in: node.metrics, version: ChronikServer.version)
            node.recordActivity(release: ChronikServer.version)
            reportCertificates(of: node)
            try admin?.publish(node, loop: loop)
            try registry?.publish(node, loop: loop)
            try proxy?.publish(node, loop: loop)
            let took = (loop.clock.monotonic - began).inMilliseconds
            Self.log.info(
                "ready for Kafka clients",
                [
                    "listen": "\(node.address)",
                    "listeners": node.listeners.map { "\($0.name)://\($0.address)" }.joined(
                        separator: ","
                    ),
                    "advertised": "\(node.listeners[0].advertisedAddress)",
                    "data-dir": settings.broker.dataDirectory, "cluster": node.clusterID,
                    "admin": admin.map { "\($0.server.address)" } ?? "none",
                    "schema-registry": registry.map { "\($0.server.address)" } ?? "none",
                    "http": proxy.map { "\($0.server.address)" } ?? "none",
                    "max-connections": "\(settings.broker.options.maxConnections)",
                    "event-loops": "\(platform.loops.count)",
                    "memory-bytes": "\(settings.broker.options.memoryBytes)",
                    "milliseconds": "\(took)",
                ]
            )
            if logsKafkaReadyLine { logKafkaReadyLine() }
            ServiceManager.notify(.ready)
            if ServiceManager.isPresent { await supervise(node) }
        } catch {
            Self.log.error("the broker cannot start: \(Self.describe(error))")
            end(error is KerberosError ? ConfigurationError.exitCode : 1)
        }
    }

    private func reportCertificates(of node: Node) {
        let health = CertificateHealth(conditions: node.conditions, clock: platform.clock)
        if let tls = settings.cluster?.stage as? NodeTLS {
            health.follow("TLS between nodes") { tls.status }
        }
        var ports = node.listeners.map { ("listener \($0.name)", $0.tlsAcceptor) }
        // The other ports have the admin port's files.
        ports.append(
            admin.map { ("the admin port", $0.port.tls) }
                ?? registry.map { ("the registry", $0.port.tls) }
                ?? ("the HTTP port", proxy?.port.tls)
        )
        for case (let use, let tls as ServerTLS) in ports { health.follow(use) { tls.status } }
        if let directory = settings.links.options.credentialsDirectory {
            LinkCertificates(directory: directory, of: node, health: health, on: platform).start()
        }
    }

    /// Tools that start Kafka's images, such as Testcontainers, wait for one of these phrases.
    private func logKafkaReadyLine() {
        Self.log.info(
            "for tools that wait for Kafka's log: [KafkaServer id=\(settings.broker.nodeID)] started;"
                + " Kafka Server started; Transitioning from RECOVERY to RUNNING"
        )
    }

    /// Does for systemd what `/livez` does for Kubernetes, since systemd restarts only a process
    /// that has ended or misses its watchdog.
    private func supervise(_ node: Node) async {
        while true {
            // Read before the pause, in which a failed node hands its leaderships over.
            let reason = node.admin.reasonToRestart
            await loop.sleep(for: .seconds(1))
            if let reason {
                Self.log.error("exiting, so that the service is restarted", ["reason": reason])
                ChronikServer.exit(1)
            }
            guard ServiceManager.hasWatchdog else { continue }
            for other in platform.loops {
                await withUnsafeContinuation { turn in other.execute { turn.resume() } }
            }
            ServiceManager.notify(.alive)
        }
    }

    private static func describe(_ error: any Error) -> String {
        guard let error = error as? NetworkError, case .cannotListen = error else {
            return "\(error)"
        }
        let advice =
            error.cause == .addressInUse
            ? "stop the process that listens there, or set another address (listen.addr, raft.addr)"
            : "a machine listens on addresses of its own: check node.id, or listen on 0.0.0.0 and "
                + "set the advertised addresses (advertised.addr, advertised.raft.addr)"
        return "\(error); \(advice)"
    }

    private func stop() async {
        guard !isStopping else { return }
        isStopping = true
        ServiceManager.notify(.stopping)
        guard let node else {
            // The start may wait for other nodes indefinitely. This is as safe as a kill, but its
            // followers may already have cached entries.
            Self.log.info("stopped before it was ready; the next start recovers as after a crash")
            end(0)
        }
        admin?.routes.withdraw()
        registry?.routes.withdraw()
        proxy?.routes.withdraw()
        Self.log.info("stopping")
        do {
            try await node.stop()
        } catch {
            Self.log.error(
                "the stop was not clean; the next start checks and replays the write-ahead log",
                ["error": "\(error)"]
            )
            end(1)
        }
        Self.log.info("stopped")
        end(0)
    }

    private func end(_ code: Int32) -> Never {
        admin?.server.stop()
        registry?.server.stop()
        proxy?.server.stop()
        ChronikServer.exit(code)
    }
}

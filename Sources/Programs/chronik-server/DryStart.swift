import Admin
import Broker
import Bytes
import Configuration
import ControlPlane
import Glibc
import NodeCore
import Operations
import Platform
import Security
import TLS

/// Reads what the next start would read, with this process's arguments and environment.
///
/// It writes nothing, binds no port, and does not read the logs.
struct DryStart: StartChecker {
    /// The settings in which a node must agree with its peers.
    struct PeerTerms {
        let transport: RaftTransportKind
        let usesTLS: Bool
        let secrets: Set<String>
        let requiresSecret: Bool

        init(_ configuration: ClusterConfiguration) throws(ConfigurationError) {
            let cluster = configuration.server.cluster
            transport = cluster.transport
            usesTLS = configuration.tls != nil
            secrets = Set(try cluster.secret.read())
            requiresSecret = cluster.secret.isRequired
        }
    }

    private static let maxReasonBytes = 2_048

    /// What the running node has; `nil` on a standalone node.
    private let terms: PeerTerms?
    private let tls: NodeTLS?
    private let platform: RealPlatform
    private let worker: Worker
    private let queue: TimedWorkers

    init(terms: PeerTerms?, tls: NodeTLS?, on platform: RealPlatform) {
        (self.terms, self.tls, self.platform) = (terms, tls, platform)
        worker = platform.makeWorker(name: "start-check")
        queue = TimedWorkers([worker], loop: platform.loops[0])
    }

    func report(within nanoseconds: Nanoseconds, beganAtLevel6: Bool) async -> StartReport {
        let read = await queue.run(timeout: nanoseconds) {
            var report = run(beganAtLevel6: beganAtLevel6)
            report.running = tls.map(Self.certificates)
            return report
        }
        var report = read ?? StartReport(.unknown(reason: "reading its files takes too long"))
        report.obstacleForPeers = tls.flatMap(expiredCertificate)
        return report
    }

    func isTrusted(_ chain: ByteSlice, by authorities: ByteSlice) -> Bool {
        ChainTrust.reaches(authorities, from: chain)
    }

    private static func certificates(of tls: NodeTLS) -> StartReport.Certificates {
        let (chain, authorities) = tls.certificates
        return StartReport.Certificates(chain: chain, authorities: authorities)
    }

    private func run(beganAtLevel6: Bool) -> StartReport {
        var readsPipe = false
        let invocation = Result {
            try ChronikServer.invocation { (path) throws(ConfigurationError) in
                guard Self.isPipe(path) else { return try TextFile.read(path) }
                readsPipe = true
                return ""
            }
        }
        if readsPipe { return StartReport(.unknown(reason: "its configuration comes from a pipe")) }
        do {
            return try check(invocation.get(), beganAtLevel6: beganAtLevel6)
        } catch {
            let text = "\(error)".split(separator: "\n").joined(separator: "; ")
            let reason = String(decoding: text.utf8.prefix(Self.maxReasonBytes), as: UTF8.self)
            return StartReport(.failed(reason: reason))
        }
    }

    /// A second read of a pipe finds nothing, or blocks.
    private static func isPipe(_ path: String) -> Bool {
        var status = stat()
        return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFIFO
    }

    private func check(
        _ invocation: CommandLineParser.Invocation,
        beganAtLevel6: Bool
    ) throws -> StartReport {
        func checkKeytabs(_ configuration: ServerConfiguration) throws {
            _ = try TicketAcceptors.make(configuration, requiresAll: beganAtLevel6, worker: worker)
        }
        switch invocation {
        case .standalone(let configuration, _):
            guard terms == nil else {
                throw ConfigurationError("the configuration names no cluster; set peers or join")
            }
            try checkDirectory(NodeSettings.make(configuration))
            try checkKeytabs(configuration)
            _ = try checkCertificates(configuration, nodes: nil)
            return StartReport(.passed)
        case .cluster(let configuration, _):
            try checkDirectory(NodeSettings.make(configuration))
            try checkKeytabs(configuration.server)
            let next = try checkCertificates(
                configuration.server,
                nodes: NodeSecurity(configuration)
            )
            var report = StartReport(try checkAgreement(PeerTerms(configuration)))
            report.next = next.map(Self.certificates)
            return report
        case .directory, .restore, .recover, .print:
            preconditionFailure("the arguments that started this node start none")
        }
    }

    private func checkDirectory(_ settings: Node.Settings) throws {
        try DataDirectory.check(
            settings.broker.dataDirectory,
            nodeID: settings.broker.nodeID,
            clusterID: settings.cluster.flatMap { $0.seeds.isEmpty ? $0.clusterID : $0.expectedID },
            supporting: settings.broker.maxFeatureLevel,
            files: platform.files
        )
    }

    /// Returns the TLS between nodes that a start would use.
    private func checkCertificates(
        _ configuration: ServerConfiguration,
        nodes: NodeSecurity?
    ) throws -> NodeTLS? {
        let stores = try ListenerCertificates.stores(configuration, worker: worker, on: platform)
        var ports = configuration.listeners.compactMap { stores?.settings(of: $0) }
        let hasHTTP = [
            configuration.adminAddress, configuration.registry.address, configuration.proxy.address,
        ].contains { $0 != .none }
        if hasHTTP, let admin = configuration.adminTLSOptions.tls { ports.append(admin) }
        for port in ports {
            _ = try ServerTLS(
                port,
                fileSystem: platform.files,
                worker: worker,
                clock: platform.clock
            )
        }
        guard let new = try nodes?.load(listeners: stores, worker: worker, on: platform) else {
            return nil
        }
        if let reason = expiredCertificate(of: new) { throw ConfigurationError(reason) }
        // The peers have admitted this node despite the doubts of its last start.
        if let doubt = new.initialDoubts.first(where: { tls?.initialDoubts.contains($0) != true }) {
            throw ConfigurationError("other nodes may refuse its certificate: \(doubt)")
        }
        return new
    }

    private func expiredCertificate(of tls: NodeTLS) -> String? {
        let now = platform.clock.wall.rawValue / 1_000
        guard let first = tls.status.expiries.first, first.validUntil <= now else { return nil }
        return "\(first.description(at: now)); replace it, so that nodes can connect"
    }

    private func checkAgreement(_ new: PeerTerms) throws(ConfigurationError) -> StartCheck {
        guard let terms else { return .passed }
        guard new.transport == terms.transport, new.usesTLS == terms.usesTLS else {
            throw ConfigurationError(
                "raft.transport or the use of TLS between nodes has changed; undo that, or restart"
                    + " all nodes together"
            )
        }
        guard terms.requiresSecret || new.requiresSecret,
            new.secrets.isDisjoint(with: terms.secrets)
        else {
            // A peer may be connected by a secret that is dropped now, or by none.
            let isStricter =
                !terms.secrets.isSubset(of: new.secrets)
                || new.requiresSecret && !terms.requiresSecret
            return isStricter
                ? .unknown(
                    reason: "it comes back only if all nodes already run with its new secret"
                ) : .passed
        }
        throw ConfigurationError(
            "it would share no secret with the running nodes; keep the old secret beside a new"
                + " one, or set raft.secret.required=false for a first one, until all have restarted"
        )
    }
}

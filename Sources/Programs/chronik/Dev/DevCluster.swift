import Arguments
import Glibc
import KafkaClient
import KafkaMessages
import Platform

/// The addresses of one node of a development cluster.
struct DevNode {
    let id: Int
    let kafka: SocketAddress
    let admin: SocketAddress
    let registry: SocketAddress
    let http: SocketAddress
    /// `nil` for a standalone node.
    let raft: SocketAddress?
}

/// Server processes on this machine, from their start to their end.
final class DevCluster {
    private static let timeout = Int64.seconds(60)
    private static let pollInterval = Int64.milliseconds(50)

    private let nodes: [DevNode]
    private let directory: DevDirectory
    private let context: CommandContext
    /// The nodes that were started and have not been seen to end.
    private var running: [(node: DevNode, process: ChildProcess)] = []
    /// The nodes that ended after they were ready, with the time at which `--restart` starts them
    /// again.
    private var stopped: [(node: DevNode, restartTime: Int64?)] = []

    init(_ nodes: [DevNode], in directory: DevDirectory, _ context: CommandContext) {
        self.nodes = nodes
        self.directory = directory
        self.context = context
    }

    var summary: Details {
        Details(
            [
                "brokers": .text(nodes.map { "\($0.kafka)" }.joined(separator: ",")),
                "console": "http://\(nodes[0].admin)/",
                "schema_registry": "http://\(nodes[0].registry)",
                "http": "http://\(nodes[0].http)",
                "data_dir": .text(directory.path),
            ],
            tables: [
                "nodes": Table(
                    ["node", "pid", "broker", "admin", "log"],
                    rows: running.map { node, process in
                        [
                            .integer(node.id), .integer(process.id), "\(node.kafka)",
                            "\(node.admin)", .text(directory.log(of: node.id)),
                        ]
                    }
                )
            ]
        )
    }

    private func launch(_ node: DevNode) throws(CommandError) -> ChildProcess {
        // Otherwise the server would read the variables of a production node as its settings.
        let environment = context.environment.filter {
            !$0.key.hasPrefix("CHRONIK_") && $0.key != "NOTIFY_SOCKET"
        }
        let log = directory.log(of: node.id)
        let process = try ChildProcess(words(for: node), environment: environment, log: log)
        running.append((node, process))
        return process
    }

    /// Returns once every node serves clients and knows all others.
    func start() async throws(CommandError) {
        for node in nodes { _ = try launch(node) }
        let deadline = context.loop.clock.monotonicNanoseconds + Self.timeout
        for (index, node) in nodes.enumerated() {
            context.output.progress("nodes ready", done: Int64(index), of: Int64(nodes.count))
            while await !isReady(node) {
                if context.interrupt.isRequested { throw CommandError(nil, exitCode: .interrupted) }
                if let ended = takeEnded().first { throw CommandError(ended) }
                guard context.loop.clock.monotonicNanoseconds < deadline else {
                    throw CommandError(
                        "node \(node.id) is not ready after a minute: \(directory.lastLogLine(of: node.id))",
                        remedy: "with --data-dir, the logs are kept"
                    )
                }
                await context.loop.sleep(nanoseconds: Self.pollInterval)
            }
        }
    }

    /// Returns at a signal; a node may be killed meanwhile, to see what the others do.
    func watch() async throws(CommandError) {
        let isInteractive = context.output.terminal.isInteractive
        while !context.interrupt.isRequested {
            let now = context.loop.clock.monotonicNanoseconds
            let due = context.arguments[DevCommand.restart].map { now + .milliseconds(Int64($0)) }
            let before = running
            for ended in takeEnded() {
                context.output.note(ended + (isInteractive ? "; Enter starts it again" : ""))
            }
            for (node, process) in before where !running.contains(where: { $0.process === process })
            {
                // A node that failed by itself would only fail again.
                let hasFailed = if case .exited(1...) = process.state { true } else { false }
                stopped.append((node, hasFailed ? nil : due))
            }
            let isAsked = isInteractive && Self.takeTypedLine()
            for (node, time) in stopped where isAsked || time ?? .max <= now {
                context.output.note("node \(node.id) starts again, with pid \(try launch(node).id)")
                stopped.removeAll { $0.node.id == node.id }
            }
            guard
                !running.isEmpty || isInteractive
                    || stopped.contains(where: { $0.restartTime != nil })
            else { throw CommandError("no node is running any more") }
            await context.interrupt.sleep(nanoseconds: .milliseconds(200), on: context.loop)
        }
    }

    /// Reads a line without waiting; a background job must not read, or it would be stopped.
    private static func takeTypedLine() -> Bool {
        var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
        guard tcgetpgrp(STDIN_FILENO) == getpgrp(), poll(&input, 1, 0) == 1 else { return false }
        var line = [UInt8](repeating: 0, count: 4_096)
        return read(STDIN_FILENO, &line, 4_096) > 0
    }

    /// Stops all nodes, and returns their failures once all have ended.
    func stop() async -> [String] {
        for (_, process) in running { process.signal(SIGTERM) }
        let deadline = context.loop.clock.monotonicNanoseconds + Self.timeout
        for (_, process) in running {
            while process.state == .running {
                if context.loop.clock.monotonicNanoseconds > deadline { process.signal(SIGKILL) }
                await context.loop.sleep(nanoseconds: Self.pollInterval)
            }
        }
        running.removeAll { $0.process.state == .exited(0) }
        return takeEnded()
    }

    private func takeEnded() -> [String] {
        let ended = running.filter { $0.process.state != .running }
        running.removeAll { entry in ended.contains { $0.process === entry.process } }
        return ended.map { node, process in
            let reason =
                if case .exited(1...) = process.state {
                    ": " + directory.lastLogLine(of: node.id)
                } else { "" }
            return "node \(node.id) \(process.state)\(reason)"
        }
    }

    private func isReady(_ node: DevNode) async -> Bool {
        let settings = ClientSettings(clientID: "chronik")
        let client = ClusterClient(bootstrap: [node.kafka], settings, on: context.loop)
        defer { client.close() }
        return (try? await client.refresh([]))?.brokers.count == nodes.count
    }

    private func words(for node: DevNode) -> [String] {
        let own = [
            "--listen-addr=\(node.kafka)", "--admin-addr=\(node.admin)",
            "--schema-registry-addr=\(node.registry)", "--http-addr=\(node.http)",
            "--data-dir=\(directory.data(of: node.id))",
        ]
        let given = context.arguments.all(DevCommand.settings).map { ($0.key, $0.value) }
        let usual = [("group.initial.rebalance.delay.ms", "0"), ("admin.console.writers", "all")]
        let settings = Dictionary(usual + given) { $1 }
        let common = own + settings.sorted { $0.key < $1.key }.map { "--set=\($0)=\($1)" }
        guard let raft = node.raft else { return [server, "standalone"] + common }
        let peers = nodes.filter { $0.id != node.id }.compactMap { peer in
            peer.raft.map { "\(peer.id)@\($0)" }
        }
        return [
            server, "cluster", "--node-id=\(node.id)", "--raft-addr=\(raft)",
            "--peers=\(peers.joined(separator: ","))", "--cluster-name=\(directory.clusterName)",
        ] + common
    }

    /// The server beside this program, or else the one on the `PATH`.
    private var server: String {
        let name = "chronik-server"
        guard let own = realpath("/proc/self/exe", nil) else { return name }
        defer { free(own) }
        let beside = "\(FileSystem.parent(of: String(cString: own)))/\(name)"
        return context.platform.files.exists(beside) ? beside : name
    }
}

import Arguments
import Platform

enum DevCommand: Command {
    private enum Action {
        case start
        case request(DevRequest.Action)
    }

    /// The directory of an action without `--data-dir`.
    private static let usualDirectory = "data/dev"
    private static let action = Positional<Action>(
        .choice([
            "start": .start, "status": .request(.status), "restart": .request(.restart),
            "stop": .request(.stop),
        ]),
        count: .optional,
        "What to do with a cluster in the background [none: run one until Ctrl-C]."
    )
    private static let nodes = Option(
        "--nodes",
        short: "-n",
        .integer(1...9),
        "Number of nodes; one is a standalone node [1]."
    )
    private static let directory = Option(
        "--data-dir",
        .path("DIR"),
        "Keeps data and logs there for the next run [data/dev with start, status, restart and stop; otherwise a temporary directory, removed at the end]."
    )
    private static let ports = ValueKind<UInt16>.integer(1...65_500, "PORT").list
    private static let kafkaPort = Option(
        "--port",
        ports,
        "The first node's Kafka port, from which the others count up; or one port per node [9092]."
    )
    private static let adminPort = Option(
        "--admin-port",
        ports,
        "The same for the admin port and the console [9644]."
    )
    private static let raftPort = Option(
        "--raft-port",
        ports,
        "The same for the port between nodes [5001]."
    )
    private static let registryPort = Option(
        "--registry-port",
        ports,
        "The same for the schema registry [8081; free ports if that is taken or --port is given]."
    )
    private static let httpPort = Option(
        "--http-port",
        ports,
        "The same for records and jobs over HTTP [8081 plus the number of nodes; free ports as for the registry]."
    )
    static let settings = Option("--set", .pair, "A setting of every node; repeatable.")
    static let restart = Option<Milliseconds>(
        "--restart",
        .duration(),
        "Start a killed node again after this time; on a terminal, Enter does it."
    )

    private static let startOptions: [any Parameter] = [
        nodes, kafkaPort, adminPort, raftPort, registryPort, httpPort, settings, restart,
    ]

    static let spec = CommandSpec(
        "dev",
        "Runs a broker or a cluster on this machine, until Ctrl-C or in the background.",
        details: """
            The nodes listen on 127.0.0.1, without TLS or authentication unless their settings \
            ask for it. Node N also reads the file node-N.properties in the data directory, if it \
            exists. That file may replace the node's listeners, but not its other addresses, its \
            id or its directory; --set overrides it.

            `start` returns once the nodes are ready, and leaves them running. `status` shows them, \
            and exits with 1 if one is down. `restart` checks their settings, starts the nodes that \
            are down, and restarts the others one at a time. `stop` stops them. These three take \
            only --data-dir, and also reach a cluster that runs in another terminal.
            """,
        parameters: [action, nodes, directory] + startOptions.dropFirst(),
        sections: [.init("Internal options", [BackgroundStart.flag], isHidden: true)]
    )

    /// A command for the cluster in `path`, in backticks, for a message.
    static func line(_ words: String, in path: String) -> String {
        guard path != usualDirectory else { return "`chronik dev \(words)`" }
        let isPlain = path.allSatisfy { $0.isLetter || $0.isNumber || "/._-".contains($0) }
        let quoted = isPlain ? path : "'" + path.replacing("'", with: "'\\''") + "'"
        return "`chronik dev \(words) --data-dir \(quoted)`"
    }

    static func run(_ context: CommandContext) async throws {
        let given = context.arguments[directory]
        let path = given ?? usualDirectory
        switch context.arguments.all(action).first {
        case nil:
            try await supervise(in: given, .foreground, context)
        case .start? where context.arguments[BackgroundStart.flag]:
            try await supervise(in: path, .background, context)
        case .start?:
            try await BackgroundStart.run(in: path, context)
        case .request(let request)?:
            if let option = startOptions.first(where: { context.arguments.contains($0) }) {
                throw CommandError.usage(
                    "chronik dev \(request.rawValue) does not take \(option.spec.name)",
                    remedy: "leave it out; to change an option, stop the cluster and start it again"
                )
            }
            try await DevRequest.send(request, to: path, context)
        }
    }

    private static func supervise(
        in path: String?,
        _ mode: DevSupervisor.Mode,
        _ context: CommandContext
    ) async throws {
        // Before the ports are tried, which that cluster would hold.
        if let path, DevDirectory.isInUse(path, context.platform.files) {
            throw DevDirectory.inUseError(path)
        }
        let nodes = try chooseNodes(context)
        context.interrupt.handle()
        let directory = try DevDirectory(given: path, nodes: nodes.count, context)
        try await DevSupervisor(directory: directory, mode: mode, context: context).run(nodes)
    }

    private static func chooseNodes(_ context: CommandContext) throws -> [DevNode] {
        let count = context.arguments[nodes] ?? 1
        let kafka = try addresses(kafkaPort, from: 9092, count: count, context)
        let admin = try addresses(adminPort, from: 9644, count: count, context)
        let raft = count > 1 ? try addresses(raftPort, from: 5001, count: count, context) : []
        let services = try serviceAddresses(count: count, besides: kafka + admin + raft, context)
        let all = kafka + admin + raft + services.registry + services.http
        guard Set(all).count == all.count else {
            throw CommandError.usage(
                "a port is used twice",
                remedy: "set --port, --admin-port, --raft-port, --registry-port and --http-port "
                    + "further apart"
            )
        }
        return (0..<count).map {
            DevNode(
                id: $0 + 1,
                kafka: kafka[$0],
                admin: admin[$0],
                registry: services.registry[$0],
                http: services.http[$0],
                raft: count > 1 ? raft[$0] : nil
            )
        }
    }

    /// Picks the ports of the registry and of HTTP; a busy default port must not keep a second
    /// cluster from starting.
    private static func serviceAddresses(
        count: Int,
        besides others: [SocketAddress],
        _ context: CommandContext
    ) throws -> (registry: [SocketAddress], http: [SocketAddress]) {
        // Held until all are picked, so that the system gives none twice.
        var held: [Listener] = []
        defer { for listener in held { listener.close() } }
        func given(_ option: Option<[UInt16]>) throws -> [SocketAddress]? {
            try context.arguments[option].map {
                try addresses(option, from: $0[0], count: count, context)
            }
        }
        func pick(
            _ option: Option<[UInt16]>,
            from port: UInt16,
            besides taken: [SocketAddress]
        ) throws -> [SocketAddress] {
            if context.arguments[kafkaPort] == nil,
                let usual = try? addresses(option, from: port, count: count, context),
                !usual.contains(where: (others + taken).contains)
            {
                return usual
            }
            for _ in 0..<count {
                held.append(try context.loop.listen(SocketAddress(host: "127.0.0.1", port: 0)))
            }
            return held.suffix(count).map(\.address)
        }
        let http = try given(httpPort)
        let registry =
            try given(registryPort) ?? pick(registryPort, from: 8081, besides: http ?? [])
        return (registry, try http ?? pick(httpPort, from: 8081 + UInt16(count), besides: registry))
    }

    /// One address per node, each checked to be free: another broker there would be mistaken for
    /// ours.
    private static func addresses(
        _ option: Option<[UInt16]>,
        from standard: UInt16,
        count: Int,
        _ context: CommandContext
    ) throws(CommandError) -> [SocketAddress] {
        let given = context.arguments[option] ?? [standard]
        let ports = given.count == 1 ? (0..<count).map { given[0] + UInt16($0) } : given
        guard ports.count == count else {
            throw .usage(
                "\(option.spec.name) has \(given.count) ports for \(counted(count, "node"))"
            )
        }
        let addresses = ports.map { SocketAddress(host: "127.0.0.1", port: $0) }
        do {
            for address in addresses { try context.loop.listen(address).close() }
        } catch {
            throw CommandError(
                "\(error)",
                remedy: "stop what listens there, such as an earlier `chronik dev`, "
                    + "or choose another \(option.spec.name)"
            )
        }
        return addresses
    }
}

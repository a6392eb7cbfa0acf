import Arguments
import Configuration
import HTTP
import Platform
import Security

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

/// The arguments of one node's server, and the configuration that they and its file result in.
struct DevSettings {
    let arguments: [String]
    let environment: [String: String]
    /// What the server would log about its file, such as a misspelt key that it ignores.
    let warnings: [String]
    private let configuration: ServerConfiguration

    /// Reads the node's file anew, and refuses what the server would refuse.
    init(
        of node: DevNode,
        among nodes: [DevNode],
        in directory: DevDirectory,
        _ context: CommandContext
    ) throws(CommandError) {
        // Otherwise the server would read the variables of a production node as its settings.
        let environment = context.environment.filter {
            !$0.key.hasPrefix("CHRONIK_") && $0.key != "NOTIFY_SOCKET"
        }
        var fixed = Self.role(of: node, among: nodes, name: directory.clusterName)
        fixed += [
            "--admin-addr=\(node.admin)", "--schema-registry-addr=\(node.registry)",
            "--http-addr=\(node.http)", "--data-dir=\(directory.data(of: node.id))",
        ]
        let given = Dictionary(context.arguments.all(DevCommand.settings).map { ($0, $1) }) { $1 }
        var usual = [
            "listen.addr": "\(node.kafka)", "group.initial.rebalance.delay.ms": "0",
            "admin.console.writers": "all",
        ].filter { given[$0.key] == nil }
        let file = directory.settingsFile(of: node.id)
        let hasFile = context.platform.files.exists(file)
        do throws(ConfigurationError) {
            if hasFile {
                fixed.append("--config=\(file)")
                // An option would override the file, which must be able to replace these values.
                let (own, _) = try Self.parse(fixed + Self.options(given), environment)
                usual = usual.filter { own.origins[$0.key] == nil }
            }
            arguments = fixed + Self.options(usual) + Self.options(given)
            let parsed = try Self.parse(arguments, environment)
            configuration = parsed.configuration
            warnings = hasFile ? parsed.warnings.map { "node \(node.id): \($0)" } : []
        } catch {
            throw CommandError(
                "node \(node.id) cannot start: \(error.errors.joined(separator: "; "))",
                remedy: hasFile ? "correct \(file), or --set" : "correct --set"
            )
        }
        self.environment = environment
    }

    /// The address of the first Kafka listener.
    var broker: SocketAddress { configuration.listenAddress }

    /// The address of a Kafka listener that needs neither TLS nor a login.
    var openBroker: SocketAddress? {
        configuration.listeners.first { $0.securityProtocol == .plaintext }?.address
    }

    /// The certificate of the admin port, the registry and the HTTP port, if they use HTTPS.
    var certificateFile: String? { configuration.given["admin.tls.cert.file"] }

    /// `nil` if `--set` has turned the admin port off.
    var adminURL: HTTPURL? {
        guard case .at(let address) = configuration.adminAddress else { return nil }
        return HTTPURL(url(of: address))
    }

    func url(of address: SocketAddress) -> String {
        "\(certificateFile == nil ? "http" : "https")://\(address)"
    }

    private static func role(of node: DevNode, among nodes: [DevNode], name: String) -> [String] {
        guard let raft = node.raft else { return ["standalone"] }
        let peers = nodes.filter { $0.id != node.id }.compactMap { peer in
            peer.raft.map { "\(peer.id)@\($0)" }
        }
        return [
            "cluster", "--node-id=\(node.id)", "--raft-addr=\(raft)",
            "--peers=\(peers.joined(separator: ","))", "--cluster-name=\(name)",
        ]
    }

    private static func options(_ settings: [String: String]) -> [String] {
        settings.sorted { $0.key < $1.key }.map { "--set=\($0)=\($1)" }
    }

    private static func parse(
        _ arguments: [String],
        _ environment: [String: String]
    ) throws(ConfigurationError) -> (configuration: ServerConfiguration, warnings: [String]) {
        let invocation = try CommandLineParser.parse(
            arguments: arguments,
            environment: environment,
            version: Program.release
        )
        switch invocation {
        case .standalone(let configuration, let warnings): return (configuration, warnings)
        case .cluster(let configuration, let warnings): return (configuration.server, warnings)
        default: preconditionFailure("the command \(arguments[0]) does not start a node")
        }
    }
}

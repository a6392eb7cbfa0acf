import Security
import ServerDefaults

/// The security that Kafka's keys require between brokers and controllers; here all that traffic
/// uses `raft.addr`.
struct NodeTraffic {
    private struct Demand {
        let subject: String
        let listener: String
        let asked: SecurityProtocol
        /// Whether release 0.2.0 accepted the key and ignored it.
        let wasIgnored: Bool
    }

    static let keys = [
        "inter.broker.listener.name", "control.plane.listener.name",
        "security.inter.broker.protocol", "security.protocol",
    ]

    private let configuration: ServerConfiguration
    private let controllers: [String]
    private var demands: [Demand] = []
    /// The keys that name no listener.
    private var unresolved: [String] = []
    private var mismatches: [String] = []

    init(_ configuration: ServerConfiguration, _ keys: KafkaOnlyKeys, controllers: [String]) {
        self.configuration = configuration
        self.controllers = controllers
        let listeners = configuration.listeners
        for key in keys.keys where Self.keys.contains(key.key.lowercased()) {
            let (name, value) = (key.key.lowercased(), key.value.unquoted.uppercased())
            if name.hasSuffix(".name") {
                if !value.isEmpty, !listeners.contains(where: { $0.name == value }),
                    configuration.listenerOptions.securityProtocol(of: value) == nil
                {
                    unresolved.append(key.subject)
                }
                add(key.subject, value, wasIgnored: true)
                continue
            }
            guard !value.isEmpty, value != "PLAINTEXT" else { continue }
            let matching = listeners.filter { $0.securityProtocol.rawValue == value }.map(\.name)
            if matching.isEmpty {
                mismatches.append(
                    "\(key.subject) is not supported without a listener of that protocol; add one "
                        + "to listeners, or remove it"
                )
            } else if name != "security.protocol" {
                add(key.subject, matching.contains(value) ? value : matching[0], wasIgnored: false)
            }
        }
        for name in controllers {
            add("the controller's listener \(name)", name, wasIgnored: false)
        }
    }

    private mutating func add(_ subject: String, _ listener: String, wasIgnored: Bool) {
        guard let asked = configuration.listenerOptions.securityProtocol(of: listener) else {
            return
        }
        demands.append(
            Demand(subject: subject, listener: listener, asked: asked, wasIgnored: wasIgnored)
        )
    }

    /// The listener whose key stores the nodes use between them, unless `raft.tls.*` is set.
    ///
    /// A node that has run without TLS despite such a key continues without it: during a rolling
    /// upgrade it could not reach the other nodes otherwise.
    func tlsListener(on machine: Machine) -> String? {
        let hasRunWithoutTLS =
            machine.hasData(in: configuration.dataDirectory)
            && !machine.exists(configuration.nodeTLSMarker)
        return demands.first {
            let stores = configuration.stores(of: $0.listener)
            return $0.asked.usesTLS && stores.certificate != nil && stores.authority != nil
                && !($0.wasIgnored && hasRunWithoutTLS)
        }?.listener
    }

    /// The password with which the nodes authenticate, unless a `raft` setting protects the port.
    ///
    /// The controllers' password is preferred. As with TLS, a node that has run without a secret
    /// despite the brokers' password continues without one.
    func password(in sources: NodePassword.Sources, on machine: Machine) -> NodePassword? {
        let asking = demands.filter(\.asked.usesSASL)
        let ordered =
            asking.filter { controllers.contains($0.listener) }
            + asking.filter { !controllers.contains($0.listener) }
        let logins = ordered.compactMap {
            sources.login(on: $0.listener, isController: controllers.contains($0.listener))
        }
        let hasRunWithout =
            asking.allSatisfy(\.wasIgnored) && machine.hasData(in: configuration.dataDirectory)
            && !machine.exists(configuration.nodePasswordMarker)
        // If the controllers use another login, the brokers' password would weaken the port.
        guard let login = logins.first, !hasRunWithout,
            login.listener == ordered.first?.listener
        else { return nil }
        return NodePassword(login, among: logins, configuration)
    }

    /// Errors that prevent the start, whether or not the node has data.
    var errors: [String] { mismatches + demands.filter { !$0.wasIgnored }.compactMap(shortfall) }

    /// See ``UnmetProtections``.
    var unmet: [String] {
        guard configuration.cluster.raftAddress != nil, !configuration.cluster.usesTLS else {
            return []
        }
        let unknown = unresolved.map {
            "\($0) names no listener, so nodes talk in the clear; write a listener's name, or remove it"
        }
        return unknown + demands.filter(\.wasIgnored).compactMap(shortfall)
    }

    func warnings(adopting listener: String, on machine: Machine) -> [String] {
        var found: [String] = []
        let adopted = demands.filter { $0.listener == listener }
        if adopted.contains(where: \.asked.usesSASL), !configuration.cluster.secret.isRequired {
            found.append(
                "nodes use the TLS of \(listener) but not its SASL, so a trusted certificate admits "
                    + "a node without a password; set raft.secret.file on all nodes"
            )
        } else if configuration.authorization.isEnabled, !configuration.cluster.secret.isRequired {
            found.append(
                "nodes use the trust store of \(listener), so a client's certificate that names a "
                    + "node's host passes the ACLs; set raft.secret.file on all nodes"
            )
        }
        if adopted.allSatisfy(\.wasIgnored), !machine.hasData(in: configuration.dataDirectory) {
            found.append(
                "this new node uses TLS between nodes; if the others were upgraded from 0.2.0 and "
                    + "talk in the clear, set raft.tls.listener=\(listener) on all and restart them together"
            )
        }
        return found
    }

    private func shortfall(of demand: Demand) -> String? {
        let cluster = configuration.cluster
        guard cluster.raftAddress != nil, !cluster.usesTLS else { return nil }
        if demand.asked.usesTLS {
            return "\(demand.subject) asks for encrypted replication, but nodes talk on raft.addr, "
                + "in the clear; give that listener a key store and a trust store and set "
                + "raft.tls.listener=\(demand.listener) on all nodes, or set the raft.tls files"
        }
        guard demand.asked.usesSASL, !cluster.secret.isRequired else { return nil }
        if case .refused(let objection) = cluster.secret.password {
            return "\(demand.subject) asks nodes to authenticate, but \(objection), or set "
                + "raft.secret.file"
        }
        return "\(demand.subject) asks nodes to authenticate, but they talk on raft.addr, which "
            + "admits anybody; require raft.secret.file, or set the raft.tls files; on new nodes, "
            + "a password for PLAIN or SCRAM in the listener's JAAS configuration does too"
    }
}

extension ServerConfiguration {
    /// A file that exists once the node has used a listener's stores between nodes.
    package var nodeTLSMarker: String { dataDirectory + "/node-tls" }
    /// A file that exists once the node has used a password in place of `raft.secret.file`.
    package var nodePasswordMarker: String { dataDirectory + "/node-password" }
}

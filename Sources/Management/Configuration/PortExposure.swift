import Platform
import Security
import ServerDefaults

/// The check of a node's ports: ``PortExposure``, or ``TrialMode``'s.
protocol ExposureCheck {
    var errors: [String] { get }
    var warnings: [String] { get }
}

/// Checks which of a node's ports other machines can reach, and what protects those ports.
struct PortExposure: ExposureCheck {
    let configuration: ServerConfiguration

    /// Errors for ports that let others bypass client authentication or change the cluster.
    var errors: [String] {
        var found: [String] = []
        if let raft = openRaftAddress, configuration.authenticationIsOn, !admitsAllAsSuperUser {
            let remedy =
                !configuration.cluster.secret.isSet
                ? "set raft.secret.file, or raft.tls.cert.file, raft.tls.key.file and raft.tls.ca.file"
                : "once every node has the secret, remove raft.secret.required=false"
            found.append(
                "raft.addr is \(raft), where other machines could read and write past the "
                    + "authentication and the ACLs of clients; \(remedy)"
            )
        }
        if let admin = configuration.reachableAdminAddress, configuration.adminTokenFile == nil,
            !configuration.authenticationIsOn
        {
            found.append(
                "admin.addr is \(admin), which other machines can reach; that needs "
                    + "admin.token.file, a file with a token that they must send, or a listener "
                    + "that authenticates clients; `chronik-server try` runs one node for trying "
                    + "with neither"
            )
        }
        return found + configuration.adminLogins.errors
            + configuration.servicePorts.flatMap(\.errors)
    }

    var warnings: [String] {
        [openPortsWarning, passwordsWarning].compactMap(\.self) + localBypass
            + configuration.adminLogins.warnings + configuration.servicePorts.flatMap(\.warnings)
            + configuration.proxyWarnings
    }

    /// A warning if other users of this machine can bypass client authentication on the Raft port.
    var localBypass: [String] {
        guard configuration.authenticationIsOn, let raft = unguardedRaftAddress,
            raft.isLoopback
        else { return [] }
        return [
            "raft.addr is \(raft), where any process of this machine can read and write past the "
                + "authentication and the ACLs of clients; require raft.secret.file"
        ]
    }

    /// One line for all ports, with a remedy per kind.
    private var openPortsWarning: String? {
        var ports = configuration.listeners
            .filter { $0.admitsAnonymousClients && !$0.address.isLoopback }
            .map { "the listener \($0.name) on \($0.address)" }
        var remedies =
            ports.isEmpty ? [] : ["use SASL or required client certificates in listeners"]
        if let raft = openRaftAddress {
            ports.append("raft.addr \(raft)")
            remedies.append(
                !configuration.cluster.secret.isSet
                    ? "set raft.secret.file or the raft.tls files"
                    : "remove raft.secret.required=false once every node has the secret"
            )
        }
        guard !ports.isEmpty else { return nil }
        return "open to other machines without authentication: \(ports.joined(separator: ", ")); "
            + "unless the network is private, \(remedies.joined(separator: ", and "))"
    }

    private var passwordsWarning: String? {
        guard let admin = configuration.reachableAdminAddress, configuration.authenticationIsOn
        else {
            return nil
        }
        if configuration.adminPasswordLogin == nil, !configuration.adminTakesPasswords,
            !configuration.adminLogins.lendsPasswords
        {
            return "admin.addr takes no passwords, since the SASL listeners also require a "
                + "certificate; use admin.token.file, or set admin.password.login.enable"
        }
        guard configuration.adminTakesPasswords,
            configuration.adminTLSOptions.certificateFile == nil
        else { return nil }
        return "admin.addr is \(admin) without TLS, so passwords sent to it cross the network in "
            + "the clear; set admin.tls.cert.file and admin.tls.key.file"
    }

    /// Whether the listeners already let other machines do everything, despite the ACLs.
    ///
    /// An open listener beside a secured one proves nothing: a firewall may protect the open one.
    private var admitsAllAsSuperUser: Bool {
        let listeners = configuration.listeners
        return configuration.authorization.superUsers.contains(Principal.anonymous)
            && listeners.allSatisfy { $0.securityProtocol == .plaintext }
            && listeners.contains { !$0.address.isLoopback }
    }

    /// Uses the bound address, not the advertised one; a standalone node has none.
    private var openRaftAddress: SocketAddress? {
        unguardedRaftAddress.flatMap { $0.isLoopback ? nil : $0 }
    }

    private var unguardedRaftAddress: SocketAddress? {
        let cluster = configuration.cluster
        guard let address = cluster.raftAddress,
            !cluster.usesTLS, !cluster.secret.isRequired
        else { return nil }
        return address
    }
}

extension ListenerSettings {
    /// Whether it has SASL, and requires no certificate beside it.
    var takesPasswordAlone: Bool {
        securityProtocol.usesSASL && tls?.clientAuthentication != .required
    }

    var takesStoredPasswords: Bool { takesPasswordAlone && offersStoredPasswords }

    /// Whether every machine that reaches a port bound on `host` also reaches this listener's host.
    func isReached(likeHost host: String) -> Bool {
        ServerConfiguration.isWildcard(address.host) || address.host == host
    }
}

extension ServerConfiguration {
    var exposure: any ExposureCheck {
        isTrial ? TrialMode(configuration: self) : PortExposure(configuration: self)
    }

    /// `nil` if only this machine reaches the admin port.
    var reachableAdminAddress: SocketAddress? {
        guard case .at(let address) = adminAddress, !address.isLoopback else { return nil }
        return address
    }

    /// Off by default if other machines reach the port and every SASL listener needs a certificate.
    package var adminTakesPasswords: Bool {
        let sasl = listeners.filter(\.securityProtocol.usesSASL)
        let needsCertificate =
            !sasl.isEmpty && sasl.allSatisfy { $0.tls?.clientAuthentication == .required }
        return authenticationIsOn
            && adminPasswordLogin ?? (adminAddress.isLoopback || !needsCertificate)
    }

    /// By default, users may write only if their password allows the same on a Kafka listener.
    package var consoleWriters: String {
        let takesPasswords = listeners.contains {
            $0.takesStoredPasswords && adminAddress.isNoMoreExposed(than: $0)
        }
        return consoleWritersChoice ?? (takesPasswords ? "users" : "unset")
    }

    /// Whether the admin server may serve a request without credentials, given that it has no token.
    package var adminAdmitsAnonymous: Bool { adminAddress.isLoopback && admitsAnonymousClients }
}

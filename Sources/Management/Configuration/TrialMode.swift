import Platform
import Security
import ServerDefaults

/// `chronik-server try`: a standalone node whose console and registry need no login.
///
/// Its admin port may be open because it guards nothing that the Kafka listener does not expose. So
/// every setting that would call for a login is refused; the broker checks the data directory.
struct TrialMode: ExposureCheck {
    private static let adminPort: UInt16 = 9644
    private static let registryPort: UInt16 = 8081
    private static let origin = ValueOrigin.option("try")

    /// Settings that ask for a login, or give the node credentials that the admin port could use.
    private static let refusedKeys =
        [
            SaslOptions.settings, OIDCOptions.settings, AuthorizationOptions.settings,
            ServerSettings.users, SignOnOptions.settings,
        ]
        .flatMap(\.settings).map(\.key) + [
            "ssl.client.auth", "allow.anonymous.clients", "admin.token.file",
            "admin.password.login.enable", "admin.login.listeners",
            "schema.registry.login.listeners", "http.login.listeners",
            "link.credentials.dir", "object.store.url",
        ]

    let configuration: ServerConfiguration

    /// The configuration with the defaults of a trial, where nothing else was given.
    var completed: ServerConfiguration {
        var it = configuration
        it.isTrial = true
        func fill(_ key: String, _ set: (inout ServerConfiguration) -> Void) {
            guard !it.isGiven(key) else { return }
            set(&it)
            it.origins[key] = Self.origin
        }
        let host = it.listenAddress.host
        fill("admin.addr") { $0.adminAddress = .at(.init(host: host, port: Self.adminPort)) }
        fill("schema.registry.addr") {
            $0.registry.address = .at(.init(host: host, port: Self.registryPort))
        }
        fill("admin.console.writers") { $0.consoleWritersChoice = "all" }
        // A container's own name means nothing on the host that its ports are published on.
        let unnamed = it.listenerOptions.addresses.filter {
            ServerConfiguration.isWildcard($0.address.host)
        }
        if !unnamed.isEmpty {
            fill("advertised.addr") {
                $0.listenerOptions.advertised = unnamed.map {
                    ListenerAddress(name: $0.name, address: .init(host: "127.0.0.1", port: 0))
                }
            }
        }
        return it
    }

    var errors: [String] {
        let changed = configuration.changedKeys.filter { key in
            Self.refusedKeys.contains { key == $0 || key.hasSuffix("." + $0) }
        }
        let subjects =
            configuration.listeners.filter(\.securityProtocol.usesSASL).map {
                "the listener \($0.name), which uses SASL"
            } + changed.map { "\($0) (\(configuration.origins[$0]?.description ?? "derived"))" }
        return subjects.map {
            "try has no logins, ACLs or credentials, so it does not take \($0); remove that, or "
                + "run `chronik-server start`"
        } + exposure(of: "admin.addr", configuration.adminAddress)
            + exposure(of: "schema.registry.addr", configuration.registry.address)
            + exposure(of: "http.addr", configuration.proxy.address)
    }

    private func exposure(of key: String, _ port: AdminAddress) -> [String] {
        guard case .at(let address) = port, !port.isLoopback,
            !configuration.listeners.contains(where: { $0.isReached(likeHost: address.host) })
        else { return [] }
        return [
            "\(key) is \(address), which is open to machines that reach no Kafka listener; use "
                + "the host of listen.addr, or a loopback address"
        ]
    }

    var warnings: [String] {
        let isLocal = configuration.listeners.allSatisfy { $0.address.isLoopback }
        return [
            "this node is for trying: whoever reaches its Kafka listener, console or registry "
                + "may read, change and delete everything, without a login"
                + (isLocal ? "" : "; publish a container's ports on 127.0.0.1 only")
        ] + configuration.proxyWarnings
    }
}

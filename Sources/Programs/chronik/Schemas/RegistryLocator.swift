import Arguments
import Configuration
import HTTP
import KafkaClient
import Platform
import Security

/// Finds the registry: the URLs of `--registry`, or else those that the brokers name.
///
/// The cluster's login goes only to a registry that the brokers name: any other belongs to a third
/// party.
struct RegistryLocator {
    /// The timeout for asking brokers only whether a given registry, which may need no login, is
    /// theirs.
    private static let shortTimeout = Nanoseconds.seconds(2)

    let options: ConnectionOptions
    let context: CommandContext

    /// Returns at least one endpoint.
    func endpoints() async throws -> [PortConnection] {
        let hasOwnLogin = ConnectionKey.registryLogin.contains { options[$0] != nil }
        let clusterKeys: [ConnectionKey] = [.adminToken, .adminTokenFile, .saslUser]
        let usesClusterLogin = !hasOwnLogin && clusterKeys.contains { options[$0] != nil }
        if options[.registryUser] != nil, try options.secret(.registryPassword) == nil {
            throw CommandError.usage(
                "--registry-user needs a password",
                remedy: "set CHRONIK_REGISTRY_PASSWORD, or add --registry-password-file"
            )
        }
        var credentials = BrokerCredentials(options)
        if hasOwnLogin { credentials.login = nil }
        // A token may be valid only together with the certificate; a password never needs it.
        if options[.registryUser] != nil { credentials.identity = nil }
        let given = try options.value(.registry, ValueKind<String>.name("URL").list)
        let texts: [String]
        if let given {
            texts = given
            func foreign(_ reason: String? = nil) throws -> [PortConnection] {
                try given.map {
                    PortConnection(
                        try endpoint($0, usesClusterLogin: false),
                        reasonForNoLogin: reason,
                        output: context.output
                    )
                }
            }
            guard usesClusterLogin || credentials.hasLogin || credentials.authorities != nil,
                options[.brokers] != nil
            else { return try foreign() }
            do {
                try await survey(timeout: usesClusterLogin ? nil : Self.shortTimeout)
            } catch {
                let cause = CommandError(error).message ?? "no response"
                return try foreign("the brokers could not be asked whether it is theirs: \(cause)")
            }
        } else {
            try await survey()
            texts = try namedByBrokers(sendsCredentials: hasOwnLogin || usesClusterLogin)
        }
        guard !texts.isEmpty else {
            throw CommandError(
                "no broker that responds names a schema registry",
                remedy: "give its URL with --registry, or set schema.registry.addr on the nodes",
                exitCode: .unavailable
            )
        }
        func isNamed(_ url: HTTPURL, sendsCredentials: Bool) throws -> Bool {
            try namedByBrokers(sendsCredentials: sendsCredentials).contains {
                let own = try endpoint($0, usesClusterLogin: false).url
                return own.port == url.port
                    && (own.host == url.host || own.isLoopback && url.isLoopback)
            }
        }
        return try texts.map { text in
            let url = try endpoint(text, usesClusterLogin: false).url
            let isOwn = try isNamed(url, sendsCredentials: true)
            let mayBeOwn = try isNamed(url, sendsCredentials: false)
            let isClusterLogin = usesClusterLogin && isOwn
            let found = try endpoint(text, usesClusterLogin: isClusterLogin)
            return PortConnection(
                found,
                isOwn
                    ? credentials
                    : mayBeOwn && !url.isSecure
                        ? credentials.withOnlyCertificate : BrokerCredentials(),
                headerOnlyReads: isClusterLogin
                    && found.authorization?.hasPrefix("Bearer ") == true,
                output: context.output
            )
        }
    }

    private func endpoint(
        _ text: String,
        usesClusterLogin: Bool
    ) throws(CommandError) -> AdminEndpoint {
        // The user comes first, since the admin token only reads schemas.
        var login = AdminEndpoint.Login.cluster
        if usesClusterLogin, options[.saslUser] != nil, try options.secret(.saslPassword) != nil {
            login = AdminEndpoint.Login(
                token: .registryToken,
                user: .saslUser,
                password: .saslPassword
            )
        }
        let service = AdminEndpoint.Service(
            name: "the registry",
            address: .registry,
            login: usesClusterLogin ? login : .registry
        )
        return try AdminEndpoint(text, options, of: service)
    }

    private func survey(timeout: Nanoseconds? = nil) async throws {
        let target = context.target
        var settings = try options.clientSettings()
        if let timeout { settings.connectTimeout = timeout }
        let given = try options.brokers()
        if target.adminPorts.isEmpty {
            let failures = try await target.survey(given, settings, on: context.loop)
            if target.adminPorts.isEmpty, let failure = failures.first {
                throw failure.atFirstContact(with: settings)
            }
        }
        let others = target.advertised.filter { target.adminPorts[$0] == nil }
        if target.isChronik { try await target.survey(others, settings, on: context.loop) }
    }

    private func namedByBrokers(sendsCredentials: Bool) throws -> [String] {
        let target = context.target
        let all: [String] = (try options.brokers() + target.advertised).flatMap {
            AdminEndpoint.addresses(
                of: target.registries[$0].map { .bound($0) } ?? .disabled,
                at: $0,
                sendsCredentials: sendsCredentials
            )
        }
        return all.distinct
    }
}

import Arguments
import Configuration
import HTTP
import KafkaClient
import Platform
import Security
import TLS

/// Finds the registry: the URLs of `--registry`, or else those that the brokers name.
///
/// The cluster's login goes only to a registry that the brokers name: any other is somebody else's.
struct RegistryLocator {
    let options: ConnectionOptions
    let context: CommandContext

    /// At least one.
    func endpoints() async throws -> [RegistryEndpoint] {
        let hasOwnLogin = ConnectionKey.registryLogin.contains { options[$0] != nil }
        let clusterKeys: [ConnectionKey] = [.adminToken, .adminTokenFile, .saslUser]
        let lendsLogin = !hasOwnLogin && clusterKeys.contains { options[$0] != nil }
        if options[.registryUser] != nil, try options.secret(.registryPassword) == nil {
            throw CommandError.usage(
                "--registry-user needs a password",
                remedy: "set CHRONIK_REGISTRY_PASSWORD, or add --registry-password-file"
            )
        }
        let application = hasOwnLogin ? nil : try applicationLogin()
        let given = try options.value(.registry, ValueKind<String>.name("URL").list)
        let texts: [String]
        if let given {
            texts = given
            guard lendsLogin || application != nil, options[.brokers] != nil,
                (try? await survey()) != nil
            else { return try texts.map { RegistryEndpoint(try endpoint($0, lendsLogin: false)) } }
        } else {
            try await survey()
            texts = try namedByBrokers(sendsCredentials: hasOwnLogin || lendsLogin)
        }
        guard !texts.isEmpty else {
            throw CommandError(
                "no broker that responds names a schema registry",
                remedy: "give its URL with --registry, or set schema.registry.addr on the nodes",
                exitCode: .unavailable
            )
        }
        let own = try namedByBrokers(sendsCredentials: true).map {
            try endpoint($0, lendsLogin: false).url
        }
        return try texts.map { text in
            let url = try endpoint(text, lendsLogin: false).url
            let isOwn = own.contains {
                $0.port == url.port && ($0.host == url.host || $0.isLoopback && url.isLoopback)
            }
            var found = RegistryEndpoint(try endpoint(text, lendsLogin: lendsLogin && isOwn))
            if isOwn, let (token, identity) = application {
                found.lend(token: token, identity: identity, isExplicit: HTTPURL(text) != nil)
            }
            return found
        }
    }

    /// The token and the certificate that the brokers get; `nil` without either.
    private func applicationLogin() throws -> ((any TokenSource)?, MemoryFile?)? {
        // Settings that the brokers cannot be asked with must not fail a request to another registry.
        var token: (any TokenSource)?
        if case .oauthBearer(let source) = try? options.login() { token = source }
        let identity = (try? options.usesTLS()) == true ? try? options.tls().identityFile() : nil
        return token == nil && identity == nil ? nil : (token, identity)
    }

    private func endpoint(_ text: String, lendsLogin: Bool) throws(CommandError) -> AdminEndpoint {
        // The user comes first, since the admin token only reads schemas.
        var lent = AdminEndpoint.Login.cluster
        if lendsLogin, options[.saslUser] != nil, try options.secret(.saslPassword) != nil {
            lent = AdminEndpoint.Login(
                token: .registryToken,
                user: .saslUser,
                password: .saslPassword
            )
        }
        let service = AdminEndpoint.Service(
            name: "the registry",
            address: .registry,
            login: lendsLogin ? lent : .registry
        )
        return try AdminEndpoint(text, options, of: service)
    }

    private func survey() async throws {
        let (target, settings) = (context.target, try options.clientSettings())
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

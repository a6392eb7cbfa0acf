import Arguments
import Authentication
import Configuration
import Cryptography
import HTTP
import KafkaClient
import KafkaTLS
import Kerberos
import Platform
import Security
import TLS

/// Where the cluster is and how to log in, from options, variables and a profile.
///
/// Options have the highest priority. A profile named by `--profile` overrides variables, and
/// variables override any other profile. The profile `default` applies only if nothing else names
/// brokers, so that its password does not go to another cluster. A client.properties ranks just
/// below the layer that names it.
struct ConnectionOptions {
    private struct Layer {
        var values: [ConnectionKey: String]
        /// How an error names a key of this layer.
        let name: (ConnectionKey) -> String
        var properties: ClientProperties?
    }

    private let layers: [Layer]
    private let environment: [String: String]
    private let platform: any HostPlatform

    init(_ context: CommandContext) throws(CommandError) {
        let entries = context.arguments.entries.map { ($0.name, $0.text) }
        try self.init(
            options: context.connection ?? Dictionary(entries) { $1 },
            environment: context.environment,
            profiles: Profiles(environment: context.environment, files: context.platform.files),
            platform: context.platform
        )
    }

    /// `options` has an empty text for a flag.
    init(
        options: [String: String],
        environment: [String: String],
        profiles: Profiles,
        platform: any HostPlatform
    ) throws(CommandError) {
        self.platform = platform
        let environment = environment.filter { !$0.value.isEmpty }
        self.environment = environment
        var (given, variables): ([ConnectionKey: String], [ConnectionKey: String]) = ([:], [:])
        for key in ConnectionKey.allCases {
            given[key] = options[key.option].map { key == .tls ? "true" : $0 }
            variables[key] = environment[key.variable]
        }
        var layers = [
            Layer(values: given, name: \.option), Layer(values: variables, name: \.variable),
        ]
        let chosen = options[ConnectionKey.profileOption.spec.name]
        let named = chosen ?? environment[ConnectionKey.profileVariable]
        let name = named ?? "default"
        let namesCluster = layers.contains {
            $0.values[.brokers] ?? $0.values[.commandConfig] != nil
        }
        if let values = profiles[name], named != nil || !namesCluster {
            let layer = Layer(values: values) { "\($0.rawValue) of [\(name)] in \(profiles.path)" }
            layers.insert(layer, at: chosen == nil ? 2 : 1)
        } else if named != nil {
            let known = profiles.names.joined(separator: ", ")
            throw .usage(
                "\(profiles.path) has no profile \(name)",
                remedy: "add a table [\(name)]" + (known.isEmpty ? "" : ", or use one of \(known)")
            )
        }
        if let index = layers.firstIndex(where: { $0.values[.commandConfig] != nil }),
            let path = layers[index].values[.commandConfig]
        {
            do {
                let file = try ClientProperties(path: path, environment: environment)
                let layer = Layer(
                    values: file.values,
                    name: { "\($0.rawValue) from \(path)" },
                    properties: file
                )
                layers.insert(layer, at: index + 1)
            } catch {
                throw .usage("\(error)")
            }
        }
        // A login that is configured together with one registry is not sent to another.
        let registry = layers.lazy.compactMap { $0.values[.registry] }.first
        for index in layers.indices where layers[index].values[.registry] ?? registry != registry {
            for key in ConnectionKey.registryLogin { layers[index].values[key] = nil }
        }
        self.layers = layers
    }

    // MARK: Values

    subscript(key: ConnectionKey) -> String? { layers.lazy.compactMap { $0.values[key] }.first }

    /// A secret, given directly or in its file, read as the server reads its own.
    func secret(_ key: ConnectionKey) throws(CommandError) -> String? {
        for layer in layers {
            if let value = layer.values[key] { return value }
            guard let fileKey = key.file, let path = layer.values[fileKey] else { continue }
            let text: String
            do {
                text = try TextFile.read(path)
            } catch {
                throw CommandError("cannot read \(layer.name(fileKey)): \(error)")
            }
            let lines = text.utf8.split { $0 == 0x0a || $0 == 0x0d }.map { String(Substring($0)) }
            // A token has no spaces, and a password may. The server takes a token file's first line.
            let isPassword = [.saslPassword, .tlsKeyPassword, .registryPassword].contains(key)
            let secret = isPassword ? lines.first : lines.first?.trimmed
            guard let secret, !secret.isEmpty else { throw CommandError("\(path) is empty") }
            guard key == .adminToken || lines.dropFirst().allSatisfy(\.trimmed.isEmpty) else {
                throw CommandError("\(path) has several lines; expected only the secret")
            }
            return secret
        }
        return nil
    }

    func value<Value>(_ key: ConnectionKey, _ kind: ValueKind<Value>) throws(CommandError) -> Value?
    {
        guard let layer = layers.first(where: { $0.values[key] != nil }), let text = self[key]
        else {
            return nil
        }
        guard let value = kind.parse(text) else {
            throw .usage("\(layer.name(key)) is '\(text)'; expected \(kind.expected)")
        }
        return value
    }

    // MARK: Derived settings

    func brokers() throws(CommandError) -> [SocketAddress] {
        try value(.brokers, ConnectionKey.addresses) ?? [
            SocketAddress(host: "127.0.0.1", port: 9092)
        ]
    }

    func clientSettings() throws(CommandError) -> ClientSettings {
        var settings = ClientSettings(clientID: "chronik")
        if try usesTLS() { settings.tls = BrokerTLS(tls: try tls()) }
        settings.sasl = try login()
        settings.retryTimeout = try retryTimeout()
        return settings
    }

    func retryTimeout() throws(CommandError) -> Nanoseconds {
        try value(.retryTimeout, ConnectionKey.retryTimes).map { $0.inNanoseconds }
            ?? ClientSettings(clientID: "").retryTimeout
    }

    /// An HTTP client for an admin port or a registry.
    func httpClient(
        name: String,
        timeoutMilliseconds: Milliseconds
    ) throws(CommandError) -> any HTTPClient {
        let settings = CurlClient.Options(
            name: name,
            timeoutMilliseconds: timeoutMilliseconds,
            authorityFile: self[.tlsCA],
            authoritySetting: ConnectionKey.tlsCA.option
        )
        do {
            return try CurlClient(settings, on: platform)
        } catch {
            throw CommandError(error.detail)
        }
    }

    func usesTLS() throws(CommandError) -> Bool {
        try value(.tls, .choice(["true": true, "false": false]))
            ?? [.tlsCA, .tlsCert, .tlsKey].contains { self[$0] != nil }
    }

    /// The TLS options, whether or not the brokers use them: the admin port may.
    func tls() throws(CommandError) -> ClientTLS {
        var settings = ClientTLS.Settings()
        for layer in layers.reversed() {
            if let file = layer.properties {
                let weaker = settings.stores
                settings.stores = file.stores
                // Keeps the lower layers' files, or the system's authorities would be trusted in
                // place of the given ones.
                if file.stores.authority == nil {
                    settings.stores.authorityFile = weaker.authorityFile
                }
                if file.stores.certificate == nil {
                    settings.stores.certificateFile = weaker.certificateFile
                }
                if file.stores.keyPassword == nil {
                    settings.stores.keyPassword = weaker.keyPassword
                }
                (settings.cipherSuites, settings.verifiesHost) = (
                    file.cipherSuites, file.verifiesHost
                )
            }
            var given: [StoreKey: String] = [:]
            given[.trustStoreLocation] = layer.values[.tlsCA]
            given[.keyStoreLocation] = layer.values[.tlsCert]
            given[.keyPassword] = layer.values[.tlsKeyPassword]
            settings.stores = settings.stores.overridden(by: given)
        }
        if let path = self[.tlsKey] { settings.stores.keyFile = path }
        guard settings.stores.certificate != nil || self[.tlsKey] == nil else {
            throw .usage("a TLS key is given without its certificate", remedy: "add --tls-cert")
        }
        do {
            let worker = platform.makeWorker(name: "tls")
            return try ClientTLS(settings, fileSystem: platform.files, worker: worker)
        } catch {
            throw CommandError("\(error)")
        }
    }

    func login() throws(CommandError) -> SaslLogin? {
        let mechanism = try value(.saslMechanism, ConnectionKey.mechanisms)
        // The first layer that names an identity decides its kind.
        let identities: [ConnectionKey] = [
            .saslKeytab, .saslTicketCache, .saslDelegationToken, .saslUser,
        ]
        let named = layers.lazy.compactMap { layer in identities.first { layer.values[$0] != nil } }
            .first
        let namesKerberos = named == .saslKeytab || named == .saslTicketCache
        if mechanism == .gssapi || (mechanism == nil && namesKerberos) {
            return .gssapi(try ticketSource())
        }
        let tokenID = named == .saslDelegationToken ? self[.saslDelegationToken] : nil
        if mechanism == .oauthBearer || (mechanism == nil && named == nil) {
            if let token = try secret(.saslToken) { return .oauthBearer(BearerToken(token)) }
            guard mechanism == nil else { return .oauthBearer(try tokenSource()) }
            guard try secret(.saslPassword) != nil else { return nil }
        }
        guard let user = tokenID ?? self[.saslUser] else {
            throw .usage("SASL needs a user", remedy: "add --sasl-user")
        }
        guard let text = try secret(.saslPassword) else {
            throw Self.missing("the password of \(user)", .saslPassword)
        }
        guard mechanism != .plain || tokenID == nil else {
            throw .usage("a delegation token needs SCRAM", remedy: "change --sasl-mechanism")
        }
        return .password(
            text,
            of: user,
            isToken: tokenID != nil,
            mechanism: mechanism,
            nonces: SecureRandom(platform)
        )
    }

    private func ticketSource() throws(CommandError) -> any TicketSource {
        if let error = layers.first(where: { $0.values[.saslMechanism] != nil })?.properties?
            .mechanismError
        {
            throw .usage(error)
        }
        do {
            let worker = platform.makeWorker(name: "kerberos")
            return try KerberosInitiator(KerberosIdentity { self[$0] }, worker: worker)
        } catch {
            throw CommandError(error.description)
        }
    }

    private func tokenSource() throws(CommandError) -> any TokenSource {
        let source: (any TokenSource)?
        do {
            source = try layers.lazy.compactMap(\.properties).first?.tokens?.source(
                environment: environment,
                worker: platform.makeWorker(name: "tokens"),
                on: platform
            )
        } catch {
            throw .usage("\(error)")
        }
        guard let source else { throw Self.missing("a token", .saslToken) }
        return source
    }

    private static func missing(_ what: String, _ key: ConnectionKey) -> CommandError {
        .usage("SASL needs \(what)", remedy: "set \(key.variable), or add \(key.option)-file")
    }
}

extension CommandContext {
    /// A client that has reached a broker and knows the others.
    func connect(as clientID: String? = nil) async throws(CommandError) -> ClusterClient {
        let options = try ConnectionOptions(self)
        var settings = try options.clientSettings()
        settings.check = target
        if let clientID { settings.clientID = clientID }
        let cluster = ClusterClient(bootstrap: try options.brokers(), settings, on: loop)
        do {
            _ = try await cluster.refresh([])
        } catch {
            throw error.atFirstContact(with: settings)
        }
        // Checks the other brokers too: in a list that mixes clusters, the first to respond may be
        // the wrong one.
        let others = cluster.bootstrap.filter { target.adminPorts[$0] == nil }
        try await target.survey(others, settings, on: loop)
        return cluster
    }
}

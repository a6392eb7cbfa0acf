import HTTP
import Platform
import S3
import Security

/// The client properties for getting bearer tokens: from an OAuth provider, or for MSK.
///
/// They are checked only when they are used, as a command may be given a token instead.
package struct TokenProperties: Sendable, Equatable {
    static let mskMechanism = "AWS_MSK_IAM"
    private static let timeoutMilliseconds: Milliseconds = 5_000
    private static let endpointKey = "sasl.oauthbearer.token.endpoint.url"
    private static let strimziEndpointKey = "oauth.token.endpoint.uri"
    /// Strimzi prefers these to the client's secret, so ignoring one would log in as someone else.
    private static let otherStrimziLogins = [
        "oauth.access.token", "oauth.access.token.location", "oauth.refresh.token",
        "oauth.refresh.token.location", "oauth.password.grant.username",
    ]

    private let properties: [String: KeyPassword]
    /// The options of the JAAS configuration.
    private let options: [String: KeyPassword]
    private let isForMSK: Bool
    private let usesTLS: Bool

    init(_ given: [String: String], _ module: LoginModule?, mechanism: String, usesTLS: Bool) {
        properties = given.mapValues(KeyPassword.init)
        options = (module?.options(after: "") ?? [:]).mapValues(KeyPassword.init)
        isForMSK =
            mechanism == Self.mskMechanism
            || given["sasl.login.callback.handler.class"]?.hasPrefix("software.amazon.msk.") == true
        self.usesTLS = usesTLS
    }

    /// Makes a token source without contacting anything; `nil` if the properties name no way to get
    /// a token.
    package func source(
        environment: [String: String],
        worker: Worker,
        on platform: any HostPlatform
    ) throws(ConfigurationError) -> (any TokenSource)? {
        guard isForMSK else {
            guard let grant = try grant() else { return nil }
            let http = try client(try authority(), on: platform)
            return RenewedTokens(clock: platform.clock) { () async throws(TokenError) in
                try await grant.token(through: http, clock: platform.clock)
            }
        }
        let http = try client((environment["AWS_CA_BUNDLE"], "AWS_CA_BUNDLE"), on: platform)
        let given = try mskOptions()
        let signer: MSKSigner
        do {
            signer = try MSKSigner(
                given,
                environment: environment,
                http: http,
                worker: worker,
                on: platform
            )
        } catch {
            throw ConfigurationError(error.description)
        }
        return RenewedTokens(clock: platform.clock) { () async throws(TokenError) in
            do throws(S3SetupError) {
                let (text, milliseconds) = try await signer.token()
                return (BearerToken(text), Milliseconds(milliseconds))
            } catch {
                throw TokenError(error.description)
            }
        }
    }

    private func client(
        _ authority: (file: String?, setting: String),
        on platform: any HostPlatform
    ) throws(ConfigurationError) -> any HTTPClient {
        let options = CurlClient.Options(
            name: "token",
            timeoutMilliseconds: Self.timeoutMilliseconds,
            authorityFile: authority.file,
            authoritySetting: authority.setting
        )
        do {
            return try CurlClient(options, on: platform)
        } catch {
            throw ConfigurationError(error.detail)
        }
    }

    private func property(_ key: String) -> String? { properties[key]?.text }

    /// Beside Kafka's endpoint, Strimzi's options are leftovers.
    private func option(_ name: String) -> String? {
        name.hasPrefix("oauth.") && !isForStrimzi ? nil : options[name]?.text
    }

    private var isForStrimzi: Bool { property(Self.endpointKey) == nil }

    // MARK: OAuth

    /// Each value has Kafka's property, its older JAAS option, librdkafka's property, and Strimzi's
    /// JAAS option.
    func grant() throws(ConfigurationError) -> ClientCredentialsGrant? {
        guard let text = property(Self.endpointKey) ?? option(Self.strimziEndpointKey) else {
            return nil
        }
        let key = isForStrimzi ? Self.strimziEndpointKey : Self.endpointKey
        guard let url = HTTPURL(text, allowsQuery: true) else {
            throw ConfigurationError("\(key) must be an http or https URL")
        }
        guard url.isSecure || url.isLoopback || !usesTLS else {
            throw ConfigurationError(
                "the client secret would cross the network unencrypted; use https in \(key)"
            )
        }
        if isForStrimzi, let name = unsupportedStrimziOption {
            throw ConfigurationError(
                "only the grant client_credentials is supported; remove \(name), and set"
                    + " oauth.client.id and oauth.client.secret"
            )
        }
        let prefix = "sasl.oauthbearer."
        let ids = [
            property(prefix + "client.credentials.client.id"), option("clientId"),
            property(prefix + "client.id"), option("oauth.client.id"),
        ]
        let secrets = [
            property(prefix + "client.credentials.client.secret"), option("clientSecret"),
            property(prefix + "client.secret"), option("oauth.client.secret"),
        ]
        guard let id = ids.compactMap(\.self).first, let secret = secrets.compactMap(\.self).first
        else {
            let client = isForStrimzi ? "oauth.client" : prefix + "client.credentials.client"
            throw ConfigurationError(
                "OAUTHBEARER needs \(client).id and \(client).secret; assertions are not supported"
            )
        }
        let encodesHeader = property(prefix + "header.urlencode").map { $0.lowercased() == "true" }
        return ClientCredentialsGrant(
            endpoint: url,
            clientID: id,
            secret: KeyPassword(secret),
            scope: property(prefix + "scope") ?? option("scope") ?? option("oauth.scope"),
            audience: option("oauth.audience"),
            encodesHeader: encodesHeader ?? isForStrimzi,
            extensions: try extensions()
        )
    }

    private var unsupportedStrimziOption: String? {
        let type = "oauth.client.credentials.grant.type"
        guard option(type) ?? "client_credentials" == "client_credentials" else { return type }
        return Self.otherStrimziLogins.first { option($0) != nil }
    }

    private func extensions() throws(ConfigurationError) -> [String: String] {
        var all: [String: String] = [:]
        for pair in property("sasl.oauthbearer.extensions")?.listItems ?? [] {
            let key = pair.prefix { $0 != "=" }
            all[String(key)] = String(pair.dropFirst(key.count + 1))
        }
        for prefix in ["oauth.sasl.extension.", "extension_"] {
            for name in options.keys where name.hasPrefix(prefix) {
                if let value = option(name) { all[String(name.dropFirst(prefix.count))] = value }
            }
        }
        for (key, value) in all {
            guard !key.isEmpty, key.allSatisfy({ $0.isASCII && $0.isLetter }), key != "auth",
                value.isHeaderValue
            else {
                throw ConfigurationError(
                    "a SASL extension needs a name of letters other than auth, and a value of"
                        + " printable ASCII"
                )
            }
        }
        return all
    }

    /// The provider's trusted authorities, which are separate from the brokers', as in Kafka.
    func authority() throws(ConfigurationError) -> (file: String?, setting: String) {
        let setting = "https.ca.location"
        if let file = property(setting) { return (file, setting) }
        let prefix = option("ssl.truststore.location") == nil ? "oauth." : ""
        let store = option(prefix + "ssl.truststore.location")
        guard option("oauth.ssl.truststore.certificates") == nil,
            store == nil || option(prefix + "ssl.truststore.type")?.uppercased() == "PEM"
        else {
            throw ConfigurationError(
                "the token endpoint's trust store must be a PEM file; name one in \(setting)"
            )
        }
        return (store, setting)
    }

    // MARK: MSK

    func mskOptions() throws(ConfigurationError) -> MSKOptions {
        var msk = MSKOptions()
        let hosts = (property("bootstrap.servers")?.listItems ?? []).compactMap {
            $0.split(separator: "://").last.flatMap { SocketAddress(String($0))?.host }
        }
        msk.region = property("aws.region") ?? hosts.compactMap(MSKOptions.region).first
        guard
            [msk.region, option("awsStsRegion")].allSatisfy({ $0.map(S3Options.isRegion) ?? true })
        else { throw ConfigurationError("a region must be a name such as eu-west-1") }
        guard option("awsMskRegionProvider") == nil else {
            throw ConfigurationError("awsMskRegionProvider is not supported; set aws.region")
        }
        msk.profile = option("awsProfileName")
        let service = property("aws.credentials.service")
        msk.credentialService = service.flatMap(S3Options.CredentialService.init)
        guard service == nil || msk.credentialService != nil else {
            throw ConfigurationError("aws.credentials.service must be container, instance or none")
        }
        if let text = property("aws.credentials.endpoint") {
            guard let url = HTTPURL(text) else {
                throw ConfigurationError("aws.credentials.endpoint must be \(HTTPURL.expected)")
            }
            msk.credentialEndpoint = url
        }
        msk.role = option("awsRoleArn").map {
            MSKOptions.Role(
                arn: $0,
                session: option("awsRoleSessionName"),
                externalID: option("awsRoleExternalId"),
                region: option("awsStsRegion")
            )
        }
        let keys = ["awsRoleAccessKeyId", "awsRoleSecretAccessKey", "awsRoleSessionToken"].map(
            option
        )
        guard keys.contains(where: { $0 != nil }) else { return msk }
        let secrets = keys.map { $0.flatMap(Secret.init) }
        guard msk.role != nil, secrets[0] != nil, secrets[1] != nil else {
            throw ConfigurationError(
                "awsRoleAccessKeyId, awsRoleSecretAccessKey and awsRoleArn go together; without a"
                    + " role, put the keys into a profile and set awsProfileName"
            )
        }
        (msk.accessKeyID, msk.secretAccessKey, msk.sessionToken) = (
            secrets[0], secrets[1], secrets[2]
        )
        return msk
    }
}

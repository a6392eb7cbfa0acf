import Platform
import Security
import ServerDefaults

/// Applies Kafka's security keys that are not settings here.
struct KafkaSecurityKeys {
    private static let authorizers = [
        "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer",
    ]

    /// Kafka's own classes, whose work is built in.
    private static let builtInClasses = [
        "authenticator.DefaultKafkaPrincipalBuilder", "ssl.DefaultSslEngineFactory",
        "plain.internals.PlainServerCallbackHandler", "oauthbearer.DefaultJwtValidator",
        "oauthbearer.BrokerJwtValidator", "oauthbearer.OAuthBearerValidatorCallbackHandler",
        "oauthbearer.secured.OAuthBearerValidatorCallbackHandler", "auth.DefaultPrincipalBuilder",
    ].map { "org.apache.kafka.common.security." + $0 }

    /// Parts of the keys that only say how Kafka connects to others, or tune Java.
    private static let outboundParts = [
        "zookeeper.", "clusters.", "metrics.reporter.", "sasl.mechanism", "sasl.login.",
        "sasl.client.",
        "sasl.kerberos.", "sasl.oauthbearer.token.endpoint.", "sasl.oauthbearer.client.",
        "sasl.oauthbearer.scope", "sasl.oauthbearer.jwks.endpoint.retry.",
        "ssl.endpoint.identification.algorithm", "ssl.secure.random.implementation",
        "confluent.license.", "confluent.security.event.logger.exporter.",
    ]

    /// The suffixes of other TLS and SASL keys that protect something in Kafka or Confluent Server.
    private static let protectingEnds = [
        ".class", ".jaas.config", "ssl.provider", ".validation.enabled",
    ]

    /// Whether this type or ``NodeTraffic`` either honours the key or refuses it.
    static func decides(_ key: String, _ value: String) -> Bool {
        key == "authorizer.class.name"
            ? authorizers.contains(value) : NodeTraffic.keys.contains(key)
    }

    static func isBuiltIn(_ className: String) -> Bool {
        builtInClasses.contains { $0.lowercased() == className.lowercased() }
    }

    /// Whether ignoring the key admits nobody whom Kafka would refuse.
    static func isHarmless(_ key: String, _ value: String) -> Bool {
        if key.hasSuffix("sasl.jaas.config"), let module = try? JaasParser.module(in: value) {
            // Kafka ignores the key unless it has a mechanism as its prefix.
            if module.kind == .plain { return !key.hasSuffix("plain.sasl.jaas.config") }
            if module.kind != nil { return module["unsecuredValidatorRequiredScope"] == nil }
        }
        if key.hasSuffix("ssl.protocol") { return ["TLS", "TLSv1.2", "TLSv1.3"].contains(value) }
        if key.hasSuffix("manager.algorithm") { return ["PKIX", "SunX509"].contains(value) }
        // A token is refused from its expiry on, so no periodic check is needed.
        if key.hasPrefix("delegation.token.") { return true }
        if key.contains("ssl.allow.") { return value.lowercased() == "true" }
        return isBuiltIn(value) || outboundParts.contains { key.contains($0) } || isInert(key)
    }

    /// Whether it looks like a key of TLS or SASL, and protects nothing in Kafka either.
    ///
    /// Such keys accumulate in files, because Kafka ignores unknown keys. A key that resembles a
    /// setting is not inert: its author relies on that setting.
    private static func isInert(_ key: String) -> Bool {
        // Widely copied, and meant for TLS, which has no mechanisms.
        if key == "ssl.enabled.mechanisms" { return true }
        let parts = key.split(separator: ".")
        // A variable does not show where the name of its listener ends.
        let starts = parts.indices.filter { parts[$0] == "ssl" || parts[$0] == "sasl" }
        guard let first = starts.first, first == 0 || key.hasPrefix("listener.name."),
            !protectingEnds.contains(where: { key.hasSuffix($0) }),
            !ServerSettings.names.contains(where: { key.hasSuffix("." + $0) })
        else { return false }
        return starts.allSatisfy { start in
            let bare = parts[start...].joined(separator: ".")
            return KafkaOnlyKeys.nearestSetting(to: bare) == nil
                && !ServerSettings.names.contains(where: { bare.hasPrefix($0) })
        }
    }

    private(set) var errors: [String] = []
    private(set) var warnings: [String] = []

    /// `isFromKafka` says whether a properties file or the `KAFKA_*` variables are read.
    init(
        _ keys: KafkaOnlyKeys,
        isFromKafka: Bool,
        completing configuration: inout ServerConfiguration,
        on machine: Machine
    ) {
        for key in keys.keys
        where key.key.lowercased() == "authorizer.class.name"
            && Self.authorizers.contains(key.value.unquoted)
        {
            if !configuration.authorization.isEnabled,
                let origin = configuration.origins["authorization.enable"]
            {
                errors.append(
                    "\(key.subject) asks for ACLs, and authorization.enable is false (\(origin)); "
                        + "remove one"
                )
            }
            configuration.authorization.isEnabled = true
            configuration.origins["authorization.enable"] = key.origin
        }
        if configuration.sasl.jaasFile == nil, let named = JaasFile.named(in: machine.environment) {
            if isFromKafka {
                configuration.sasl.jaasFile = named.file
                configuration.origins["sasl.jaas.file"] = .environment(named.variable)
            } else {
                warnings.append(
                    "the JAAS file of \(named.variable) is ignored; set sasl.jaas.file to use it"
                )
            }
        }
        configuration.sasl.jaasFile?.load(in: machine.environment, machine.readFile)
    }
}

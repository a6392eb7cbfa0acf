import Platform
import Security

/// The `client.properties` of Kafka's tools, or its librdkafka equivalent, for `chronik` and for
/// links.
///
/// Only the connection keys are read.
package struct ClientProperties {
    package private(set) var values: [ConnectionKey: String] = [:]
    package let stores: KeyStoreOptions
    package let cipherSuites: [CipherSuite]
    package let verifiesHost: Bool
    /// `nil` unless the mechanism takes tokens.
    package private(set) var tokens: TokenProperties?

    /// An error for a file that has a password, and Kafka's default mechanism.
    package var mechanismError: String? {
        values[.saslMechanism] == SaslMechanism.gssapi.rawValue && values[.saslService] == nil
            ? "GSSAPI needs \(LoginModule.Kind.kerberos.rawValue); for a password, set sasl.mechanism"
            : nil
    }

    package init(path: String, environment: [String: String]) throws(ConfigurationError) {
        let entries = try PropertiesFile.entries(of: TextFile.read(path), path: path)
        let all = Dictionary(entries.map { ($0.key, $0.value.trimmed) }) { $1 }
        let given = all.filter { !$0.value.isEmpty }
        var ofStores: [StoreKey: String] = [:]
        for key in StoreKey.allCases { ofStores[key] = given[key.rawValue] }
        stores = KeyStoreOptions(
            certificate: given["ssl.certificate.location"],
            key: given["ssl.key.location"],
            authority: given["ssl.ca.location"]
        ).overridden(by: ofStores)
        cipherSuites = CipherSuite.allowed(
            names: given["ssl.cipher.suites"]?.listItems,
            versions: given["ssl.enabled.protocols"]?.listItems
        )
        verifiesHost = !["", "none"].contains(
            all["ssl.endpoint.identification.algorithm"] ?? "https"
        )
        values[.brokers] = given["bootstrap.servers"]?.listItems
            .map { $0.split(separator: "://").last ?? "" }.joined(separator: ",")
        do {
            try readSecurity(given, environment)
        } catch {
            throw ConfigurationError("\(path): \(error.message)")
        }
    }

    private mutating func readSecurity(
        _ given: [String: String],
        _ environment: [String: String]
    ) throws(ConfigurationError) {
        let name = given["security.protocol"]?.uppercased() ?? "PLAINTEXT"
        guard let security = SecurityProtocol(rawValue: name) else {
            throw ConfigurationError(
                "security.protocol is '\(name)'; expected PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"
            )
        }
        if let error = stores.errors.first { throw ConfigurationError(error) }
        if cipherSuites.isEmpty { throw ConfigurationError(TLSChecks.noCipherSuite) }
        for key in [
            "ssl.engine.factory.class", "ssl.crl.location", "ssl.ca.pem", "config.providers",
        ]
        where given[key] != nil {
            throw ConfigurationError(
                "\(key) is not supported; remove it, and name the stores' files"
            )
        }
        if security.usesTLS { values[.tls] = "true" }
        guard security.usesSASL else { return }
        let kerberos = SaslMechanism.gssapi.rawValue
        values[.saslMechanism] = given["sasl.mechanism"] ?? given["sasl.mechanisms"] ?? kerberos
        var module: LoginModule?
        do throws(ConfigurationError) {
            if let text = given["sasl.jaas.config"] {
                module = try JaasParser.module(in: text)
            } else if given["sasl.username"] == nil,
                var file = JaasFile.named(in: environment)?.file
            {
                file.load(in: environment, TextFile.read)
                module = try file.modules(of: "KafkaClient")?.first
            }
        } catch {
            throw ConfigurationError("the JAAS configuration, \(error.message)")
        }
        // The mechanism of a file with a password may come from an option.
        let isForKerberos = module.map { $0.kind == .kerberos } ?? (given["sasl.username"] == nil)
        if values[.saslMechanism] == kerberos, isForKerberos {
            return try readKerberos(given, module)
        }
        let isToken = module?["tokenauth"]?.lowercased() == "true"
        values[isToken ? .saslDelegationToken : .saslUser] =
            module?["username"] ?? given["sasl.username"]
        values[.saslPassword] = module?["password"] ?? given["sasl.password"]
        guard let mechanism = values[.saslMechanism],
            [SaslMechanism.oauthBearer.rawValue, TokenProperties.mskMechanism].contains(mechanism)
        else { return }
        // MSK's IAM port takes the same signature under both mechanisms.
        values[.saslMechanism] = SaslMechanism.oauthBearer.rawValue
        tokens = TokenProperties(given, module, mechanism: mechanism, usesTLS: security.usesTLS)
    }

    private mutating func readKerberos(
        _ given: [String: String],
        _ module: LoginModule?
    ) throws(ConfigurationError) {
        let identity = try KerberosIdentity(module, service: given["sasl.kerberos.service.name"])
        values[.saslService] = identity.service
        values[.saslKeytab] = identity.keytab ?? given["sasl.kerberos.keytab"]
        values[.saslTicketCache] = identity.ticketCache
        values[.saslUser] = identity.principal ?? given["sasl.kerberos.principal"]
    }
}

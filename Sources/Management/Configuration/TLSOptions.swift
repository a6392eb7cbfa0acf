import HTTP
import Platform
import S3
import Security

/// The `ssl.*` settings, each of which a listener may override.
///
/// Their values are checked only where a listener uses TLS, so that a Kafka file which names a Java
/// key store beside plaintext listeners starts.
package struct TLSOptions: Sendable {
    var stores = KeyStoreOptions()
    var encoderSecret: KeyPassword?
    var cipherSuites: [String]?
    var clientAuthentication: String?
    var versions: [String]?
    var principalMappingRules: String?
    var handshakeTimeoutMilliseconds: Milliseconds = 10_000

    static let settings = SettingGroup(
        heading: "TLS for clients",
        settings: [
            Setting(
                "ssl.cert.file",
                optional: \.tls.stores.certificateFile,
                .path("FILE", "a file"),
                aliases: ["ssl.keystore.location"],
                "Key store of SSL and SASL_SSL listeners, in PKCS12, JKS or PEM: their certificate and those of intermediate authorities, in any order."
            ),
            Setting(
                "ssl.key.file",
                optional: \.tls.stores.keyFile,
                .path("FILE", "a file"),
                "PEM private key of that certificate; else it is in the certificate's file."
            ),
            Setting(
                "ssl.key.password",
                optional: \.tls.stores.keyPassword,
                password,
                "Password of that key, if it is encrypted; else the key store's."
            ),
            Setting(
                "ssl.ca.file",
                optional: \.tls.stores.authorityFile,
                .path("FILE", "a file"),
                aliases: ["ssl.truststore.location"],
                "Trust store, in PKCS12, JKS or PEM: the authorities that sign clients' certificates."
            ),
            Setting(
                "ssl.client.auth",
                optional: \.tls.clientAuthentication,
                word("none|requested|required", "one of none, requested, required"),
                "Whether clients present certificates; else none. A SASL_SSL listener takes it only with its own prefix."
            ),
            Setting(
                "ssl.principal.mapping.rules",
                optional: \.tls.principalMappingRules,
                rules,
                "How the subject of a client's certificate becomes a user name; else it is the name."
            ),
            Setting(
                "ssl.enabled.protocols",
                optional: \.tls.versions,
                names("VERSION,…", "TLSv1.2, TLSv1.3, or both with a comma between"),
                "Versions of TLS that clients may use; else TLSv1.2 and TLSv1.3."
            ),
            Setting(
                "ssl.handshake.timeout.ms",
                \.tls.handshakeTimeoutMilliseconds,
                .duration(.milliseconds, 1...Int(Int32.max)),
                "Time that a client has for the TLS handshake before its connection is closed."
            ),
            Setting(
                "ssl.keystore.type",
                optional: \.tls.stores.keyStoreType,
                word("TYPE", "PKCS12, JKS or PEM"),
                "Format of ssl.cert.file, for Kafka's files; the file's content decides."
            ),
            Setting(
                "ssl.truststore.type",
                optional: \.tls.stores.trustStoreType,
                word("TYPE", "PKCS12, JKS or PEM"),
                "Format of ssl.ca.file, for Kafka's files; the file's content decides."
            ),
            Setting(
                "ssl.keystore.password",
                optional: \.tls.stores.keyStorePassword,
                password,
                "Password of a key store in PKCS12 or JKS."
            ),
            Setting(
                "ssl.truststore.password",
                optional: \.tls.stores.trustStorePassword,
                password,
                "Password of a trust store in PKCS12 or JKS; without it the store's integrity is not checked."
            ),
            Setting(
                "ssl.keystore.key",
                optional: \.tls.stores.inlineKey,
                .secret("PEM text"),
                "The private key itself, in place of a file."
            ),
            Setting(
                "ssl.keystore.certificate.chain",
                optional: \.tls.stores.inlineChain,
                .secret("PEM text"),
                "The certificates of that key themselves, in place of a file."
            ),
            Setting(
                "ssl.truststore.certificates",
                optional: \.tls.stores.inlineAuthorities,
                .secret("PEM text"),
                "The authorities' certificates themselves, in place of a file."
            ),
            Setting(
                "ssl.cipher.suites",
                optional: \.tls.cipherSuites,
                names(
                    "NAME,…",
                    "standard names such as TLS_AES_256_GCM_SHA384, with commas between"
                ),
                "Cipher suites that clients may use, of the forward-secret ones with AES-GCM or ChaCha20; else all of those."
            ),
        ].map { $0.perListener() } + [
            Setting(
                "password.encoder.secret",
                optional: \.tls.encoderSecret,
                password,
                "Encrypts the passwords and keys of stores that are changed while the node runs; else the listener's configured key or password does."
            )
        ]
    )

    private static let password = ValueType<KeyPassword>.secret("a password")

    private static let rules = ValueType<String>.nonEmpty(
        "RULES",
        "DEFAULT or RULE:pattern/replacement/, with commas between"
    )

    private static func names(_ placeholder: String, _ allowed: String) -> ValueType<[String]> {
        ValueType(
            placeholder: placeholder,
            allowed: allowed,
            parse: { text in
                let names = text.listItems
                return !names.isEmpty && names.allSatisfy { $0.isAlphanumeric(or: "._-") }
                    ? names : nil
            },
            text: { $0.joined(separator: ",") },
            form: .list
        )
    }

    private static func word(_ placeholder: String, _ allowed: String) -> ValueType<String> {
        ValueType(
            placeholder: placeholder,
            allowed: allowed,
            parse: { $0.isAlphanumeric(or: "-") ? $0 : nil },
            text: { $0 }
        )
    }

    /// `nil` for an unknown value.
    var knownClientAuthentication: ListenerTLSSettings.ClientAuthentication? {
        .init(rawValue: clientAuthentication?.lowercased() ?? "none")
    }

    var knownCipherSuites: [CipherSuite] {
        CipherSuite.allowed(names: cipherSuites, versions: versions)
    }

    var knownVersions: [ListenerTLSSettings.Version] {
        ListenerTLSSettings.Version.allCases.filter { version in
            versions?.contains { $0.lowercased() == version.rawValue.lowercased() } ?? true
        }
    }
}

extension ValueType<KeyPassword> {
    static func secret(_ allowed: String) -> Self {
        Self(
            placeholder: "SECRET",
            allowed: allowed,
            parse: { $0.isEmpty ? nil : KeyPassword($0) },
            text: { "\($0)" }
        )
    }
}

extension ServerConfiguration {
    package var passwordEncoderSecret: KeyPassword? { tls.encoderSecret }

    func stores(of listener: String) -> KeyStoreOptions { forListener(listener).tls.stores }

    /// The stores in use: those of the listeners with TLS, and of `raft.tls.listener`.
    package var storesByListener: [String: KeyStoreOptions] {
        var names = Set(listeners.filter(\.securityProtocol.usesTLS).map(\.name))
        if let name = cluster.tlsListener { names.insert(name) }
        return Dictionary(uniqueKeysWithValues: names.map { ($0, stores(of: $0)) })
    }

    /// Called on the configuration that has the listener's overrides; `nil` without TLS, and for
    /// what ``TLSChecks`` refuses.
    func tlsSettings(of listener: ListenerSettings) -> ListenerTLSSettings? {
        guard listener.securityProtocol.usesTLS, tls.stores.certificate != nil,
            let clientAuthentication = tls.knownClientAuthentication
        else { return nil }
        var settings = ListenerTLSSettings(tls.stores)
        if takesClientAuthentication(listener) {
            settings.clientAuthentication = clientAuthentication
        }
        settings.cipherSuites = tls.knownCipherSuites
        if let rules = tls.principalMappingRules { settings.principalMappingRules = rules }
        settings.handshakeTimeoutMilliseconds = tls.handshakeTimeoutMilliseconds
        return settings
    }

    /// As in Kafka, `ssl.client.auth` without a listener's prefix does not apply to SASL_SSL.
    func takesClientAuthentication(_ listener: ListenerSettings) -> Bool {
        listener.securityProtocol == .ssl
            || listenerOverrides.contains {
                $0.listener == listener.name && $0.base.key == "ssl.client.auth"
            }
    }
}

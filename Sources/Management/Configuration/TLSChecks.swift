import Bytes
import KeyStores
import PrincipalMapping
import Security

/// Finds the errors and warnings in the TLS settings of a configuration's listeners.
struct TLSChecks {
    /// Remedies for Kafka's keys that are not settings here.
    static let remedies: [(key: String, remedy: String)] = [
        ("ssl.protocol", "remove it, or set ssl.enabled.protocols")
    ]

    static let noCipherSuite =
        "ssl.cipher.suites and ssl.enabled.protocols leave no cipher suite; expected some of "
        + CipherSuite.allCases.map(\.rawValue).joined(separator: ", ")

    private(set) var errors: [String] = []
    private(set) var warnings: [String] = []

    init(_ configuration: ServerConfiguration) {
        let listeners = configuration.listeners
        for listener in listeners where listener.securityProtocol.usesTLS {
            let own = configuration.forListener(listener.name)
            checkFiles(own.tls, of: listener)
            checkClientAuthentication(own, of: listener)
            checkVersions(own.tls, of: listener)
            checkCipherSuites(own.tls, of: listener)
        }
        for (name, stores) in configuration.storesByListener.sorted(by: { $0.key < $1.key }) {
            errors += stores.errors.map { "listener \(name): \($0)" }
        }
        checkNodes(configuration)
        warnOfUnused(configuration)
    }

    /// The listeners' stores that cannot be read or opened, each once.
    static func fileErrors(of configuration: ServerConfiguration, on machine: Machine) -> [String] {
        var errors: [String] = []
        var seen: Set<String> = []
        let asking = configuration.listeners.filter(\.asksForCertificates).map(\.name)
        for (name, stores) in configuration.storesByListener.sorted(by: { $0.key < $1.key }) {
            let trusts = asking.contains(name) || name == configuration.cluster.tlsListener
            let sources: [(String, StoreSource?, KeyStore.Use)] = [
                ("ssl.cert.file", stores.certificate, .identity),
                ("ssl.key.file", stores.key, .identity),
                ("ssl.ca.file", trusts ? stores.authority : nil, .trust),
            ]
            for case (let key, let source?, let use) in sources {
                guard let reason = error(in: source, KeyStore(for: use, stores), on: machine),
                    seen.insert(reason).inserted
                else { continue }
                let subject = if case .file = source { "\(key) of listener" } else { "listener" }
                errors.append("\(subject) \(name): \(reason)")
            }
        }
        return errors
    }

    private static func error(
        in source: StoreSource,
        _ store: KeyStore,
        on machine: Machine
    ) -> String? {
        do {
            switch source {
            case .file(let path): _ = try store.pem(of: ByteSlice(machine.readBytes(path)))
            case .inline(let value, _):
                if try store.pem(of: ByteSlice(value.text)).isEmpty {
                    throw StoreError("expected PEM")
                }
            }
            return nil
        } catch {
            return error is StoreError ? "\(source.name): \(error)" : "\(error)"
        }
    }

    private mutating func checkFiles(_ options: TLSOptions, of listener: ListenerSettings) {
        guard options.stores.certificate == nil else { return }
        errors.append(
            "listener \(listener.name) uses \(listener.securityProtocol.rawValue); that needs "
                + "ssl.cert.file and ssl.key.file in PEM, or a key store in ssl.keystore.location"
        )
    }

    private mutating func checkNodes(_ configuration: ServerConfiguration) {
        guard let name = configuration.cluster.tlsListener else { return }
        let options = configuration.forListener(name).tls
        if configuration.cluster.tlsCertificateFile != nil {
            errors.append("both raft.tls.listener and raft.tls.cert.file are set; remove one")
        }
        if configuration.listenerOptions.securityProtocol(of: name)?.usesTLS != true
            || options.stores.certificate == nil || options.stores.authority == nil
        {
            errors.append(
                "raft.tls.listener is \(name); expected an SSL or SASL_SSL listener with a key "
                    + "store and a trust store"
            )
        }
        if options.cipherSuites != nil {
            warnings.append("ssl.cipher.suites does not apply between nodes")
        }
    }

    private mutating func checkCipherSuites(_ options: TLSOptions, of listener: ListenerSettings) {
        guard let given = options.cipherSuites else { return }
        let unknown = given.filter { CipherSuite(rawValue: $0.uppercased()) == nil }
        if options.knownCipherSuites.isEmpty {
            errors.append("listener \(listener.name): \(Self.noCipherSuite)")
        } else if !unknown.isEmpty {
            warnings.append(
                "ssl.cipher.suites of listener \(listener.name); not offered: "
                    + unknown.joined(separator: ", ")
            )
        }
    }

    private mutating func checkClientAuthentication(
        _ configuration: ServerConfiguration,
        of listener: ListenerSettings
    ) {
        let options = configuration.tls
        let subject = "ssl.client.auth of listener \(listener.name)"
        switch options.knownClientAuthentication {
        case nil:
            errors.append(
                "\(subject) is '\(options.clientAuthentication ?? "")'; expected one of none, "
                    + "requested, required"
            )
        case .some(.none): break
        case .some where !configuration.takesClientAuthentication(listener):
            warnings.append(
                "ssl.client.auth does not apply to the SASL_SSL listener \(listener.name); set "
                    + "listener.name.\(listener.name.lowercased()).ssl.client.auth"
            )
        case let asked? where options.stores.authority == nil:
            errors.append(
                "\(subject) is \(asked.rawValue); that needs ssl.ca.file, the authorities that sign "
                    + "clients' certificates"
            )
        case .some: break
        }
        do {
            _ = try PrincipalMapper(rules: options.principalMappingRules ?? "")
        } catch {
            errors.append("ssl.principal.mapping.rules of listener \(listener.name), \(error)")
        }
    }

    private mutating func checkVersions(_ options: TLSOptions, of listener: ListenerSettings) {
        guard let given = options.versions else { return }
        let known = options.knownVersions.map(\.rawValue)
        let subject =
            "ssl.enabled.protocols of listener \(listener.name) is '\(given.joined(separator: ","))'"
        if known.isEmpty {
            errors.append("\(subject); expected TLSv1.2, TLSv1.3 or both")
        } else if known.count < Set(given).count {
            warnings.append("\(subject); only \(known.joined(separator: " and ")) can be used")
        }
    }

    /// Warns of unused TLS settings, since they suggest that a listener is protected.
    private mutating func warnOfUnused(_ configuration: ServerConfiguration) {
        let unused = configuration.unusedKeys(of: TLSOptions.settings, uses: \.usesTLS)
        guard !unused.isEmpty else { return }
        warnings.append(
            "only SSL and SASL_SSL listeners use TLS; ignored: \(unused.joined(separator: ", "))"
        )
    }
}

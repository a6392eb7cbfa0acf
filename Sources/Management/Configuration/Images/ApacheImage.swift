import Platform

/// Interprets variables as the start scripts of Apache's and Confluent's images do.
struct ApacheImage {
    private static let secrets = "/etc/kafka/secrets/"
    private static let advertisedVariable = "KAFKA_ADVERTISED_LISTENERS"

    /// Variables that name a file in `secrets`.
    private static let secretFiles: [(variable: String, key: String)] = [
        ("KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location"),
        ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password"),
        ("KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password"),
        ("KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location"),
        ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password"),
    ]

    let machine: Machine

    static func reads(_ variable: String) -> Bool {
        secretFiles.contains { $0.variable == variable }
    }

    /// The stores and their passwords.
    ///
    /// The scripts read these variables only for a listener whose name ends in SSL, and then prefer
    /// them to Kafka's keys. Otherwise the variables only fill in keys that `others` do not have.
    func stores(over others: [SettingSource]) -> SettingSource {
        var source = SettingSource(dialect: .kafka)
        let usesTLS = machine.variable(Self.advertisedVariable)?.contains("SSL://") == true
        let checksClients = machine.variable("KAFKA_SSL_CLIENT_AUTH")?.hasPrefix("requ") == true
        for (variable, key) in Self.secretFiles {
            guard let name = machine.variable(variable) else { continue }
            let isRead = usesTLS && (checksClients || !key.contains("truststore"))
            let ownKey = ServerSettings.named(key)?.key ?? key
            let isSet = others.contains { $0.assignment(for: ownKey) != nil }
            let path = Self.secrets + name
            guard isRead || (!isSet && machine.exists(path)) else { continue }
            if !key.hasSuffix("password") {
                source.add(key, path, variable: variable)
            } else if let password = try? machine.readFile(path) {
                if !password.trimmed.isEmpty { source.add(key, password, variable: variable) }
            } else {
                // The value is not quoted, because giving the password itself is a common mistake
                // here.
                source.errors.append(
                    "\(variable) names no readable file; expected the name of a file in "
                        + "\(Self.secrets) that holds the password"
                )
            }
        }
        return source
    }

    /// The advertised listeners, on all interfaces.
    func listeners(for configuration: ServerConfiguration) -> SettingSource {
        var source = SettingSource(dialect: .kafka)
        guard case .environment(let variable)? = configuration.origins["advertised.addr"],
            variable.hasPrefix("KAFKA_"), let advertised = configuration.listenerOptions.advertised,
            advertised.allSatisfy({ $0.address.port != 0 })
        else { return source }
        // Bitnami's image stays on Kafka's default port, which the host may publish as another.
        let keepsPort =
            advertised.map(\.effectiveName) == ["PLAINTEXT"]
            && BitnamiImage(machine: machine).isRecognized
        let items = advertised.map {
            "\($0.effectiveName)://:\(keepsPort ? 9092 : $0.address.port)"
        }
        source.add("listeners", items.joined(separator: ","), variable: variable)
        return source
    }
}

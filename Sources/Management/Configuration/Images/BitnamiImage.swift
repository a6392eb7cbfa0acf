import Platform
import Security

/// Interprets variables and mounted files as the start scripts of Bitnami's image do.
struct BitnamiImage {
    /// While this file is mounted, the image takes no setting from a variable.
    static let exclusiveFile = "/bitnami/kafka/config/server.properties"

    /// The image's older names of variables, without the prefix.
    static let renamed: [Substring: Substring] = [
        "LOGS_DIRS": "LOG_DIRS", "SEGMENT_BYTES": "LOG_SEGMENT_BYTES",
        "MAX_MESSAGE_BYTES": "MESSAGE_MAX_BYTES",
    ]

    private static let directories = ["/bitnami/kafka/config/", "/opt/bitnami/kafka/config/"]

    private static let variables = [
        "KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS", "KAFKA_BROKER_USER",
        "KAFKA_BROKER_PASSWORD",
        "KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD", "KAFKA_CERTIFICATE_PASSWORD",
        "KAFKA_TLS_TYPE", "KAFKA_TLS_TRUSTSTORE_FILE", "KAFKA_TLS_CLIENT_AUTH",
        "KAFKA_CONTROLLER_USER", "KAFKA_CONTROLLER_PASSWORD",
    ]

    private let machine: Machine
    private var source = SettingSource(dialect: .kafka)

    init(machine: Machine) { self.machine = machine }

    static func reads(_ variable: String) -> Bool {
        variables.contains { variable == $0 || variable == $0 + "_FILE" }
            || listener(ofClientAuth: variable) != nil
    }

    private static func listener(ofClientAuth variable: String) -> Substring? {
        let (prefix, suffix) = ("KAFKA_TLS_", "_CLIENT_AUTH")
        guard variable.hasPrefix(prefix), variable.hasSuffix(suffix) else { return nil }
        let name = variable.dropFirst(prefix.count).dropLast(suffix.count)
        return name.isEmpty ? nil : name
    }

    /// The variables that are set and give clients their passwords.
    var passwordVariables: [String] {
        ["KAFKA_CLIENT_PASSWORDS", "KAFKA_BROKER_PASSWORD"].flatMap { [$0, $0 + "_FILE"] }
            .filter { machine.variable($0) != nil }
    }

    /// Whether some variable is one that only this image has.
    var isRecognized: Bool {
        machine.environment.keys.contains {
            $0.hasPrefix("KAFKA_CFG_") || $0 == "ALLOW_PLAINTEXT_LISTENER" || Self.reads($0)
        }
    }

    /// The image's default mechanisms, which include PLAIN.
    func mechanisms(for configuration: ServerConfiguration) -> SettingSource {
        var source = SettingSource(dialect: .kafka)
        guard isRecognized, configuration.listeners.contains(where: \.securityProtocol.usesSASL),
            let origin = configuration.origins["listen.addr"]
        else { return source }
        let key = "sasl.enabled.mechanisms"
        source.add(key, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512", name: key, origin: origin)
        return source
    }

    /// The certificates and users of the secured listeners.
    func security(for configuration: ServerConfiguration, _ keys: KafkaOnlyKeys) -> SettingSource {
        var image = self
        let listeners = configuration.listeners
        image.addTLS(to: listeners.filter(\.securityProtocol.usesTLS), of: configuration)
        image.addUsers(for: configuration, keys)
        for given in image.source.assignments where given.setting.key.hasSuffix("ssl.client.auth") {
            guard case .environment(let variable) = given.origin,
                let origin = configuration.origins[given.setting.key],
                configuration.isGiven(given.setting.key)
            else { continue }
            image.source.warnings.append(
                "\(variable) is ignored, since \(given.setting.key) is set (\(origin)); remove one"
            )
        }
        return image.source
    }

    /// The login that the image gives a node for the other nodes; never the image's public default.
    func nodeLogin(isController: Bool) -> (user: String, password: String)? {
        var image = self
        let prefix = isController ? "KAFKA_CONTROLLER_" : "KAFKA_INTER_BROKER_"
        guard let password = image.value(of: prefix + "PASSWORD"), !password.isEmpty else {
            return nil
        }
        return (image.value(of: prefix + "USER") ?? "", password)
    }

    /// The JAAS file, which the image gives to the JVM.
    var jaasFile: SettingSource {
        var source = SettingSource(dialect: .kafka)
        if let path = mounted("kafka_jaas.conf") {
            source.add("sasl.jaas.file", path, name: "sasl.jaas.file", origin: .volume)
        }
        return source
    }

    /// Where a file is mounted that the image would have copied to `path`.
    func original(of path: String) -> String? {
        let copies = Self.directories[1]
        return path.hasPrefix(copies) ? mounted(String(path.dropFirst(copies.count))) : nil
    }

    private func mounted(_ name: String) -> String? {
        Self.directories.map { $0 + name }.first(where: machine.exists)
    }

    /// `NAME_FILE` names a file with the value, and wins over `NAME`.
    private mutating func value(of variable: String) -> String? {
        guard let path = machine.variable(variable + "_FILE") else {
            return machine.variable(variable)
        }
        do {
            return try machine.readFile(path).trimmed
        } catch {
            source.errors.append("\(variable)_FILE: \(error.message)")
            return nil
        }
    }

    private mutating func addTLS(
        to listeners: [ListenerSettings],
        of configuration: ServerConfiguration
    ) {
        guard !listeners.isEmpty else { return }
        let isPEM = value(of: "KAFKA_TLS_TYPE")?.uppercased() == "PEM"
        let suffix = isPEM ? "pem" : "jks"
        let keyStore = mounted("certs/kafka.keystore.\(suffix)")
        let trustStore = value(of: "KAFKA_TLS_TRUSTSTORE_FILE")
        let files = [
            ("ssl.keystore.location", keyStore),
            ("ssl.key.file", isPEM ? mounted("certs/kafka.keystore.key") : nil),
            ("ssl.truststore.location", trustStore ?? mounted("certs/kafka.truststore.\(suffix)")),
        ]
        for case (let key, let path?) in files { source.add(key, path, name: key, origin: .volume) }
        if let password = value(of: "KAFKA_CERTIFICATE_PASSWORD"), !password.isEmpty {
            for part in isPEM ? ["key"] : ["key", "keystore", "truststore"] {
                source.add("ssl.\(part).password", password, variable: "KAFKA_CERTIFICATE_PASSWORD")
            }
        }
        // Unlike Kafka, the image requires client certificates by default.
        if let asked = value(of: "KAFKA_TLS_CLIENT_AUTH") {
            source.add("ssl.client.auth", asked, variable: "KAFKA_TLS_CLIENT_AUTH")
        } else if keyStore != nil, listeners.contains(where: { $0.securityProtocol == .ssl }) {
            source.add("ssl.client.auth", "required", name: "ssl.client.auth", origin: .volume)
            // Older images do so only for listeners with certain names, and the image's version is
            // unknown.
            if !configuration.isGiven("ssl.client.auth") {
                source.warnings.append(
                    "with Bitnami's stores, clients of SSL listeners need a certificate by default; "
                        + "set KAFKA_TLS_CLIENT_AUTH to none or required"
                )
            }
        }
        // Includes names that no listener has, which are then refused.
        for variable in machine.environment.keys.sorted() {
            guard let name = Self.listener(ofClientAuth: variable),
                let asked = machine.variable(variable)
            else { continue }
            source.add("listener.name.\(name).ssl.client.auth", asked, variable: variable)
        }
    }

    private mutating func addUsers(for configuration: ServerConfiguration, _ keys: KafkaOnlyKeys) {
        let listeners = configuration.listeners.filter(\.securityProtocol.usesSASL)
        guard !listeners.isEmpty else {
            source.warnings += passwordVariables.map {
                "\($0) has no effect, since no listener uses SASL; clients need no password"
            }
            return
        }
        let clients =
            users("KAFKA_BROKER_USER", "KAFKA_BROKER_PASSWORD")
            ?? users("KAFKA_CLIENT_USERS", "KAFKA_CLIENT_PASSWORDS") ?? []
        let brokers = users("KAFKA_INTER_BROKER_USER", "KAFKA_INTER_BROKER_PASSWORD") ?? []
        if listeners.flatMap(\.sasl.mechanisms).contains(where: { $0.rawValue.hasPrefix("SCRAM") })
        {
            let mechanism = keys.value(of: "sasl.mechanism.inter.broker.protocol") ?? ""
            add(
                clients + (mechanism.hasPrefix("SCRAM") ? brokers : []),
                as: "bootstrap.users.jaas.config"
            )
        }
        guard !configuration.isGiven("sasl.jaas.file"),
            !configuration.isGiven("plain.sasl.jaas.config")
        else { return }
        let interBroker = keys.value(of: "inter.broker.listener.name")?.uppercased() ?? "INTERNAL"
        for listener in listeners where listener.sasl.mechanisms.contains(.plain) {
            add(
                clients + (listener.name == interBroker ? brokers : []),
                as: "listener.name.\(listener.name).plain.sasl.jaas.config"
            )
        }
    }

    private mutating func add(_ users: [(name: String, password: String)], as key: String) {
        guard !users.isEmpty else { return }
        func quoted(_ text: String) -> String {
            let escaped = text.unicodeScalars.map { $0 == "\"" || $0 == "\\" ? "\\\($0)" : "\($0)" }
            return "\"\(escaped.joined())\""
        }
        let options = users.map { " \(quoted("user_" + $0.name))=\(quoted($0.password))" }
        let module = "\(LoginModule.Kind.plain.rawValue) required\(options.joined());"
        source.add(key, module, variable: "KAFKA_CLIENT_USERS")
    }

    /// The image's default password is public, so no user gets it unless a variable says so.
    private mutating func users(
        _ namesVariable: String,
        _ passwordsVariable: String
    ) -> [(name: String, password: String)]? {
        let givenNames = value(of: namesVariable)
        let givenPasswords = value(of: passwordsVariable)
        guard givenNames != nil || givenPasswords != nil else { return nil }
        func items(_ text: String) -> [String] {
            guard namesVariable != "KAFKA_INTER_BROKER_USER" else {
                return text.isEmpty ? [] : [text]
            }
            return text.split { $0 == "," || $0 == ";" || $0.isWhitespace }.map(String.init)
        }
        let (names, passwords) = (items(givenNames ?? "user"), items(givenPasswords ?? ""))
        if names.count != passwords.count {
            source.errors.append(
                "\(passwordsVariable) needs one password for each name of \(namesVariable); "
                    + "there is no default password"
            )
        }
        return zip(names, passwords).map { (name: $0, password: $1) }
    }
}

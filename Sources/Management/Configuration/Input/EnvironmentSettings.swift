import Platform

/// The settings among the environment variables.
///
/// An empty variable counts as unset, because Compose passes unset variables on that way.
struct EnvironmentSettings {
    static let fileVariable = "CHRONIK_CONFIG"
    /// The older name of metadata.acks, which is a flag.
    private static let metadataVariable = "CHRONIK_USE_METADATA_WAL"

    /// The variables of the `chronik` command, which a shell may export for both programs.
    private static let commandVariables =
        ConnectionKey.allCases.map(\.variable) + [ConnectionKey.profileVariable]

    /// The variables of Kafka's start scripts and of the JVM, which match no key of
    /// `server.properties`.
    private static let launcherVariables = [
        "HOME", "DIR", "VERSION", "DEBUG", "OPTS", "HEAP_", "JVM_", "JMX_", "GC_", "LOG4J_",
        "TOOLS_",
    ]

    private static let byName = Dictionary(
        ServerSettings.all.flatMap { setting in
            ([setting.key] + setting.aliases).map { (Setting.environmentName(of: $0), setting) }
        },
        uniquingKeysWith: { first, _ in first }
    )

    /// The `CHRONIK_*` variables.
    private(set) var chronik = SettingSource(dialect: .chronik)
    /// The `KAFKA_*` variables, which apply only with `kafka.env.enable`.
    private(set) var kafka = SettingSource(dialect: .kafka)
    /// The variables that only an image's start script understands.
    private var imageVariables: [String] = []
    private var renames: [String] = []

    init(_ environment: [String: String]) {
        for (name, value) in environment.sorted(by: { $0.key < $1.key })
        where !value.unquoted.isEmpty && !Self.isOfService(name, value) {
            if name.hasPrefix("CHRONIK_") { readChronik(name, value) }
            if name.hasPrefix("KAFKA_") { readKafka(name, value) }
        }
    }

    /// The warnings for when the `KAFKA_*` variables are ignored.
    var ignoredKafkaWarnings: [String] {
        var found: [String] = []
        if !renames.isEmpty {
            found.append(
                "KAFKA_* variables are ignored unless CHRONIK_KAFKA_ENV_ENABLE=true; set that, or "
                    + "rename \(renames.joined(separator: ", "))"
            )
        }
        if !imageVariables.isEmpty {
            found.append(
                "these security variables are ignored unless CHRONIK_KAFKA_ENV_ENABLE=true: "
                    + imageVariables.joined(separator: ", ")
            )
        }
        return found + KafkaOnlyKeys(kafka.kafkaOnlyKeys).ignoredWarnings
    }

    /// Whether Kubernetes set the variable, as it does in every pod beside a Service of that name.
    private static func isOfService(_ name: String, _ value: String) -> Bool {
        name.hasSuffix("_SERVICE_HOST") || name.contains("_SERVICE_PORT")
            || (name.contains("_PORT") && (value.hasPrefix("tcp://") || value.hasPrefix("udp://")))
            || ["_TCP_", "_UDP_"].contains { name.contains("_PORT_") && name.contains($0) }
    }

    /// Looks up a setting by the name of its variable without the prefix.
    private static func setting(of name: Substring) -> Setting? {
        byName["CHRONIK_" + name] ?? ListenerOverride.setting(ofVariable: name)
    }

    private mutating func readChronik(_ name: String, _ value: String) {
        if let setting = Self.setting(of: name.dropFirst("CHRONIK_".count)) {
            chronik.add(
                Assignment(setting: setting, name: name, value: value, origin: .environment(name))
            )
        } else if name == Self.metadataVariable {
            readMetadataVariable(value)
        } else if Self.commandVariables.contains(name) {
            // Warns, because CHRONIK_TLS or CHRONIK_ADMIN_TOKEN may be meant to secure the server.
            chronik.warnings.append("\(name) is for the chronik command; the server ignores it")
        } else if name != Self.fileVariable, name != ImageLayout.defaultsVariable {
            let known = Self.byName.keys.sorted() + [Self.fileVariable, Self.metadataVariable]
            let near = Spelling.suggestion(for: name, among: known)
            chronik.errors.append("unknown environment variable \(name)\(near)")
        }
    }

    private mutating func readMetadataVariable(_ value: String) {
        let name = Self.metadataVariable
        guard let isLeader = ValueType.flag.parse(value.unquoted),
            let setting = ServerSettings.named("metadata.acks")
        else {
            chronik.errors.append("\(name) is '\(value)'; expected true or false")
            return
        }
        let wanted = (isLeader ? MetadataAcks.leader : .quorum).rawValue
        guard let acks = chronik.assignment(for: setting.key) else {
            chronik.add(
                Assignment(setting: setting, name: name, value: wanted, origin: .environment(name))
            )
            return
        }
        if acks.value.unquoted.lowercased() != wanted {
            chronik.errors.append(
                "\(name) is '\(value)' and \(acks.name) is '\(acks.value)'; they contradict each other"
            )
        }
    }

    private mutating func readKafka(_ name: String, _ value: String) {
        guard !ApacheImage.reads(name), !BitnamiImage.reads(name) else {
            imageVariables.append(name)
            return
        }
        // Bitnami's images put CFG_ before the key.
        let rest = name.dropFirst((name.hasPrefix("KAFKA_CFG_") ? "KAFKA_CFG_" : "KAFKA_").count)
        guard !Self.launcherVariables.contains(where: { rest.hasPrefix($0) }) else { return }
        let origin = ValueOrigin.environment(name)
        // The images write their variables into a properties file, so its escapes apply.
        let lines = (try? PropertiesFile.entries(of: "_=" + value, path: name)) ?? []
        let value = lines.count == 1 ? lines[0].value : value
        if let setting = Self.setting(of: BitnamiImage.renamed[rest] ?? rest) {
            kafka.add(Assignment(setting: setting, name: name, value: value, origin: origin))
            renames.append("\(name) to CHRONIK_\(BitnamiImage.renamed[rest] ?? rest)")
        } else {
            // In that file, the further lines of a value are keys of their own.
            for line in lines.dropFirst() {
                if ServerSettings.named(line.key) != nil {
                    kafka.add(line.key, line.value, variable: name)
                } else if line.key.contains(".") {
                    // Only dotted keys: names are printed, and other lines may be part of a private
                    // key.
                    kafka.kafkaOnlyKeys.append(
                        KafkaOnlyKey(
                            key: line.key,
                            name: line.key,
                            value: line.value,
                            origin: origin
                        )
                    )
                }
            }
            let key = rest.lowercased().split(separator: "_").joined(separator: ".")
            kafka.kafkaOnlyKeys.append(
                KafkaOnlyKey(key: key, name: name, value: value, origin: origin)
            )
        }
    }
}

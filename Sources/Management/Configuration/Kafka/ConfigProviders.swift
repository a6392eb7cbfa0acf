import Platform

/// Replaces `${provider:path:key}` in values, for the three `config.providers` that Kafka ships.
///
/// A reference that cannot be resolved is an error, since its text would become a password.
struct ConfigProviders {
    private enum Provider: String {
        case file = "org.apache.kafka.common.config.provider.FileConfigProvider"
        case directory = "org.apache.kafka.common.config.provider.DirectoryConfigProvider"
        case environment = "org.apache.kafka.common.config.provider.EnvVarConfigProvider"
    }

    private static let maxReferences = 256

    private let machine: Machine
    /// The providers' classes, keyed by the name that references use.
    private var classes: [String: String] = [:]

    init(_ keys: KafkaOnlyKeys, on machine: Machine) {
        self.machine = machine
        for name in keys.value(of: "config.providers")?.listItems ?? [] {
            classes[name] = keys.value(of: "config.providers.\(name).class") ?? ""
        }
    }

    var usedKeys: [String] {
        ["config.providers"] + classes.keys.map { "config.providers.\($0).class" }
    }

    func resolving(_ value: String) throws(ConfigurationError) -> String {
        guard !classes.isEmpty else { return value }
        let pieces = value.split(separator: "${", omittingEmptySubsequences: false)
        guard pieces.count <= Self.maxReferences + 1 else {
            throw ConfigurationError("expected at most \(Self.maxReferences) references")
        }
        var resolved = String(pieces.first ?? "")
        for piece in pieces.dropFirst() {
            let reference = piece.prefix { $0 != "}" }
            let parts = reference.split(separator: ":", maxSplits: 2).map(String.init)
            guard reference != piece, parts.count > 1, let name = classes[parts[0]] else {
                resolved += "${\(piece)"
                continue
            }
            guard let provider = Provider(rawValue: name) else {
                throw ConfigurationError(
                    "config.providers.\(parts[0]).class must be Kafka's FileConfigProvider, "
                        + "DirectoryConfigProvider or EnvVarConfigProvider; Java classes cannot be loaded"
                )
            }
            guard let found = try lookUp(parts[parts.count - 1], at: parts[1], in: provider) else {
                throw ConfigurationError("the provider has no value for ${\(reference)}")
            }
            resolved += "\(found)\(piece.dropFirst(reference.count + 1))"
            guard resolved.utf8.count <= TextFile.maxBytes else {
                throw ConfigurationError("expected at most \(ByteSize.text(TextFile.maxBytes))")
            }
        }
        return resolved
    }

    private func lookUp(
        _ key: String,
        at path: String,
        in provider: Provider
    ) throws(ConfigurationError) -> String? {
        switch provider {
        case .environment: return machine.environment[key]
        case .directory: return try machine.readFile("\(path)/\(key)")
        case .file:
            let entries = try PropertiesFile.entries(of: machine.readFile(path), path: path)
            return entries.last { $0.key == key }?.value
        }
    }
}

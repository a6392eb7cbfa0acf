import Platform
import Security
import ServerDefaults

/// A key of a properties file, or a `KAFKA_*` variable, that is not a setting here.
struct KafkaOnlyKey {
    /// The key as `server.properties` spells it.
    let key: String
    /// The name as it was written.
    let name: String
    /// May be a password, and is never printed.
    let value: String
    let origin: ValueOrigin

    /// The name with its origin, for the start of a message.
    var subject: String { if case .file = origin { "\(origin): \(name)" } else { name } }
}

/// Classifies Kafka's keys that are not settings here, and reports each once.
///
/// A key that would protect the broker in Kafka is an error, since starting without it would
/// leave the broker open. Other security keys are errors on a node with a secured listener, and
/// otherwise get a warning each. A key that ``KafkaSecurityKeys`` finds harmless is never an error.
/// All remaining keys share one warning.
struct KafkaOnlyKeys {
    private enum Kind { case protection, security, harmless, decided, voters, other }

    private static let securityParts: Set<Substring> = [
        "ssl", "sasl", "acl", "authorizer", "principal", "delegation", "super", "authorization",
        "security",
    ]

    /// The last value of each key, in the order of first mention.
    private(set) var keys: [KafkaOnlyKey] = []

    /// The keys that other settings were derived from.
    var used: Set<String> = []

    init(_ given: [KafkaOnlyKey]) {
        var positions: [String: Int] = [:]
        for key in given {
            if let position = positions[key.key] {
                keys[position] = key
            } else {
                positions[key.key] = keys.count
                keys.append(key)
            }
        }
    }

    /// `nil` for an empty value too.
    func entry(_ key: String) -> KafkaOnlyKey? {
        keys.first { $0.key == key && !$0.value.unquoted.isEmpty }
    }

    func value(of key: String) -> String? { entry(key)?.value.unquoted }

    var errors: [String] { of(.protection).map(Self.refusal) }

    var hasSecurityKeys: Bool { !(of(.security) + of(.harmless)).isEmpty }

    /// Where a listener is secured, an ignored key could leave it weaker than its operator thinks.
    func securityErrors(with listeners: [ListenerSettings]) -> [String] {
        listeners.contains { $0.securityProtocol != .plaintext }
            ? of(.security).map(Self.refusal) : []
    }

    private static func refusal(of key: KafkaOnlyKey) -> String {
        "\(key.subject) is not supported; \(remedy(for: key.key.lowercased()))"
    }

    private static func remedy(for key: String) -> String {
        if key == "authorizer.class.name" {
            return "name Kafka's StandardAuthorizer, or set authorization.enable=true"
        }
        if let near = nearestSetting(to: key) { return "did you mean \(near)?" }
        if key.hasSuffix("sasl.jaas.config") {
            return "expected one of Kafka's own login modules, its options, and a semicolon"
        }
        if let known = TLSChecks.remedies.first(where: { key.hasSuffix($0.key) }) {
            return known.remedy
        }
        if let setting = ServerSettings.all.first(where: { key.hasSuffix("." + $0.key) }) {
            return
                "set \(setting.isPerListener ? "[listener.name.NAME.]" : "")\(setting.key) instead"
        }
        return "remove it to run without"
    }

    var ignoredVoters: [String] {
        of(.voters).map {
            "\($0.name) is ignored; nodes form a cluster only through peers and raft.addr, or as new voters "
                + "with process.roles=broker,controller"
        }
    }

    /// The warnings when the keys' source is read.
    var warnings: [String] { warnings(security: of(.security) + of(.harmless)) }

    /// The warnings when the keys' source is ignored as a whole; no key is an error then.
    var ignoredWarnings: [String] {
        warnings(security: [.protection, .decided, .security, .harmless].flatMap(of))
    }

    private func warnings(security: [KafkaOnlyKey]) -> [String] {
        var found: [String] = []
        if !security.isEmpty {
            found.append(
                "these security settings of Kafka have no effect, and are ignored: "
                    + security.map(\.name).joined(separator: ", ")
            )
        }
        found += ignoredVoters
        let other = of(.other).map { key in
            key.name + (Self.nearestSetting(to: key.key).map { " (did you mean \($0)?)" } ?? "")
        }
        if !other.isEmpty {
            found.append(
                "not settings of this server, and ignored: \(other.joined(separator: ", "))"
            )
        }
        return found
    }

    static func nearestSetting(to key: String) -> String? {
        let typed = key.lowercased()
        return ServerSettings.names.first {
            abs($0.utf8.count - typed.utf8.count) <= 2 && Spelling.distance(typed, $0) <= 2
        }
    }

    private func of(_ kind: Kind) -> [KafkaOnlyKey] {
        keys.filter { Self.kind(of: $0) == kind && !used.contains($0.key) }
    }

    private static func kind(of key: KafkaOnlyKey) -> Kind {
        let value = key.value.unquoted
        guard !value.isEmpty else { return .other }
        if KafkaSecurityKeys.decides(key.key.lowercased(), value) {
            return value.uppercased() == "PLAINTEXT" ? .other : .decided
        }
        switch key.key.lowercased() {
        case "authorizer.class.name", "create.topic.policy.class.name",
            "alter.config.policy.class.name":
            return .protection
        case "controller.quorum.voters", "controller.quorum.bootstrap.servers":
            return value.listItems.count > 1 ? .voters : .other
        case let name:
            let parts = name.split(separator: ".")
            let isSecurity =
                parts.contains(where: securityParts.contains) || parts.contains("reauth")
            guard isSecurity else { return .other }
            return KafkaSecurityKeys.isHarmless(name, value) ? .harmless : .security
        }
    }
}

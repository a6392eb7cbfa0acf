import Platform

/// The output of `--config-check`.
enum CheckedConfiguration {
    /// A file that would give this configuration, each line with its origin.
    static func effective(
        _ configuration: ServerConfiguration,
        _ warnings: [String],
        scopes: [SettingGroup.Scope]
    ) -> String {
        var text = ""
        for warning in warnings { text += "# warning: \(Logger.escapingControls(warning))\n" }
        let overrides = SettingGroup(
            heading: "Single listeners",
            settings: configuration.overridingSettings
        )
        for group in ServerSettings.groups + [overrides]
        where scopes.contains(group.scope) && !group.settings.isEmpty {
            text += "\(text.isEmpty ? "" : "\n")# \(group.heading)\n"
            for setting in group.settings {
                let origin = configuration.origins[setting.key].map { "\($0)" } ?? "default"
                guard let value = setting.text(configuration),
                    !differsIfGiven(setting.key, in: configuration)
                else {
                    text += "# \(setting.key) is not set\n"
                    continue
                }
                text +=
                    setting.isSecret
                    ? "# \(setting.key) is set, and not shown  # \(origin)\n"
                    : "\(tomlKey(setting.key)) = \(literal(value))  # \(origin)\n"
            }
        }
        return text
    }

    /// The nodes of a cluster: as TOML tables if the file gave them so, and otherwise as a comment.
    static func nodes(_ cluster: ClusterConfiguration, _ given: NodeEntries) -> String {
        if given.entries.isEmpty {
            let nodes = cluster.nodes.map { node in
                "\(node.id)@\(node.raftAddress)" + (node.id == cluster.nodeID ? " (this one)" : "")
            }
            return "\n# \(nodes.count) nodes: \(nodes.joined(separator: ", "))\n"
        }
        var text = ""
        for entry in given.entries {
            text += "\n[[nodes]]  # \(entry.origin)\n"
            let lines: [(key: String, value: String?)] = [
                ("id", entry.id.map { "\($0.value)" }),
                ("kafka_addr", entry.kafkaAddress.map { "\($0.value)" }),
                ("raft_addr", entry.raftAddress.map { "\($0.value)" }),
                ("advertised_kafka_addr", entry.advertisedKafkaAddress.map { "\($0.value)" }),
                ("advertised_raft_addr", entry.advertisedRaftAddress.map { "\($0.value)" }),
                ("rack", entry.rack?.value),
            ]
            for case (let key, let value?) in lines { text += "\(key) = \(literal(value))\n" }
        }
        return text
    }

    /// Whether the key is unset, and giving its default would change what Kerberos clients get.
    private static func differsIfGiven(_ key: String, in configuration: ServerConfiguration) -> Bool
    {
        ["sasl.enabled.mechanisms", "sasl.server.max.receive.size"].contains(key)
            && !configuration.isGiven(key)
            && configuration.listeners.contains(where: configuration.mayTakeTickets)
    }

    private static let names = Set(ServerSettings.names)

    /// Quotes a key that extends another key: a TOML key cannot be both a value and a table.
    private static func tomlKey(_ key: String) -> String {
        let parts = key.split(separator: ".")
        let tables = parts.indices.dropFirst().map { parts[..<$0].joined(separator: ".") }
        return tables.contains(where: names.contains) ? literal(key) : key
    }

    private static func literal(_ value: String) -> String {
        if Int(value) != nil || Bool(value) != nil { return value }
        var quoted = "\""
        for scalar in value.unicodeScalars {
            switch scalar {
            case "\"", "\\": quoted += "\\\(scalar)"
            case _ where scalar.value < 0x20 || scalar.value == 0x7f:
                let hex = String(scalar.value, radix: 16)
                quoted += "\\u" + String(repeating: "0", count: 4 - hex.count) + hex
            default: quoted.unicodeScalars.append(scalar)
            }
        }
        return quoted + "\""
    }
}

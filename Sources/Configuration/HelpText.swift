import Platform

/// What the settings' declarations say, as help and as a checked configuration.
enum HelpText {
    private static let width = 96

    static func help(command: String?) -> String {
        let program = CommandLineParser.program
        guard let command, CommandLineParser.commands.contains(command) else {
            return """
                Usage: \(program) COMMAND [options]

                A Kafka-compatible broker that syncs before it acknowledges.

                Commands:
                  standalone    run a standalone node
                  cluster       run a node of a cluster
                  start         run a node of a cluster if the configuration names nodes or peers,
                                else a standalone node
                  inspect       verify the data directory of a stopped node
                  repair        salvage the data directory of a stopped standalone node
                  restore       prepare an empty data directory from a recovery point

                \(program) COMMAND --help lists all options.

                """
        }
        if DirectoryCommand.names.contains(command) { return DirectoryCommand.help(command) }
        if command == RestoreCommand.name { return RestoreCommand.help }
        let purpose =
            switch command {
            case "standalone": "Runs a standalone node."
            case "cluster": "Runs a node of a cluster."
            default: "Runs a node of a cluster if nodes or peers are named, else a standalone node."
            }
        var text = """
            Usage: \(program) \(command) [options]

            \(purpose)
            Options win over the environment, the environment over the file, the file over the
            defaults.

            Options:
              --config FILE         read settings from a TOML or .properties file (CHRONIK_CONFIG)
              --set KEY=VALUE       set any setting by its key
              --config-check        print the resulting settings, and where each comes from
              --config-reference    print the reference of all settings, in Markdown
              --version             print the version
              --help                print this

            Each setting below is a key of the file, an option, and an environment variable:
            listen.addr, --listen-addr and CHRONIK_LISTEN_ADDR are one.

            """
        for group in ServerSettings.groups where command != "standalone" || group.scope == .server {
            text += "\n\(group.heading):\n"
            for setting in group.settings {
                let options = ([setting.option] + setting.otherOptions).joined(separator: ", ")
                text += "  \(options) \(setting.placeholder)\n"
                let fallback = setting.defaultText.map { " [\($0)]" } ?? ""
                text += wrapped(setting.help + fallback, indent: 6)
            }
        }
        return text
    }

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
                guard let value = setting.text(configuration) else {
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

    /// The nodes of a cluster; as a table of the file when they were one, else as a remark.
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

    /// In quotes where it continues another key: a TOML key cannot be both a value and a table.
    private static func tomlKey(_ key: String) -> String {
        ServerSettings.names.contains { key.hasPrefix($0 + ".") } ? literal(key) : key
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

    private static func wrapped(_ text: String, indent: Int) -> String {
        let margin = String(repeating: " ", count: indent)
        var lines: [String] = []
        var line = margin
        for word in text.split(separator: " ") {
            if line.count + word.count + 1 > width && line.count > indent {
                lines.append(line)
                line = margin
            }
            line += (line.count > indent ? " " : "") + word
        }
        lines.append(line)
        return lines.joined(separator: "\n") + "\n"
    }
}

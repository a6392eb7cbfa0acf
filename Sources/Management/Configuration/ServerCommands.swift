import Arguments

/// The commands and options of `chronik-server`; every command accepts every setting.
enum ServerCommands {
    static let config = Option(
        "--config",
        .text("FILE").completing(.path),
        "Read settings from a TOML or .properties file (CHRONIK_CONFIG)."
    )
    static let set = Option("--set", .text("KEY=VALUE"), "Set any setting by its key.")
    static let check = Flag(
        "--config-check",
        "Print the resulting settings, and where each comes from."
    )
    static let reference = Flag(
        "--config-reference",
        "Print the reference of all settings, in Markdown."
    )
    /// The one setting that the commands for a stopped node list.
    static let dataDirectory = Option(
        "--data-dir",
        .text("DIR").completing(.path),
        "The directory; every other setting of a start is accepted too."
    )

    static let program = CommandSpec(
        "chronik-server",
        "A Kafka-compatible broker that syncs before it acknowledges.",
        parameters: [config, set, check, reference],
        sections: [.init("Settings", sections.flatMap(\.section.parameters), isHidden: true)],
        subcommands: [
            node("standalone", "Run a standalone node.", scopes: [.server]),
            node("cluster", "Run a node of a cluster."),
            node(
                "start",
                "Run a node of a cluster if the configuration names nodes or peers, else a "
                    + "standalone node."
            ),
            node(
                "try",
                "Run a standalone node with console and schema registry, and no login, for trying.",
                scopes: [.server]
            ),
            DirectoryCommand.inspect, DirectoryCommand.repair, RestoreCommand.spec,
            RecoverCommand.spec,
        ]
    )

    /// The settings by the names of their options.
    static let settings = Dictionary(
        ServerSettings.all.map { ($0.option, $0) },
        uniquingKeysWith: { first, _ in first }
    )

    private static func node(
        _ name: String,
        _ summary: String,
        scopes: [SettingGroup.Scope] = [.server, .cluster]
    ) -> CommandSpec {
        CommandSpec(
            name,
            summary,
            details: """
                Options win over the environment, the environment over the file, the file over the
                defaults.

                Each setting below is a key of the file, an option, and an environment variable:
                listen.addr, --listen-addr and CHRONIK_LISTEN_ADDR are one.
                """,
            sections: sections.filter { scopes.contains($0.scope) }.map(\.section)
        )
    }

    private static let sections = ServerSettings.groups.map {
        (scope: $0.scope, section: CommandSpec.Section($0.heading, $0.settings.map(option)))
    }

    /// The option of a setting; its value is checked later, like those of the file and the
    /// environment.
    private static func option(_ setting: Setting) -> ParameterSpec {
        let help = setting.help + (setting.defaultText.map { " [\($0)]" } ?? "")
        var spec = ParameterSpec(setting.option, setting.isFlag ? .optionalValue : .option, help)
        spec.placeholder = setting.placeholder
        spec.aliases = setting.otherOptions
        spec.hiddenAliases = setting.aliases.map(Setting.option(of:))
        if setting.isFlag { spec.accepts = { ValueType.flag.parse($0) != nil } }
        if ["FILE", "DIR"].contains(setting.placeholder) { spec.completion = .path }
        return spec
    }
}

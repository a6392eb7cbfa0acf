import Platform
import ServerDefaults

extension LinkOptions {
    static let settings = SettingGroup(
        heading: "Links",
        settings: [
            Setting(
                "link.credentials.dir",
                optional: \.links.credentialsDirectory,
                .path("DIR", "a directory"),
                "Directory of the client properties files that links may log in with; each lists the addresses it is for in bootstrap.servers. Without it links use neither TLS nor SASL."
            ),
            Setting(
                "link.sync.interval.ms",
                \.links.syncIntervalMilliseconds,
                .duration(.milliseconds, 50...3_600_000),
                "Time between two rounds in which a link follows its source's topics, configurations, ACLs, quotas and positions."
            ),
        ]
    )
}

import Platform

/// Finds the image's defaults in a container, and the files and volumes mounted for one of Kafka's
/// images.
struct ImageLayout {
    static let defaultsVariable = "CHRONIK_DEFAULTS_FILE"

    private static let configurationFiles = [
        "/mnt/shared/config/server.properties", BitnamiImage.exclusiveFile,
        "/opt/bitnami/kafka/config/server.properties", "/opt/kafka/config/server.properties",
        "/opt/kafka/config/kraft/server.properties", "/etc/kafka/server.properties",
        "/etc/kafka/docker/server.properties",
    ]

    /// Each data directory with the mount points that make it outlive the container.
    private static let dataDirectories: [(path: String, mounts: [Substring])] = [
        ("/var/lib/kafka/data", ["/var/lib/kafka/data", "/var/lib/kafka"]),
        ("/bitnami/kafka/data", ["/bitnami/kafka/data", "/bitnami/kafka", "/bitnami"]),
        ("/tmp/kraft-combined-logs", ["/tmp/kraft-combined-logs"]),
        ("/tmp/kafka-logs", ["/tmp/kafka-logs"]),
    ]

    private static let mountTable = "/proc/self/mounts"

    /// Keys that set one value; a default for one of them must not win over another that was given.
    private static let synonyms = [
        ["log.retention.ms", "log.retention.minutes", "log.retention.hours"],
        ["log.roll.ms", "log.roll.hours"],
    ]

    private let defaultsFile: String
    private let machine: Machine

    /// `nil` outside the image.
    init?(on machine: Machine) {
        guard let path = machine.variable(Self.defaultsVariable) else { return nil }
        defaultsFile = path
        self.machine = machine
    }

    var mountedConfiguration: String? { Self.configurationFiles.first(where: machine.exists) }

    var defaults: SettingSource {
        var source = SettingSource(dialect: .chronik)
        do {
            let text = try machine.readFile(defaultsFile)
            for entry in try PropertiesFile.entries(of: text, path: defaultsFile) {
                let origin = ValueOrigin.defaults(defaultsFile, line: entry.line)
                source.add(entry.key, entry.value, name: "\(origin): \(entry.key)", origin: origin)
            }
        } catch {
            source.errors.append("\(Self.defaultsVariable): \(error.message)")
        }
        return source
    }

    /// Whether one of the sources replaces the default of `key`.
    static func isReplaced(_ key: String, by sources: [SettingSource]) -> Bool {
        let keys = synonyms.first { $0.contains(key) } ?? [key]
        return sources.contains { $0.assignments.contains { keys.contains($0.setting.key) } }
    }

    /// An error if `data.dir` points away from existing data.
    ///
    /// The image of 0.2.0 overrode files and Kafka's variables, so a leftover setting may point
    /// elsewhere.
    func abandonedDataError(for configuration: ServerConfiguration) -> String? {
        guard let origin = configuration.origins["data.dir"],
            let own = defaults.assignment(for: "data.dir")?.value.unquoted,
            machine.hasData(in: own), !machine.hasData(in: configuration.dataDirectory)
        else { return nil }
        if case .option = origin { return nil }
        if case .environment(let name) = origin, name.hasPrefix("CHRONIK_") { return nil }
        return "the data directory \(configuration.dataDirectory) (\(origin)) has no data, but "
            + "\(own) has; remove that setting, or choose one with CHRONIK_DATA_DIR"
    }

    /// An error if it is undecided whether Kafka's variables apply.
    ///
    /// The image of 0.2.0 ignored them, and a leftover retention would delete records.
    func undecidedVariablesError(for configuration: ServerConfiguration) -> String? {
        let directory = configuration.dataDirectory
        let lines = ((try? machine.readFile(directory + "/meta.properties")) ?? "")
            .split(separator: "\n")
        let level = lines.first { $0.hasPrefix("feature.level=") }
        guard !configuration.isGiven("kafka.env.enable"), lines.contains("registered=true"),
            level == nil || level == "feature.level=2"
        else { return nil }
        return "\(directory) is at the feature level of a release whose image ignored KAFKA_* "
            + "variables; set CHRONIK_KAFKA_ENV_ENABLE to true to apply them, or to false"
    }

    /// The data directory on a volume that was mounted for Kafka; a directory with data is
    /// preferred.
    func volume(for configuration: ServerConfiguration) -> SettingSource {
        var source = SettingSource(dialect: .chronik)
        guard !configuration.isGiven("data.dir") else { return source }
        let lines = ((try? machine.readFile(Self.mountTable)) ?? "").split(separator: "\n")
        let points = lines.compactMap { $0.split(separator: " ").dropFirst().first }
        let mounted = Self.dataDirectories.filter { $0.mounts.contains(where: points.contains) }
            .map(\.path)
        guard let first = mounted.first else { return source }
        guard !machine.hasData(in: configuration.dataDirectory) else {
            source.warnings.append(
                "the volume at \(first) is not used, because \(configuration.dataDirectory) has "
                    + "data; set data.dir to choose"
            )
            return source
        }
        let path = mounted.first(where: machine.hasData) ?? first
        source.add("data.dir", path, name: "data.dir", origin: .volume)
        return source
    }
}

import Platform
import S3

/// Turns arguments and environment into what the server is to do.
package struct CommandLineParser {
    /// What the program was asked for.
    package enum Invocation: Sendable {
        /// Run a node of its own; the warnings are to be logged once logging is set up.
        case standalone(ServerConfiguration, warnings: [String])
        /// Run a node of a cluster.
        case cluster(ClusterConfiguration, warnings: [String])
        /// Inspect or repair the data directory of a stopped node.
        case directory(DirectoryCommand)
        /// List recovery points, or prepare a data directory from one.
        case restore(RestoreCommand)
        /// Print this to standard output and exit with 0.
        case print(String)
    }

    static let program = "chronik-server"
    static let commands =
        ["standalone", "cluster", "start"] + DirectoryCommand.names + [RestoreCommand.name]
    /// Options that are not settings.
    static let ownOptions = [
        "--config", "--set", "--help", "--version", "--config-check", "--config-reference",
    ]

    private let version: String
    private let machine: Machine
    private var options: [Assignment] = []
    private var file: String?
    private var problems: [String] = []
    private var command: String?
    private var isCheck = false
    /// Options that only some commands take; the command may follow them.
    private var commandOptions: [String] = []
    private var point: String?
    private var answer: String?

    private init(version: String, machine: Machine) {
        self.version = version
        self.machine = machine
        file = machine.environment[EnvironmentSettings.fileVariable].map(\.unquoted)
            .flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Reads `arguments`, which do not include the program's name.
    package static func parse(
        arguments: [String],
        environment: [String: String],
        version: String
    ) throws(ConfigurationError) -> Invocation {
        try parse(
            arguments: arguments,
            environment: environment,
            version: version,
            memoryLimit: ControlGroupLimits.current.memoryBytes,
            readFile: { (path) throws(ConfigurationError) in try TextFile.read(path) }
        )
    }

    static func parse(
        arguments: [String],
        environment: [String: String],
        version: String,
        memoryLimit: Int? = nil,
        readFile: @escaping (String) throws(ConfigurationError) -> String
    ) throws(ConfigurationError) -> Invocation {
        let machine = Machine(
            environment: environment,
            memoryLimit: memoryLimit,
            readFile: readFile
        )
        var parser = CommandLineParser(version: version, machine: machine)
        parser.read(arguments)
        return try parser.result()
    }

    // MARK: Arguments

    private mutating func read(_ arguments: [String]) {
        var rest = arguments[...]
        while let argument = rest.popFirst() {
            if !argument.hasPrefix("-") {
                // It may be the value of a misspelled option.
                let previous = arguments[..<(rest.startIndex - 1)].last ?? ""
                let isCommand = command == nil && Self.commands.contains(argument)
                readCommand(isCommand ? argument : Self.shown(argument, after: previous))
                continue
            }
            let parts = argument.split(
                separator: "=",
                maxSplits: 1,
                omittingEmptySubsequences: false
            )
            let value = parts.count == 2 ? String(parts[1]) : nil
            readOption(String(parts[0]), value, &rest)
        }
    }

    /// A stray word or `KEY=VALUE`, without what may be a secret.
    private static func shown(_ word: String, after previous: String = "") -> String {
        let name = word.prefix { $0 != "=" && $0 != " " && $0 != ":" }
        guard name != word, Redaction.suggestsSecret(name), !Redaction.suggestsSecret(previous)
        else { return Redaction.shown(word, after: previous) }
        return "\(name)=\(Secret.placeholder)"
    }

    private mutating func readCommand(_ name: String) {
        if command != nil {
            problems.append("unexpected argument \(name)")
        } else if Self.commands.contains(name) {
            command = name
        } else {
            command = name
            let near = Spelling.suggestion(for: name, among: Self.commands)
            problems.append("unknown command \(name)\(near)")
        }
    }

    private mutating func readOption(
        _ name: String,
        _ value: String?,
        _ rest: inout ArraySlice<String>
    ) {
        switch name {
        case "--help", "-h": answer = HelpText.help(command: command)
        case "--version", "-V": answer = "\(Self.program) \(version)\n"
        case "--config-reference": answer = ReferencePage.text()
        case "--config-check": isCheck = true
        case RestoreCommand.pointOption:
            commandOptions.append(name)
            point = value ?? takeValue(of: name, "ID", &rest)
        case RestoreCommand.fromOption:
            commandOptions.append(name)
            if let url = ServerSettings.named("object.store.url") {
                readSetting(url, name, value, &rest)
            }
        case DirectoryCommand.jsonOption, DirectoryCommand.applyOption, RestoreCommand.listOption,
            RestoreCommand.dryRunOption:
            commandOptions.append(name)
            if value != nil { problems.append("\(name) takes no value") }
        case "--config":
            if let path = value ?? takeValue(of: name, "FILE", &rest) { file = path }
        case "--set":
            if let pair = value ?? takeValue(of: name, "KEY=VALUE", &rest) { readPair(pair) }
        default:
            guard let setting = Self.settings[name] else {
                let known =
                    Self.ownOptions + optionsOfCommand
                    + Self.settings.keys.sorted()
                problems.append(
                    "unknown flag \(name)\(Spelling.suggestion(for: name, among: known))"
                )
                return
            }
            readSetting(setting, name, value, &rest)
        }
    }

    private var optionsOfCommand: [String] {
        command == RestoreCommand.name
            ? RestoreCommand.options : DirectoryCommand.options(of: command)
    }

    private static let settings = Dictionary(
        ServerSettings.all.flatMap { setting in
            let options = ([setting.key] + setting.aliases).map(Setting.option(of:))
            return (options + setting.otherOptions).map { ($0, setting) }
        },
        uniquingKeysWith: { first, _ in first }
    )

    private mutating func readSetting(
        _ setting: Setting,
        _ name: String,
        _ value: String?,
        _ rest: inout ArraySlice<String>
    ) {
        var value = value
        if value == nil && setting.isFlag {
            // The option alone says true; a word that is no boolean is not its value.
            let follows = rest.first.flatMap(ValueType.flag.parse) != nil
            value = follows ? rest.popFirst() : "true"
        }
        guard let value = value ?? takeValue(of: name, setting.placeholder, &rest) else { return }
        options.append(
            Assignment(setting: setting, name: name, value: value, origin: .option(name))
        )
    }

    private mutating func readPair(_ pair: String) {
        let parts = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2 else {
            problems.append("--set \(Self.shown(pair)): expected KEY=VALUE")
            return
        }
        let key = String(parts[0])
        guard let setting = ServerSettings.named(key) else {
            let near = Spelling.suggestion(for: key, among: ServerSettings.names)
            problems.append("--set \(Self.shown(pair)): unknown setting \(key)\(near)")
            return
        }
        let name = "--set \(key)"
        options.append(
            Assignment(setting: setting, name: name, value: String(parts[1]), origin: .option(name))
        )
    }

    private mutating func takeValue(
        of name: String,
        _ placeholder: String,
        _ rest: inout ArraySlice<String>
    ) -> String? {
        guard let next = rest.first, !next.hasPrefix("--") else {
            problems.append("\(name) needs a value: \(name) \(placeholder)")
            return nil
        }
        rest.removeFirst()
        return next
    }

    // MARK: What follows

    private func result() throws(ConfigurationError) -> Invocation {
        if let answer { return .print(answer) }
        var problems = problems
        if command == nil && problems.isEmpty {
            problems.append(
                "no command given; expected \(Self.program) standalone, cluster or start, or --help"
            )
        }
        for name in commandOptions where !optionsOfCommand.contains(name) {
            problems.append("unknown flag \(name)")
        }
        var parsed: ConfigurationFile?
        if let file {
            let path = HomeDirectory(environment: machine.environment).expanding(file) ?? file
            do {
                parsed = try ConfigurationFile(machine.readFile(path), path: path)
            } catch {
                problems += error.problems
            }
        }
        let layers = ConfigurationLayers(file: parsed, options: options, on: machine)
        problems += layers.problems
        guard problems.isEmpty else { throw ConfigurationError(problems) }
        if !isCheck, DirectoryCommand.names.contains(command ?? "") { return directory(layers) }
        if !isCheck, command == RestoreCommand.name { return try restore(layers) }
        let isCluster = command == "cluster" || (command != "standalone" && layers.namesNodes)
        return try isCluster ? cluster(layers) : standalone(layers)
    }

    private func directory(_ layers: ConfigurationLayers) -> Invocation {
        let applies = commandOptions.contains(DirectoryCommand.applyOption)
        return .directory(
            DirectoryCommand(
                action: command == "inspect" ? .inspect : applies ? .applyRepair : .planRepair,
                printsJSON: commandOptions.contains(DirectoryCommand.jsonOption),
                configuration: layers.configuration,
                hasPeers: layers.namesNodes
            )
        )
    }

    private func restore(_ layers: ConfigurationLayers) throws(ConfigurationError) -> Invocation {
        .restore(
            try RestoreCommand(
                given: commandOptions,
                point: point,
                configuration: layers.configuration
            )
        )
    }

    private func standalone(_ given: ConfigurationLayers) throws(ConfigurationError) -> Invocation {
        var layers = given
        layers.refuseClusterSettings()
        layers.checkTogether()
        guard layers.problems.isEmpty else { throw ConfigurationError(layers.problems) }
        try checkFiles(layers.configuration)
        let store = try checkObjectStore(layers.configuration)
        if isCheck {
            return .print(
                HelpText.effective(layers.configuration, layers.warnings, scopes: [.server]) + store
            )
        }
        return .standalone(layers.configuration, warnings: layers.warnings)
    }

    private func cluster(_ given: ConfigurationLayers) throws(ConfigurationError) -> Invocation {
        var resolution = ClusterResolution(given.configuration, given.nodes)
        let resolved = resolution.resolve()
        var layers = given
        layers.replace(resolution.configuration)
        layers.checkTogether()
        let problems = resolution.problems + layers.problems
        guard let resolved, problems.isEmpty else { throw ConfigurationError(problems) }
        try checkFiles(layers.configuration)
        let store = try checkObjectStore(layers.configuration)
        let warnings = layers.warnings + resolution.warnings
        if isCheck {
            let text = HelpText.effective(
                layers.configuration,
                warnings,
                scopes: [.server, .cluster]
            )
            return .print(text + store + HelpText.nodes(resolved, given.nodes))
        }
        return .cluster(resolved, warnings: warnings)
    }

    /// Returns a remark on where an S3 store's requests would go, and with whose credentials.
    private func checkObjectStore(
        _ configuration: ServerConfiguration
    ) throws(ConfigurationError) -> String {
        guard case .s3(let location) = configuration.objectStore.url else { return "" }
        let settings = try configuration.s3Settings(for: location, on: machine)
        return "\n# object store: \(Logger.escapingControls("\(settings)"))\n"
    }

    /// Files that a start would read, before anything is started.
    private func checkFiles(_ configuration: ServerConfiguration) throws(ConfigurationError) {
        var problems = configuration.secretFileErrors(machine.readFile)
        do {
            _ = try configuration.readAdminToken(machine.readFile)
        } catch {
            problems += error.problems
        }
        do {
            _ = try configuration.cluster.secret.read(machine.readFile)
        } catch {
            problems += error.problems
        }
        let files = [
            ("raft.tls.cert.file", configuration.cluster.tlsCertificateFile),
            ("raft.tls.key.file", configuration.cluster.tlsKeyFile),
            ("raft.tls.ca.file", configuration.cluster.tlsAuthorityFile),
            ("admin.tls.cert.file", configuration.adminTLSOptions.certificateFile),
            ("admin.tls.key.file", configuration.adminTLSOptions.keyFile),
        ]
        for case (let key, let path?) in files + configuration.oidcFiles {
            do {
                _ = try machine.readFile(path)
            } catch {
                problems.append("\(key): \(error.message)")
            }
        }
        // A start reads these itself, and knows more about what is wrong with them.
        if isCheck { problems += TLSChecks.fileErrors(of: configuration, on: machine) }
        guard problems.isEmpty else { throw ConfigurationError(problems) }
    }
}

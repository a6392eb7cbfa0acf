import Arguments
import Platform
import S3
import ServerDefaults

/// Parses the arguments and the environment into an ``Invocation``.
package struct CommandLineParser {
    /// The action that the command line asks for.
    package enum Invocation: Sendable {
        /// Run a standalone node; the warnings are to be logged once logging is set up.
        case standalone(ServerConfiguration, warnings: [String])
        /// Run a node of a cluster.
        case cluster(ClusterConfiguration, warnings: [String])
        /// Inspect or repair the data directory of a stopped node.
        case directory(DirectoryCommand)
        /// List recovery points, or prepare a data directory from one.
        case restore(RestoreCommand)
        /// Plan or apply the recovery from a lost majority.
        case recover(RecoverCommand)
        /// Print this to standard output and exit with 0.
        case print(String)
    }

    private let arguments: ParsedArguments
    private let machine: Machine
    private var options: [Assignment] = []
    private var errors: [String]

    private var isCheck: Bool { arguments[ServerCommands.check] }

    /// Reads `arguments`, which do not include the program's name.
    package static func parse(
        arguments: [String],
        environment: [String: String],
        version: String,
        reading read: @escaping (String) throws(ConfigurationError) -> String = TextFile.read
    ) throws(ConfigurationError) -> Invocation {
        try parse(
            arguments: arguments,
            environment: environment,
            version: version,
            memoryLimit: ControlGroupLimits.current.memoryBytes,
            addresses: RealPlatform.addresses(of:),
            readFile: read
        )
    }

    static func parse(
        arguments: [String],
        environment: [String: String],
        version: String,
        memoryLimit: Int? = nil,
        addresses: @escaping (String) -> [String] = { _ in [] },
        readFile: @escaping (String) throws(ConfigurationError) -> String
    ) throws(ConfigurationError) -> Invocation {
        let machine = Machine(
            environment: environment,
            memoryLimit: memoryLimit,
            readFile: readFile,
            addresses: addresses
        )
        let (request, errors, _) = Program(ServerCommands.program, version: version).read(
            arguments
        )
        switch request {
        case .print(let text): return .print(text)
        case .run(let parsed):
            if parsed[ServerCommands.reference] { return .print(ReferencePage.text()) }
            var parser = Self(arguments: parsed, machine: machine, errors: errors.map(describe))
            for entry in parsed.entries { parser.read(entry) }
            return try parser.result()
        }
    }

    // MARK: Arguments

    /// The error's message, without unexpected arguments that may be secrets.
    private static func describe(_ failure: ArgumentError) -> String {
        switch failure {
        case .missingCommand:
            "no command given; expected chronik-server standalone, cluster or start, or --help"
        case .unknownCommand(let word, let previous, let names):
            "\(ArgumentError.unknownCommand(shown(word, after: previous), previous: "", among: names))"
        case .unexpectedArgument(let word, let previous):
            "\(ArgumentError.unexpectedArgument(shown(word, after: previous), previous: ""))"
        case .misplacedOption(let name, _, _): "\(ArgumentError.unknownOption(name, among: []))"
        default: "\(failure)"
        }
    }

    /// An unexpected argument or `KEY=VALUE` for a message, without the part that may be a secret.
    private static func shown(_ word: String, after previous: String = "") -> String {
        let name = word.prefix { $0 != "=" && $0 != " " && $0 != ":" }
        guard name != word, Redaction.suggestsSecret(name), !Redaction.suggestsSecret(previous)
        else { return Redaction.shown(word, after: previous) }
        return "\(name)=\(Secret.placeholder)"
    }

    private mutating func read(_ entry: ParsedArguments.Entry) {
        if entry.name == ServerCommands.set.spec.name { return readPair(entry.text) }
        let isFrom = entry.name == RestoreCommand.from.spec.name
        let setting =
            isFrom ? ServerSettings.named("object.store.url") : ServerCommands.settings[entry.name]
        guard let setting else { return }
        let name = entry.spelling
        options.append(
            Assignment(setting: setting, name: name, value: entry.text, origin: .option(name))
        )
    }

    private mutating func readPair(_ pair: String) {
        let parts = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        guard parts.count == 2 else {
            errors.append("--set \(Self.shown(pair)): expected KEY=VALUE")
            return
        }
        let key = String(parts[0])
        guard let setting = ServerSettings.named(key) else {
            let near = Spelling.suggestion(for: key, among: ServerSettings.names)
            errors.append("--set \(Self.shown(pair)): unknown setting \(key)\(near)")
            return
        }
        let name = "--set \(key)"
        options.append(
            Assignment(setting: setting, name: name, value: String(parts[1]), origin: .option(name))
        )
    }

    // MARK: The invocation

    private func result() throws(ConfigurationError) -> Invocation {
        var errors = errors
        let file =
            arguments[ServerCommands.config] ?? machine.variable(EnvironmentSettings.fileVariable)
            ?? ImageLayout(on: machine)?.mountedConfiguration
        var parsed: ConfigurationFile?
        if let file {
            let path = HomeDirectory(environment: machine.environment).expanding(file) ?? file
            do {
                parsed = try ConfigurationFile(machine.readFile(path), path: path)
            } catch {
                errors += error.errors
            }
        }
        var layers = ConfigurationLayers(file: parsed, options: options, on: machine)
        let command = arguments.command.first
        if command != "standalone" { layers.adoptQuorum() }
        let isOffline = !isCheck && !["standalone", "cluster", "start", "try"].contains(command)
        // Without the file, or with a misread option, further checks would only mislead.
        guard errors.isEmpty, !isOffline || layers.errors.isEmpty else {
            throw ConfigurationError(errors + layers.errors)
        }
        switch command {
        case DirectoryCommand.inspect.name where !isCheck: return directory(.inspect, layers)
        case DirectoryCommand.repair.name where !isCheck:
            return directory(arguments[DirectoryCommand.apply] ? .applyRepair : .planRepair, layers)
        case RestoreCommand.spec.name where !isCheck:
            return .restore(try RestoreCommand(arguments, configuration: layers.configuration))
        case RecoverCommand.spec.name where !isCheck:
            return .recover(try RecoverCommand(arguments, configuration: layers.configuration))
        case "standalone": return try standalone(layers)
        case "cluster": return try cluster(layers)
        case "try":
            layers.replace(TrialMode(configuration: layers.configuration).completed)
            return try standalone(layers)
        default: return try layers.namesNodes ? cluster(layers) : standalone(layers)
        }
    }

    private func directory(
        _ action: DirectoryCommand.Action,
        _ layers: ConfigurationLayers
    ) -> Invocation {
        .directory(
            DirectoryCommand(
                action: action,
                printsJSON: arguments[DirectoryCommand.json],
                configuration: layers.configuration,
                hasPeers: layers.namesNodes
            )
        )
    }

    private func standalone(_ given: ConfigurationLayers) throws(ConfigurationError) -> Invocation {
        var layers = given
        layers.refuseClusterSettings()
        layers.checkTogether()
        layers.checkProtections(nodeCount: 1)
        let store = try verify(layers, after: given.errors)
        if isCheck {
            return .print(
                CheckedConfiguration.effective(
                    layers.configuration,
                    layers.warnings,
                    scopes: [.server]
                ) + store
            )
        }
        return .standalone(layers.configuration, warnings: layers.warnings)
    }

    private func cluster(_ given: ConfigurationLayers) throws(ConfigurationError) -> Invocation {
        var given = given
        given.adoptNodeTLS()
        var resolution = ClusterResolution(given.configuration, given.nodes)
        let resolved = resolution.resolve()
        var layers = given
        layers.replace(resolution.configuration)
        layers.adoptNodePassword()
        layers.checkTogether()
        let isJoining = layers.configuration.cluster.seeds != nil
        layers.checkProtections(nodeCount: isJoining ? nil : resolved?.nodes.count)
        let store = try verify(
            layers,
            after: given.errors,
            cluster: layers.hasValidNodes ? resolution.errors : []
        )
        guard var resolved else { throw ConfigurationError(resolution.errors) }
        resolved.server.protection = layers.configuration.protection
        resolved.server.cluster.secret = layers.configuration.cluster.secret
        let warnings = layers.warnings + resolution.warnings
        if isCheck {
            let text = CheckedConfiguration.effective(
                layers.configuration,
                warnings,
                scopes: [.server, .cluster]
            )
            return .print(text + store + CheckedConfiguration.nodes(resolved, given.nodes))
        }
        return .cluster(resolved, warnings: warnings)
    }

    /// Throws all errors: of single values, of their combination, and of the files that they name.
    ///
    /// Returns the remark on the object store.
    private func verify(
        _ layers: ConfigurationLayers,
        after ofValues: [String],
        cluster: [String] = []
    ) throws(ConfigurationError) -> String {
        var further = cluster + layers.errors.dropFirst(ofValues.count)
        var remark = ""
        do { try checkFiles(layers.configuration) } catch { further += error.errors }
        do { remark = try checkObjectStore(layers.configuration) } catch {
            further += error.errors
        }
        // Errors are hidden only when `ofValues` has one, so hiding never lets a node start.
        let errors = ofValues + further.filter { !layers.followsFromRefusal($0) }
        guard errors.isEmpty else { throw ConfigurationError(errors) }
        return remark
    }

    /// Returns a remark on where an S3 store's requests would go, and with whose credentials.
    private func checkObjectStore(
        _ configuration: ServerConfiguration
    ) throws(ConfigurationError) -> String {
        guard case .s3(let location) = configuration.objectStore.url else { return "" }
        let settings = try configuration.s3Settings(for: location, on: machine)
        return "\n# object store: \(Logger.escapingControls("\(settings)"))\n"
    }

    /// Checks the files that the node reads at startup.
    private func checkFiles(_ configuration: ServerConfiguration) throws(ConfigurationError) {
        var errors = configuration.secretFileErrors(machine.readFile)
        do {
            _ = try configuration.readAdminToken(machine.readFile)
        } catch {
            errors += error.errors
        }
        do {
            _ = try configuration.cluster.secret.read(machine.readFile)
        } catch {
            errors += error.errors
        }
        let files = [
            ("raft.tls.cert.file", configuration.cluster.tlsCertificateFile),
            ("raft.tls.key.file", configuration.cluster.tlsKeyFile),
            ("raft.tls.ca.file", configuration.cluster.tlsAuthorityFile),
            ("admin.tls.cert.file", configuration.adminTLSOptions.certificateFile),
            ("admin.tls.key.file", configuration.adminTLSOptions.keyFile),
            ("admin.console.oidc.ca.file", configuration.signOn.authorityFile),
        ]
        for case (let key, let path?) in files + configuration.oidcFiles {
            do {
                _ = try machine.readFile(path)
            } catch {
                errors.append("\(key): \(error.message)")
            }
        }
        // The node reads these files at startup itself, and reports more precise errors.
        if isCheck { errors += TLSChecks.fileErrors(of: configuration, on: machine) }
        guard errors.isEmpty else { throw ConfigurationError(errors) }
    }
}

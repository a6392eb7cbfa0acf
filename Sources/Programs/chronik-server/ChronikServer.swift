import Arguments
import Broker
import BucketReplication
import Configuration
import ControlPlane
import Glibc
import Links
import NodeCore
import ObjectStorage
import Platform
import ServerDefaults
import TLS

/// The broker's process: reads its configuration, runs a node, and stops on a signal.
@main
enum ChronikServer {
    static let version = Program.release
    private static let log = Logger("server")

    static func main() {
        let invocation: CommandLineParser.Invocation
        do {
            invocation = try Self.invocation(reading: TextFile.read)
        } catch {
            printError(error.message)
            exit(ConfigurationError.exitCode)
        }
        switch invocation {
        case .print(let text):
            print(text, terminator: "")
        case .directory(let command):
            DirectoryOwner.adopt(of: command.configuration.dataDirectory)
            // A repair writes files, and moves some into a new quarantine.
            _ = DataPrivacy(dataDirectory: command.configuration.dataDirectory)
            exit(DirectoryTool.run(command))
        case .recover(let command):
            DirectoryOwner.adopt(of: command.configuration.dataDirectory)
            _ = DataPrivacy(dataDirectory: command.configuration.dataDirectory)
            DirectoryTool.recover(command)
        case .restore(let command):
            DirectoryOwner.adopt(of: command.configuration.dataDirectory)
            RestoreTool.run(command)
        case .standalone(let configuration, let warnings):
            prepareProcess(configuration, warnings)
            run(configuration, NodeSettings.make(configuration))
        case .cluster(let configuration, let warnings):
            let server = configuration.server
            prepareProcess(server, warnings)
            do {
                let settings = try NodeSettings.make(configuration)
                let terms = try DryStart.PeerTerms(configuration)
                run(server, settings, securedBy: NodeSecurity(configuration), terms: terms)
            } catch {
                printError(error.message)
                exit(ConfigurationError.exitCode)
            }
        }
    }

    /// Parses the process's arguments and environment, and the files that they name.
    static func invocation(
        reading read: @escaping (String) throws(ConfigurationError) -> String
    ) throws(ConfigurationError) -> CommandLineParser.Invocation {
        try CommandLineParser.parse(
            arguments: Array(CommandLine.arguments.dropFirst()),
            environment: ProcessEnvironment.variables(),
            version: version,
            reading: read
        )
    }

    /// Sets the process's environment and signals, and starts its log.
    private static func prepareProcess(_ configuration: ServerConfiguration, _ warnings: [String]) {
        // The environment may change only before the log's queue starts a second thread.
        JavaOptions.adoptKerberosConfiguration()
        // A log collector that is gone must not end the process, even at its first line.
        signal(SIGPIPE, SIG_IGN)
        // Tools send SIGHUP to mean "reload", and systemd does not restart a process that SIGHUP
        // ends.
        signal(SIGHUP, SIG_IGN)
        Logger.configure(level: configuration.logLevel, format: configuration.logFormat)
        LogOutput.startQueue()
        for warning in warnings { log.warning(warning) }
    }

    /// Prints why the configuration cannot be used.
    static func printError(_ text: String) { LogOutput.write("chronik-server: \(text)\n") }

    /// Ends the process as soon as the last log lines are written, or cannot be.
    ///
    /// Threads of gRPC may be amid a handshake, so the handlers that libraries have registered with
    /// `exit` must not run. Durability does not depend on them.
    static func exit(_ code: Int32) -> Never {
        LogOutput.flush()
        _exit(code)
    }

    /// Raises the limit of open files, and gives clients and segments their shares of it.
    private static func divideFileLimit(in settings: inout Node.Settings) {
        let files = RealPlatform.raiseFileLimit()
        // The other half is for the other nodes, the HTTP ports, the log and segments.
        settings.broker.connectionFiles = files / 2
        if settings.broker.options.maxConnections > files / 2 {
            settings.broker.options.maxConnections = files / 2
            log.warning(
                "the process may open few files, and clients get half of them; raise the hard limit"
                    + " (ulimit -Hn)",
                ["limit": "\(files)", "max-connections": "\(files / 2)"]
            )
        }
        settings.broker.maxOpenSegmentFiles = min(
            settings.broker.maxOpenSegmentFiles,
            max(1, files / 16)
        )
    }

    /// Runs until SIGTERM or SIGINT.
    private static func run(
        _ configuration: ServerConfiguration,
        _ settings: Node.Settings,
        securedBy security: NodeSecurity? = nil,
        terms: DryStart.PeerTerms? = nil
    ) -> Never {
        var settings = settings
        let privacy = DataPrivacy(dataDirectory: configuration.dataDirectory)
        settings.credentialProtection = privacy
        // One core is left to the thread that writes the log: each further loop costs wake-ups.
        let loopCount = configuration.eventLoops ?? max(1, RealPlatform.processorCount - 1)
        divideFileLimit(in: &settings)
        let platform = RealPlatform(loopCount: loopCount)
        do {
            try ListenerCertificates.load(
                into: &settings,
                configuration,
                nodes: security,
                on: platform
            )
            settings.bootstrapUser = try configuration.readBootstrapUser().map {
                BootstrapUser(name: $0.name, password: $0.password, on: platform)
            }
            let users = try configuration.firstUsers().map {
                BootstrapUser(name: $0.name, password: $0.password, on: platform)
            }
            if !users.isEmpty { settings.firstUsers = FirstUsers(users) }
            let environment = ProcessEnvironment.variables()
            settings.links.credentials = configuration.links.credentialsDirectory.map {
                LinkCredentialFiles(directory: $0, environment: environment, on: platform)
            }
            settings.tokenValidator = try TokenValidators.make(configuration, on: platform)
            settings.ticketAcceptors = try TicketAcceptors.make(
                configuration,
                worker: platform.makeWorker(name: "kerberos")
            )
            settings.objectStorage = try ObjectStores.nodeSettings(configuration, on: platform)
            settings.catalogDefaults = ObjectStores.catalogDefaults(configuration)
            settings.bucketReplication.store = try ObjectStores.forReplication(
                configuration,
                on: platform
            )
        } catch {
            printError("\(error)")
            exit(ConfigurationError.exitCode)
        }
        settings.startChecker = DryStart(
            terms: terms,
            tls: settings.cluster?.stage as? NodeTLS,
            on: platform
        )
        // A follower has a credential in its log before it learns of the commit.
        if configuration.authenticationIsOn || settings.bootstrapUser != nil
            || settings.firstUsers != nil || settings.objectStorage?.encryptionKey != nil
        {
            privacy.protect()
        }
        let lifecycle = NodeLifecycle(
            platform: platform,
            settings: settings,
            logsKafkaReadyLine: configuration.readsKafkaEnvironment
        )
        // Installed before any port responds: a client that sees the process running may ask it to
        // stop.
        platform.onTermination { lifecycle.end() }
        lifecycle.begin { [settings] in
            (
                try await AdminEndpoint.open(configuration, settings, on: platform),
                try await RegistryServer.open(configuration, settings, on: platform),
                try await ProxyServer.open(configuration, settings, on: platform)
            )
        }
        while true { pause() }
    }
}

import Platform
import ServerDefaults

/// Applies the file, the environment and the command line over the defaults, and collects errors.
///
/// Layers are applied from the lowest precedence to the highest. Every error names its source and
/// the expected value, and no error stops the other checks.
struct ConfigurationLayers {
    private(set) var configuration = ServerConfiguration()
    private(set) var errors: [String] = []
    /// The `[[nodes]]` of the file.
    let nodes: NodeEntries

    private static let withoutZooKeeper =
        "nodes do not find each other through ZooKeeper: set peers to form a cluster"

    private let machine: Machine
    private let home: HomeDirectory
    private let listeners: KafkaListeners
    private let providers: ConfigProviders
    /// `nil` unless the `KAFKA_*` variables are read.
    private let bitnami: BitnamiImage?
    private var kafkaOnly: KafkaOnlyKeys
    private var notes: [String] = []
    /// The controller's listeners, which no client uses.
    private var unopenedListeners: [String] = []
    /// Settings with a value that was refused.
    private var refusedKeys: Set<String> = []

    init(file: ConfigurationFile?, options: [Assignment], on machine: Machine) {
        let environment = EnvironmentSettings(machine.environment)
        let image = ImageLayout(on: machine)
        let defaults = image?.defaults ?? SettingSource(dialect: .chronik)
        let fromFile = file.map { SettingSource(file: $0) } ?? SettingSource(dialect: .chronik)
        var sources = [fromFile, environment.chronik, SettingSource(options: options)]
        let switches = ([defaults] + sources).compactMap { $0.assignment(for: "kafka.env.enable") }
        var readsVariables =
            switches.last.flatMap { ValueType.flag.parse($0.value.unquoted) } == true
        if !readsVariables {
            notes = environment.ignoredKafkaWarnings
        } else if image != nil, file?.path == BitnamiImage.exclusiveFile {
            readsVariables = false
            notes = ["KAFKA_* settings are ignored, since \(BitnamiImage.exclusiveFile) is mounted"]
        } else {
            let stores = ApacheImage(machine: machine).stores(over: [fromFile, environment.kafka])
            sources.insert(contentsOf: [environment.kafka, stores], at: 1)
        }
        kafkaOnly = KafkaOnlyKeys(sources.flatMap(\.kafkaOnlyKeys))
        self.machine = machine
        nodes = fromFile.nodes
        home = HomeDirectory(environment: machine.environment)
        listeners = KafkaListeners(
            kafkaOnly,
            hasPasswords: readsVariables
                && !BitnamiImage(machine: machine).passwordVariables.isEmpty
        )
        providers = ConfigProviders(kafkaOnly, on: machine)
        bitnami = readsVariables ? BitnamiImage(machine: machine) : nil
        kafkaOnly.used.formUnion(providers.usedKeys)
        errors = kafkaOnly.errors
        configuration.broker.memoryBytes = ServerConfiguration.defaultMemory(
            under: machine.memoryLimit
        )
        apply(defaults) { [sources] in !ImageLayout.isReplaced($0, by: sources) }
        for source in sources { apply(source) { _ in true } }
        if image != nil { fill(from: BitnamiImage(machine: machine).jaasFile) }
        if readsVariables {
            fill(from: ApacheImage(machine: machine).listeners(for: configuration))
            fill(from: BitnamiImage(machine: machine).mechanisms(for: configuration))
            fill(from: BitnamiImage(machine: machine).security(for: configuration, kafkaOnly))
        }
        fill(from: KafkaAddresses(configuration: configuration, keys: kafkaOnly).hostsAndPorts)
        fill(from: KafkaValues.timestampLimits(in: kafkaOnly))
        if let image { fill(from: image.volume(for: configuration)) }
        if let error = image?.abandonedDataError(for: configuration) { errors.append(error) }
        if readsVariables, !environment.ignoredKafkaWarnings.isEmpty,
            let error = image?.undecidedVariablesError(for: configuration)
        {
            errors.append(error)
        }
        let security = KafkaSecurityKeys(
            kafkaOnly,
            isFromKafka: sources.contains { $0.dialect == .kafka },
            completing: &configuration,
            on: machine
        )
        errors += security.errors
        notes += security.warnings
    }

    /// Takes the nodes from a KRaft quorum, unless our own settings name them.
    mutating func adoptQuorum() {
        guard !namesNodes else { return }
        let addresses = KafkaAddresses(configuration: configuration, keys: kafkaOnly)
        let hasOwnPort = configuration.isGiven("raft.addr")
        fill(from: addresses.quorum(controllerListener: unopenedListeners.first, on: machine))
        if namesNodes, !hasOwnPort { unopenedListeners = Array(unopenedListeners.dropFirst()) }
    }

    /// Applies derived values to the settings that no other source sets.
    private mutating func fill(from source: SettingSource) {
        apply(source) { [configuration, refusedKeys] in
            !configuration.isGiven($0) && !refusedKeys.contains($0)
        }
    }

    private mutating func apply(_ source: SettingSource, where counts: (String) -> Bool) {
        errors += source.errors
        notes += source.warnings
        kafkaOnly.used.formUnion(source.usedKeys)
        for given in source.assignments where counts(given.setting.key) {
            do throws(ConfigurationError) {
                var resolved = given
                resolved.value = try providers.resolving(given.value)
                try set(resolved)
            } catch {
                refusedKeys.insert(given.setting.key)
                errors.append("\(given.subject) is \(given.quotedValue); \(error.message)")
            }
        }
    }

    private mutating func set(_ given: Assignment) throws(ConfigurationError) {
        let setting = given.setting
        let value =
            switch setting.form {
            case .path: try path(given)
            case .listeners: try listenerList(given)
            case .single, .list: given.value.unquoted
            }
        if !setting.set(&configuration, value) {
            guard let other = KafkaValues.equivalent(of: value, for: setting.key, on: machine),
                setting.set(&configuration, other)
            else { throw ConfigurationError("expected \(setting.allowed)") }
            notes.append("\(given.subject) is \(given.quotedValue), which counts as '\(other)'")
        }
        configuration.origins[setting.key] = given.origin
    }

    /// Whether an error may be only the consequence of a refused value.
    ///
    /// The checks return only sentences, which name their keys. A wrong guess merely adds a line to
    /// a refusal, or defers one to the next start.
    func followsFromRefusal(_ failure: String) -> Bool {
        let aboutListeners = ["listen.addr", "advertised.addr", "listener.security.protocol.map"]
        return refusedKeys.contains { failure.contains($0) }
            || (!refusedKeys.isDisjoint(with: aboutListeners) && failure.contains("listener"))
    }

    /// Whether the settings that list the nodes were parsed without errors.
    var hasValidNodes: Bool {
        nodes.errors.isEmpty && refusedKeys.isDisjoint(with: ["node.id", "peers", "join"])
    }

    static let oneDirectory =
        "expected one directory, since all partitions share one log; stripe the disks into one"
        + " volume (RAID 0 or LVM), or run one node per disk with the host's name as broker.rack"

    private mutating func path(_ given: Assignment) throws(ConfigurationError) -> String {
        var written = given.value.unquoted
        if given.name.lowercased().hasSuffix("dirs"), written.contains(",") {
            guard Set(written.listItems).count == 1 else {
                throw ConfigurationError(Self.oneDirectory)
            }
            written = written.listItems[0]
        }
        let expanded = home.expanding(written)
        // Release 0.1.0 took the path literally; starting in another directory would look like data
        // loss.
        let isDataDirectory = given.setting.key == "data.dir"
        if expanded != given.value, !given.value.isEmpty,
            machine.exists(isDataDirectory ? given.value + "/meta.properties" : given.value)
        {
            notes.append(
                "\(given.subject) is '\(given.value)', and is taken literally because that path is "
                    + "in use; move it to the path that was meant while the node is stopped"
            )
            return given.value
        }
        guard let expanded else { throw ConfigurationError("expected \(HomeDirectory.expected)") }
        guard !expanded.unicodeScalars.contains(where: { $0.value < 0x20 }) else {
            throw ConfigurationError("expected a path without control characters")
        }
        if expanded.contains(" #") || expanded.contains(where: { "\"“”‘’".contains($0) }) {
            notes.append(
                "\(given.subject) is '\(expanded)'; the quote or comment is part of the path"
            )
        }
        return BitnamiImage(machine: machine).original(of: expanded) ?? expanded
    }

    /// The given listeners, without the controller's.
    private mutating func listenerList(_ given: Assignment) throws(ConfigurationError) -> String {
        let (isBound, written) = (given.setting.key == "listen.addr", given.value.unquoted)
        guard written.contains("://") else {
            // A bare address moves the listener of an earlier layer, and must keep its protocol.
            let earlier = configuration.listenerOptions.addresses
            guard isBound, let name = earlier[0].name else { return written }
            guard earlier.count == 1 else {
                let names = earlier.map(\.effectiveName).joined(separator: ", ")
                throw ConfigurationError(
                    "expected NAME://HOST:PORT, as it replaces several listeners: \(names)"
                )
            }
            return "\(name)://\(written)"
        }
        let (clients, controllers) = listeners.split(written)
        guard !clients.isEmpty else {
            throw ConfigurationError(
                "expected a listener for clients, such as PLAINTEXT://:9092; there are no "
                    + "dedicated controllers, since every node keeps the metadata"
            )
        }
        if isBound { unopenedListeners = controllers }
        let list = clients.joined(separator: ",")
        // Kafka advertises the machine's name for an empty host.
        let named = "://\(ServerConfiguration.machineName()):"
        return isBound ? list : list.split(separator: "://:").joined(separator: named)
    }

    /// Whether any setting makes this node part of a cluster.
    var namesNodes: Bool {
        configuration.cluster.peers != nil || configuration.cluster.seeds != nil
            || !nodes.entries.isEmpty || !refusedKeys.isDisjoint(with: ["peers", "join"])
    }

    /// Reports an error for each cluster setting that a standalone server was given.
    mutating func refuseClusterSettings() {
        let given = configuration.origins.filter { ServerSettings.clusterKeys.contains($0.key) }
        for (key, origin) in given.sorted(by: { $0.key < $1.key }) {
            // Kafka's files for a single broker set these to 1, which a standalone node satisfies.
            if key == "default.replication.factor" || key == "min.insync.replicas",
                ServerSettings.named(key)?.text(configuration) == "1"
            {
                continue
            }
            errors.append(
                "\(key) (\(origin)) is for nodes of a cluster; a standalone node does not use it"
                    + (kafkaOnly.entry("zookeeper.connect") == nil
                        ? "" : "; " + Self.withoutZooKeeper)
            )
        }
        if let entry = nodes.entries.first {
            errors.append(
                "[[nodes]] (\(entry.origin)) are for a cluster; a standalone node does not use them"
            )
        }
    }

    private var nodeTraffic: NodeTraffic {
        NodeTraffic(configuration, kafkaOnly, controllers: listeners.controllers)
    }

    /// Encrypts the traffic between nodes where Kafka's keys ask for that.
    mutating func adoptNodeTLS() {
        guard !configuration.cluster.usesTLS, let name = nodeTraffic.tlsListener(on: machine) else {
            return
        }
        notes += nodeTraffic.warnings(adopting: name, on: machine)
        configuration.cluster.tlsListener = name
        configuration.origins["raft.tls.listener"] = configuration.origins["listen.addr"]
    }

    /// Makes the nodes authenticate each other by password where Kafka's keys ask for that.
    mutating func adoptNodePassword() {
        let sources = NodePassword.Sources(
            configuration: configuration,
            keys: kafkaOnly,
            providers: providers,
            image: bitnami
        )
        guard !configuration.cluster.usesTLS, !configuration.cluster.secret.isSet,
            let found = nodeTraffic.password(in: sources, on: machine)
        else { return }
        if let objection = found.objection {
            configuration.cluster.secret.password = .refused(objection)
            return
        }
        configuration.cluster.secret.password = .used(found.login)
        kafkaOnly.used.formUnion(found.login.usedKeys)
        notes += found.warnings
    }

    /// Checks the combinations of settings.
    mutating func checkTogether() {
        configuration.listenerOptions.completeAdvertisedPorts()
        // Kafka has no authentication timeout, so a file from Kafka may set a delay above it.
        let delay = configuration.sasl.failureDelayMilliseconds
        if !configuration.isGiven("sasl.authentication.timeout.ms"),
            delay >= configuration.sasl.timeoutMilliseconds
        {
            configuration.sasl.timeoutMilliseconds += delay
        }
        let it = configuration
        errors += ListenerChecks(configuration: it, kafka: listeners).errors
        errors += it.exposure.errors + it.adminTLSOptions.contradictions
        if it.walFileBytes > it.walTotalBytes / 2 {
            errors.append(
                "wal.file.bytes is \(ByteSize.text(it.walFileBytes)); expected at most half of "
                    + "wal.total.bytes, which is \(ByteSize.text(it.walTotalBytes))"
            )
        }
        if it.groups.minSessionTimeout > it.groups.maxSessionTimeout {
            errors.append(
                "group.min.session.timeout.ms is \(it.groups.minSessionTimeout); expected "
                    + "at most group.max.session.timeout.ms, which is "
                    + "\(it.groups.maxSessionTimeout)"
            )
        }
        errors += TLSChecks(it).errors + nodeTraffic.errors
        errors += it.saslErrors + it.kerberosErrors
        errors += it.oidcErrors + it.signOnErrors + kafkaOnly.securityErrors(with: it.listeners)
        errors += it.groupOptions.contradictions + it.objectStoreContradictions
        if let maxLag = it.cleanerMaxLagMilliseconds, it.cleanerMinLagMilliseconds > maxLag {
            errors.append(
                "log.cleaner.min.compaction.lag.ms is \(it.cleanerMinLagMilliseconds); expected at "
                    + "most log.cleaner.max.compaction.lag.ms, which is \(maxLag)"
            )
        }
    }

    /// See ``UnmetProtections``.
    mutating func checkProtections(nodeCount: Int?) {
        let asked = UnmetProtections(
            configuration: configuration,
            kafkaOnly: kafkaOnly,
            nodeCount: nodeCount
        )
        let unmet = asked.protections + nodeTraffic.unmet
        notes += asked.limits + asked.remarks
        if !unmet.isEmpty, machine.hasData(in: configuration.dataDirectory) {
            notes += unmet
        } else {
            errors += unmet
        }
        configuration.protection.unmet =
            unmet + asked.limits + PortExposure(configuration: configuration).localBypass
            + (nodeCount == 1 ? kafkaOnly.ignoredVoters : [])
    }

    /// Adopts the configuration that ``ClusterResolution`` has completed.
    mutating func replace(_ completed: ServerConfiguration) { configuration = completed }

    private var kafkaWarnings: [String] {
        var found: [String] = []
        if !unopenedListeners.isEmpty {
            found.append(
                "nodes talk on raft.addr; not opened: " + unopenedListeners.joined(separator: ", ")
            )
        }
        if !namesNodes, kafkaOnly.entry("zookeeper.connect") != nil {
            found.append("this node is standalone; " + Self.withoutZooKeeper)
        } else if !namesNodes, kafkaOnly.value(of: "process.roles") == "broker" {
            found.append(
                "this node is standalone; it does not register with Kafka's controllers: set peers "
                    + "or join to form a cluster"
            )
        }
        if configuration.messageMaxBytes > configuration.connection.maxRequestBytes {
            found.append(
                "message.max.bytes is \(ByteSize.text(configuration.messageMaxBytes)), but "
                    + "socket.request.max.bytes limits a batch to "
                    + ByteSize.text(configuration.connection.maxRequestBytes)
            )
        }
        return found
    }

    /// Warnings about valid settings whose effect may be unexpected.
    var warnings: [String] {
        var found = kafkaOnly.warnings + notes + kafkaWarnings
        found += configuration.objectStoreWarnings + configuration.saslWarnings
        found +=
            configuration.oidcWarnings + configuration.signOnWarnings
            + configuration.kerberosWarnings
        found += TLSChecks(configuration).warnings
        found += configuration.authorization.warnings(readsGroups: configuration.readsGroups)
        if let limit = machine.memoryLimit, configuration.broker.memoryBytes > limit / 2 {
            found.append(
                "memory.bytes is \(ByteSize.text(configuration.broker.memoryBytes)) and the cgroup allows "
                    + "\(ByteSize.text(limit)); the process needs memory besides and may be killed: "
                    + "allow it four times memory.bytes"
            )
        }
        if configuration.noFsync {
            found.append(
                "unsafe.no.fsync is on: a power cut or a crash of the machine loses acknowledged "
                    + "records; never keep data you need this way"
            )
        }
        found += ListenerChecks(configuration: configuration, kafka: listeners).warnings
        return found + configuration.exposure.warnings
    }
}

import Glibc
import HTTP
import Platform
import Security
import ServerDefaults

/// The values of all settings; the initial values are the defaults.
///
/// ``ServerSettings`` has the key, syntax, range and help of each.
package struct ServerConfiguration: Sendable {
    // Options that the node uses unchanged.
    package var broker = BrokerOptions()
    package var connection = ConnectionOptions()
    package var groups = GroupCoordinatorOptions()
    package var transactions = TransactionOptions()
    package var authorization = AuthorizationOptions()
    package var balancer = BalancerOptions()
    package var protection = ProtectionOptions()
    package var links = LinkOptions()

    // Listeners, data directory and identity.
    package var listenerOptions = ListenerOptions()
    var tls = TLSOptions()
    var sasl = SaslOptions()
    var kerberos = KerberosOptions()
    package var delegationTokens = DelegationTokenOptions()
    var oidc = OIDCOptions()
    package var dataDirectory = Defaults.dataDirectory
    package var nodeID = Defaults.nodeID
    package var rack: String?
    package var maxFeatureLevel: Int?
    package var eventLoops: Int?

    // The write-ahead log.
    package var walProfile = "medium"
    package var walTotalBytes = 1 << 30
    package var walFileBytes = 64 << 20
    package var noFsync = false

    // Defaults of topics.
    package var messageMaxBytes = Defaults.messageMaxBytes
    package var compressionType = "producer"
    package var gzipLevel = Defaults.gzipLevel
    package var lz4Level = Defaults.lz4Level
    package var zstdLevel = Defaults.zstdLevel
    package var cleanupPolicy = "delete"
    package var timestampType = "CreateTime"
    package var replicationPath = "direct"
    package var timestampBeforeMaxMilliseconds: Milliseconds?
    package var timestampAfterMaxMilliseconds: Milliseconds?

    // Retention and segments.
    package var logRetentionMilliseconds: Milliseconds?
    package var retentionMinutesInMilliseconds: Milliseconds?
    package var retentionHoursInMilliseconds: Milliseconds = Defaults.retentionMs
    package var logRetentionBytes = -1
    package var undoRetentionMilliseconds: Milliseconds = Defaults.undoRetentionMs
    package var logSegmentBytes = Defaults.logSegmentBytes
    package var logSegmentWriteMode = "auto"
    package var logRollMilliseconds: Milliseconds?
    package var rollHoursInMilliseconds: Milliseconds = Defaults.rollMs
    package var logIndexIntervalBytes = Defaults.logIndexIntervalBytes

    // Compaction.
    package var cleanerBackoffMilliseconds: Milliseconds = Defaults.cleanerBackoffMs
    package var cleanerDedupeBytes: Int?
    package var cleanerMinCleanableRatio = Defaults.cleanerMinCleanableRatio
    package var cleanerMinLagMilliseconds: Milliseconds = 0
    package var cleanerMaxLagMilliseconds: Milliseconds?
    package var cleanerDeleteRetentionMilliseconds: Milliseconds = Defaults.cleanerDeleteRetentionMs

    // Object storage.
    package var objectStore = ObjectStoreOptions()
    var bootstrapUserFile: String?
    var firstUsersJaas: KeyPassword?
    package var remoteStorageEnabled = false
    package var localRetentionBytes = -2
    package var localRetentionMilliseconds = -2

    // Consumer, share and streams groups.
    package var consumerGroups = ConsumerGroupOptions()
    package var groupOptions = GroupOptions()

    // Admin port, schema registry, HTTP port and logging.
    package var adminAddress = AdminAddress.at(SocketAddress(host: "127.0.0.1", port: 9644))
    package var adminTokenFile: String?
    package var adminAllowedHosts: [String]?
    package var registry = RegistryOptions()
    package var proxy = ProxyOptions()
    package var consoleIsEnabled = true
    package var consoleWritersChoice: String?
    /// See ``adminTakesPasswords``.
    var adminPasswordLogin: Bool?
    var adminLoginListeners: [String]?
    package var signOn = SignOnOptions()
    package var adminTLSOptions = AdminTLSOptions()
    package var logLevel = Logger.Level.info
    package var logFormat = Logger.Format.text

    package var readsKafkaEnvironment = false
    /// See ``TrialMode``.
    package internal(set) var isTrial = false

    /// The settings that only a node of a cluster accepts.
    package var cluster = ClusterSettings()

    /// The values set with `listener.name.<name>.` prefixes.
    var listenerOverrides: [ListenerOverride] = []

    /// Where each value that is not a default comes from, by key.
    package internal(set) var origins: [String: ValueOrigin] = [:]

    package init() {}
}

// MARK: Derived values

extension ServerConfiguration {
    /// The age at which a segment is deleted, -1 for never; milliseconds win over minutes over hours.
    package var retentionMilliseconds: Milliseconds {
        logRetentionMilliseconds ?? retentionMinutesInMilliseconds ?? retentionHoursInMilliseconds
    }

    /// The age at which a segment is closed; milliseconds win over hours.
    package var segmentMilliseconds: Milliseconds { logRollMilliseconds ?? rollHoursInMilliseconds }

    /// The settings that were given and not defaults, by key, as plain numbers and words.
    ///
    /// For DescribeConfigs, which reports what the operator set.
    package var given: [String: String] {
        var values: [String: String] = [:]
        for setting in ServerSettings.all where origins[setting.key] != nil {
            values[setting.key] = setting.plainText(self)
        }
        if origins["log.retention.minutes"] != nil || origins["log.retention.hours"] != nil {
            values["log.retention.ms"] = "\(retentionMilliseconds)"
        }
        if origins["log.roll.hours"] != nil { values["log.roll.ms"] = "\(segmentMilliseconds)" }
        return values
    }

    /// Whether a source other than the image's defaults sets it.
    func isGiven(_ key: String) -> Bool {
        if case .defaults? = origins[key] { false } else { origins[key] != nil }
    }

    /// The host names that a request to the admin server may use without a token.
    package var adminHostNames: [String] {
        let forClients = listenerOptions.addresses + (listenerOptions.advertised ?? [])
        var addresses =
            forClients.map(\.address) + [cluster.raftAddress, cluster.advertisedRaftAddress]
        if case .at(let address) = adminAddress { addresses.append(address) }
        return addresses.compactMap { $0?.host } + [Self.machineName()] + (adminAllowedHosts ?? [])
            + [signOn.redirectURL.flatMap { HTTPURL($0)?.host }].compactMap(\.self)
    }

    /// `memory.bytes` when it is not set.
    ///
    /// The rest of the limit is for what the setting does not count: the program, connections,
    /// partitions, the allocator's slack and the page cache.
    static func defaultMemory(under limit: Int?) -> Int {
        let standard = BrokerOptions().memoryBytes
        guard let limit else { return standard }
        return min(standard, max(64 << 20, limit / (4 << 20) * (1 << 20)))
    }

    static func isWildcard(_ host: String) -> Bool { host == "0.0.0.0" || host == "::" }

    package static func machineName() -> String {
        var name = [CChar](repeating: 0, count: 256)
        guard gethostname(&name, name.count - 1) == 0, name[0] != 0 else { return "localhost" }
        return String(decoding: name.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
    }
}

/// Where the admin server listens, if it does.
package enum AdminAddress: Sendable, Equatable {
    case none
    case at(SocketAddress)

    /// Whether only this machine can reach it.
    var isLoopback: Bool {
        guard case .at(let address) = self else { return true }
        return address.isLoopback
    }

    /// Whether every machine that can reach this port can also reach `listener`.
    func isNoMoreExposed(than listener: ListenerSettings) -> Bool {
        isLoopback || !listener.address.isLoopback
    }
}

extension SocketAddress {
    var isLoopback: Bool {
        if host == "localhost" || host == "::1" { return true }
        let parts = host.split(separator: ".", omittingEmptySubsequences: false)
        return parts.count == 4 && parts[0] == "127" && parts.allSatisfy { UInt8($0) != nil }
    }
}

/// Where a value was set; later cases win over earlier ones.
package enum ValueOrigin: Sendable, Equatable, CustomStringConvertible {
    case defaults(String, line: Int)
    /// Found at a path that one of Kafka's images uses.
    case volume
    case file(String, line: Int)
    case environment(String)
    case option(String)

    package var description: String {
        switch self {
        case .defaults(let path, let line), .file(let path, let line): "\(path):\(line)"
        case .volume: "a mounted volume"
        case .environment(let name): "environment \(name)"
        case .option(let option): option
        }
    }
}

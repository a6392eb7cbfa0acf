import Platform
import ServerDefaults

/// Every setting of the server, in the order help and reference show them.
///
/// A setting that Kafka has too keeps Kafka's key.
package enum ServerSettings {
    package static let groups: [SettingGroup] =
        [place] + clusterGroups + [
            log, machine, connections, TLSOptions.settings, SaslOptions.settings,
            OIDCOptions.settings, KerberosOptions.settings, DelegationTokenOptions.settings,
            AuthorizationOptions.settings, ProtectionOptions.settings, BalancerOptions.settings,
            topics, retention, compaction, objectStore,
            objectStoreCredentials, tiering, groupsAndProducers, ConsumerGroupOptions.settings,
            GroupOptions.share, GroupOptions.streams,
            transactions, LinkOptions.settings, RegistryOptions.settings, ProxyOptions.settings,
            users, admin,
            SignOnOptions.settings, logging,
            kafka,
        ]

    package static let all = groups.flatMap(\.settings)

    /// Keys that only a node of a cluster takes.
    static let clusterKeys = Set(
        groups.filter { $0.scope == .cluster }.flatMap(\.settings).map(\.key)
    )

    /// Looks up a setting by key or alias, which may have a listener's prefix.
    package static func named(_ name: String) -> Setting? {
        byName[name] ?? ListenerOverride.setting(named: name)
    }

    static let names = all.flatMap { [$0.key] + $0.aliases }

    private static let byName = Dictionary(
        uniqueKeysWithValues: all.flatMap { setting in
            ([setting.key] + setting.aliases).map { ($0, setting) }
        }
    )

    private static let unlimitedBytes = ValueType<Int>.bytes(-1...Int.max)
    private static let partitions = ValueType<Int32>.count(1...100_000)

    private static let place = SettingGroup(
        heading: "Where it is",
        settings: [
            Setting(
                "listen.addr",
                \.listenerOptions.addresses,
                .listeners,
                aliases: ["listeners"],
                "Addresses to accept Kafka clients on; port 0 takes any free one."
            ),
            Setting(
                "advertised.addr",
                optional: \.listenerOptions.advertised,
                .listeners,
                aliases: ["advertised.listeners"],
                "Addresses advertised to clients; by default the listener's own, or the machine's name when that is all interfaces. Port 0 stands for the port that is listened on."
            ),
            Setting(
                "listener.security.protocol.map",
                optional: \.listenerOptions.protocols,
                .listenerProtocols,
                "Protocol of each listener that is not named after one."
            ),
            Setting(
                "data.dir",
                \.dataDirectory,
                .path("DIR", "a directory"),
                aliases: ["log.dirs", "log.dir"],
                "Data directory; created if it does not exist."
            ),
            Setting(
                "node.id",
                \.nodeID,
                .count(0...Int(Int32.max)),
                aliases: ["broker.id", "node_id", "cluster.node_id"],
                "Number of this node; it cannot change once the data directory exists."
            ),
            Setting(
                "broker.rack",
                optional: \.rack,
                .rack,
                "Rack of this node: replicas are spread over racks, and consumers read in their own."
            ),
            Setting(
                "feature.level.max",
                optional: \.maxFeatureLevel,
                .count(1...Int(Int16.max)),
                "Highest feature level to accept; else the newest. 1 keeps the data readable by release 0.1.0."
            ),
        ]
    )

    private static let log = SettingGroup(
        heading: "Write-ahead log",
        settings: [
            Setting(
                "wal.profile",
                \.walProfile,
                .choice(["low", "medium", "high", "ultra"]),
                "How large a batch may grow under load, and how long it may gather, before it is synced: 256 KiB and 100 µs, 8 MiB and 500 µs, 12 MiB and 1 ms, 16 MiB and 2 ms. None waits when idle."
            ),
            Setting(
                "wal.total.bytes",
                \.walTotalBytes,
                .bytes(1 << 20...1 << 50),
                "Disk the log may take; segments are synced early enough to stay below it."
            ),
            Setting(
                "wal.file.bytes",
                \.walFileBytes,
                .bytes(64 << 10...1 << 30),
                "Size of one of its files; at most half of wal.total.bytes."
            ),
            Setting(
                "unsafe.no.fsync",
                \.noFsync,
                .flag,
                "Acknowledge without syncing: a power cut then loses acknowledged records. Only for measuring what syncing costs."
            ),
        ]
    )

    private static let machine = SettingGroup(
        heading: "Machine",
        settings: [
            Setting(
                "event.loops",
                optional: \.eventLoops,
                .count(1...1024),
                "Threads that serve clients; else one fewer than the processors that affinity and cgroup quota allow."
            ),
            Setting(
                "memory.bytes",
                \.broker.memoryBytes,
                .bytes(64 << 20...1 << 50),
                "Memory for requests and responses in flight and for the newest batches; at the limit sockets are not read. Under a cgroup memory limit the default is a quarter of that limit, from 64MiB to 1GiB."
            ),
        ]
    )

    private static let connections = SettingGroup(
        heading: "Connections",
        settings: [
            Setting(
                "socket.request.max.bytes",
                \.connection.maxRequestBytes,
                .bytes(1024...Int(Int32.max)),
                "Largest request; a longer one closes its connection."
            ),
            Setting(
                "max.connections",
                \.broker.maxConnections,
                .count(1...Int(Int32.max)),
                "Connections at a time; more are closed at once."
            ),
            Setting(
                "max.connections.per.ip",
                \.listenerOptions.maxConnectionsPerAddress,
                .count(0...Int(Int32.max)),
                "Connections at a time from one IP address, over all listeners; more are closed at once."
            ),
            Setting(
                "max.connections.per.ip.overrides",
                optional: \.listenerOptions.addressLimits,
                .addressLimits,
                "Other limits for single IP addresses."
            ),
            Setting(
                "connections.max.idle.ms",
                \.broker.maxIdleMilliseconds,
                .duration(.milliseconds, -1...Int(Int32.max)),
                "Time without a request after which a connection is closed."
            ),
            Setting(
                "connection.max.in.flight.requests",
                \.connection.maxInFlightRequests,
                .count(1...100_000),
                "Requests of one connection served at a time; more wait in its socket."
            ),
            Setting(
                "max.incremental.fetch.session.cache.slots",
                \.broker.fetchSessionSlots,
                .count(0...1_000_000),
                "Incremental fetch sessions that each event loop keeps; clients beyond it send full fetches."
            ),
            Setting(
                "fetch.max.bytes",
                \.broker.fetchMaxBytes,
                .bytes(1024...Int(Int32.max)),
                "Largest fetch response, whatever the client asks for."
            ),
        ]
    )

    private static let topics = SettingGroup(
        heading: "Topics",
        settings: [
            Setting(
                "num.partitions",
                \.broker.defaultPartitions,
                partitions,
                "Partitions of a topic that does not say how many."
            ),
            Setting(
                "auto.create.topics.enable",
                \.broker.autoCreateTopics,
                .flag,
                "Create a topic when a client first names it."
            ),
            Setting(
                "message.max.bytes",
                \.messageMaxBytes,
                .bytes(0...Int(Int32.max)),
                "Largest record batch a producer may send."
            ),
            Setting(
                "compression.type",
                \.compressionType,
                .choice(["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]),
                "Codec of stored batches; producer keeps each as it was sent."
            ),
            Setting(
                "compression.gzip.level",
                \.gzipLevel,
                ValueType<Int>.level(-1...9).excluding(
                    0,
                    allowed: "1 to 9, or -1 for zlib's default"
                ),
                "Level at which the broker compresses with gzip."
            ),
            Setting(
                "compression.lz4.level",
                \.lz4Level,
                .level(1...17),
                "Level at which the broker compresses with lz4."
            ),
            Setting(
                "compression.zstd.level",
                \.zstdLevel,
                .level(-131_072...22),
                "Level at which the broker compresses with zstd."
            ),
            Setting(
                "log.cleanup.policy",
                \.cleanupPolicy,
                .cleanupPolicy,
                "What happens to old data: retention deletes it, compaction keeps each key's last record."
            ),
            Setting(
                "default.replication.path",
                \.replicationPath,
                .choice(["direct", "bucket"]),
                "How records reach the replicas in other racks, for topics that do not set replication.path."
            ),
            Setting(
                "log.message.timestamp.type",
                \.timestampType,
                .choice(["CreateTime", "LogAppendTime"]),
                "Whose clock stamps a record."
            ),
            Setting(
                "log.message.timestamp.before.max.ms",
                optional: \.timestampBeforeMaxMilliseconds,
                .duration(.milliseconds, 0...Int.max),
                "How far a CreateTime timestamp may lie before the broker's clock; else the topic's default."
            ),
            Setting(
                "log.message.timestamp.after.max.ms",
                optional: \.timestampAfterMaxMilliseconds,
                .duration(.milliseconds, 0...Int.max),
                "How far a CreateTime timestamp may lie after the broker's clock; else the topic's default."
            ),
        ]
    )

    private static let retention = SettingGroup(
        heading: "Retention and segments",
        settings: [
            Setting(
                "log.retention.ms",
                optional: \.logRetentionMilliseconds,
                .duration(.milliseconds, -1...Int.max),
                "Age at which data is deleted; wins over minutes and hours."
            ),
            Setting(
                "log.retention.minutes",
                optional: \.retentionMinutesInMilliseconds,
                .duration(.minutes, -1...Int(Int32.max)),
                "The same in minutes; wins over hours."
            ),
            Setting(
                "log.retention.hours",
                \.retentionHoursInMilliseconds,
                .duration(.hours, -1...Int(Int32.max)),
                "The same in hours."
            ),
            Setting(
                "log.retention.bytes",
                \.logRetentionBytes,
                unlimitedBytes,
                "Size of a partition at which its oldest data is deleted."
            ),
            Setting(
                "log.retention.check.interval.ms",
                \.broker.retentionCheckMilliseconds,
                .duration(.milliseconds, 1...Int(Int32.max)),
                "Time between two retention checks."
            ),
            Setting(
                "undo.retention.ms",
                \.undoRetentionMilliseconds,
                .duration(.milliseconds, 0...3_650 * 86_400_000),
                "How long deletions of topics, records and offsets can be undone; 0 makes them final at once. The cluster takes the value of a majority of its nodes."
            ),
            Setting(
                "log.background.bytes.per.second",
                \.broker.backgroundBytesPerSecond,
                .rate((64 << 10)...(1 << 40)),
                "Disk traffic of repairs, compaction and scrubbing together."
            ),
            Setting(
                "log.segment.write.mode",
                \.logSegmentWriteMode,
                .choice(["auto", "unbuffered", "buffered", "reuse"]),
                "How large batches reach their segments: past the page cache, through it, or over"
                    + " files that retention has dropped. With auto the node measures its disk."
                    + " The rounds on a saturated disk always use the page cache."
                    + " With auto and buffered, a backlog stays in it."
            ),
            Setting(
                "log.scrub.interval.ms",
                \.broker.scrubIntervalMilliseconds,
                .duration(.milliseconds, 0...3_650 * 86_400_000),
                "How often all segments and indexes are read and verified; 0 turns that off."
            ),
            Setting(
                "log.segment.bytes",
                \.logSegmentBytes,
                .bytes(1024...Int(Int32.max)),
                "Size at which a segment is closed and the next begun."
            ),
            Setting(
                "log.roll.ms",
                optional: \.logRollMilliseconds,
                .duration(.milliseconds, 1...Int.max),
                aliases: ["log.segment.ms"],
                "Age at which a segment is closed even if it is not full; wins over hours."
            ),
            Setting(
                "log.roll.hours",
                \.rollHoursInMilliseconds,
                .duration(.hours, 1...Int(Int32.max)),
                "The same in hours."
            ),
            Setting(
                "log.index.interval.bytes",
                \.logIndexIntervalBytes,
                .bytes(0...Int(Int32.max)),
                "Bytes of log between two entries of its index."
            ),
        ]
    )

    private static let groupsAndProducers = SettingGroup(
        heading: "Consumer groups and producers",
        settings: [
            Setting(
                "offsets.topic.num.partitions",
                \.broker.offsetsPartitions,
                partitions,
                "Partitions of __consumer_offsets; fixed once it exists."
            ),
            Setting(
                "transaction.state.log.num.partitions",
                \.broker.transactionPartitions,
                partitions,
                "Partitions of __transaction_state; fixed once it exists."
            ),
            Setting(
                "offsets.retention.minutes",
                \.groups.offsetsRetention,
                .duration(.minutes, 1...Int(Int32.max)),
                "How long the offsets of a group without members are kept."
            ),
            Setting(
                "offsets.retention.check.interval.ms",
                \.groups.retentionCheckInterval,
                .duration(.milliseconds, 1...Int(Int32.max)),
                "How often expired offsets, and empty groups without offsets, are removed; at least"
                    + " 100 ms apart. The first check is this long after the node's start."
            ),
            Setting(
                "offset.metadata.max.bytes",
                \.groups.offsetMetadataMaxBytes,
                .bytes(0...Int(Int32.max)),
                "Largest metadata a consumer may commit with an offset."
            ),
            Setting(
                "group.initial.rebalance.delay.ms",
                \.groups.initialRebalanceDelay,
                .duration(.milliseconds, 0...Int(Int32.max)),
                "How long an empty group waits for more members before its first rebalance."
            ),
            Setting(
                "group.min.session.timeout.ms",
                \.groups.minSessionTimeout,
                .duration(.milliseconds, 1...Int(Int32.max)),
                "Shortest session timeout a member may ask for."
            ),
            Setting(
                "group.max.session.timeout.ms",
                \.groups.maxSessionTimeout,
                .duration(.milliseconds, 1...Int(Int32.max)),
                "Longest session timeout a member may ask for."
            ),
            Setting(
                "group.max.size",
                \.groups.maxGroupSize,
                .count(1...Int(Int32.max)),
                "Members a group may have."
            ),
            Setting(
                "producer.id.expiration.ms",
                \.broker.producerExpirationMilliseconds,
                .duration(.milliseconds, 1...Int(Int32.max)),
                "How long an idle idempotent producer is remembered."
            ),
            Setting(
                "producer.id.expiration.check.interval.ms",
                optional: \.broker.producerCheckMilliseconds,
                .duration(.milliseconds, 1...Int(Int32.max)),
                "Idle producers expire in the check of retention, which runs at least this often."
            ),
            Setting(
                "producer.id.eviction.idle.ms",
                \.broker.producerEvictionIdleMilliseconds,
                .duration(.milliseconds, 1_000...Int(Int32.max)),
                "The same while memory for producers is short; keep it above the clients' delivery timeout."
            ),
        ]
    )

    private static let transactions = SettingGroup(
        heading: "Transactions",
        settings: [
            Setting(
                "transaction.max.timeout.ms",
                \.transactions.maxTimeout,
                .duration(.milliseconds, 1...Int(Int32.max)),
                "Longest transaction timeout a producer may ask for."
            ),
            Setting(
                "transactional.id.expiration.ms",
                \.transactions.idExpiration,
                .duration(.milliseconds, 1...Int(Int32.max)),
                "How long an unused transactional id without an open transaction is kept."
            ),
            Setting(
                "transaction.remove.expired.transaction.cleanup.interval.ms",
                \.transactions.expirationCheckInterval,
                .duration(.milliseconds, 1...Int(Int32.max)),
                "How often expired transactional ids are removed; at least 100 ms apart."
            ),
            Setting(
                "add.partitions.to.txn.retry.backoff.max.ms",
                \.transactions.maxHold,
                .duration(.milliseconds, 0...Int(Int32.max)),
                "How long a request waits for the producer's previous transaction to complete."
            ),
            Setting(
                "transaction.max.ids",
                \.transactions.maxIDs,
                .count(1...Int(Int32.max)),
                "Transactional ids per partition of __transaction_state."
            ),
            Setting(
                "transaction.max.open",
                \.transactions.maxOpenTransactions,
                .count(1...Int(Int32.max)),
                "Open transactions per partition of __transaction_state."
            ),
            Setting(
                "transaction.max.partitions",
                \.transactions.maxPartitionsPerTransaction,
                .count(1...25_000),
                "Partitions per transaction."
            ),
        ]
    )

    private static let admin = SettingGroup(
        heading: "Admin and metrics",
        settings: [
            Setting(
                "admin.addr",
                \.adminAddress,
                .adminAddress,
                "Address of the admin and metrics server; beyond this machine only with admin.token.file, or while clients authenticate."
            ),
            Setting(
                "admin.token.file",
                optional: \.adminTokenFile,
                .path("FILE", "a file"),
                "File whose first line is a token for /admin and /metrics, sent as 'Authorization: Bearer'; no ACL applies to it."
            ),
            Setting(
                "admin.allowed.hosts",
                optional: \.adminAllowedHosts,
                .hostNames,
                "For the console, and where no credentials are needed: names that a request's Host header may have, besides IP addresses, localhost, the machine's name and the node's configured addresses."
            ),
            Setting(
                "admin.password.login.enable",
                optional: \.adminPasswordLogin,
                .flag,
                "Let users log in on the admin port with their password. If it is not set, other machines reach that port and every SASL listener also requires a certificate, a password counts only with that certificate."
            ),
            Setting(
                "admin.login.listeners",
                optional: \.adminLoginListeners,
                .loginListeners,
                "The listeners whose OAuth tokens, Kerberos tickets and client certificates log in on the admin port; the first that admits a login gives its principal. By default those that are reached from wherever that port is, and those with TLS only if the login would not cross the network in the clear."
            ),
            Setting(
                "admin.console.enable",
                \.consoleIsEnabled,
                .flag,
                "Serve the console and its API on the admin port."
            ),
            Setting(
                "admin.console.writers",
                optional: \.consoleWritersChoice,
                .choice(["none", "users", "all"]),
                "Who may change the cluster through this node's console, within their ACLs: nobody, users who log in, or also anonymous callers. By default users if a Kafka listener takes their password without a certificate, and is on loopback only if the admin port is; otherwise only users who log in with more than a password. Only an explicit none also forbids resetting a consumer group's offsets."
            ),
            Setting(
                "metrics.max.series",
                \.broker.maxMetricSeries,
                .count(0...10_000_000),
                "Series of topics and groups in one scrape; those of abandoned groups, then of partitions, are left out first. The other metrics do not count."
            ),
            Setting(
                "metrics.max.client.series",
                \.broker.maxClientMetricSeries,
                .count(0...1_000_000),
                "Series in one scrape of the metrics that clients push."
            ),
            Setting(
                "telemetry.max.bytes",
                \.broker.telemetryMaxBytes,
                .bytes(1024...(16 << 20)),
                "The largest push of client metrics, before and after decompression."
            ),
        ] + AdminTLSOptions.settings
    )

    private static let kafka = SettingGroup(
        heading: "Kafka's environment",
        settings: [
            Setting(
                "kafka.env.enable",
                \.readsKafkaEnvironment,
                .flag,
                "Read the KAFKA_* variables of Kafka's container images; they win over the file, and CHRONIK_* variables over them."
            )
        ]
    )

    private static let logging = SettingGroup(
        heading: "Log lines",
        settings: [
            Setting(
                "log.level",
                \.logLevel,
                .logLevel,
                "Lowest level of the log lines on standard error."
            ),
            Setting(
                "log.format",
                \.logFormat,
                .logFormat,
                "Lines for people, or one JSON object a line."
            ),
        ]
    )
}

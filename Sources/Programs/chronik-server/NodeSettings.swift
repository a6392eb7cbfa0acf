import Broker
import BucketReplication
import ClusterMetadata
import Configuration
import ControlPlane
import Coordinators
import KafkaProtocol
import Links
import LogStorage
import NodeCore
import Platform
import RaftRuntime
import Security
import ServerDefaults
import TLS
import WriteAheadLog

/// Gives the node the option structs, and derives the settings that need a conversion.
enum NodeSettings {
    /// A shorter interval between periodic checks is accepted and reported, but not used.
    private static let minCheckMilliseconds: Milliseconds = 100

    static func make(_ configuration: ServerConfiguration) -> Node.Settings {
        let wal = WALConfiguration(
            directory: configuration.dataDirectory + "/wal",
            profile: WALProfile(rawValue: configuration.walProfile) ?? .medium,
            fileBytes: configuration.walFileBytes,
            totalBytes: configuration.walTotalBytes,
            syncs: !configuration.noFsync
        )
        var settings = Node.Settings(
            broker: broker(configuration),
            wal: wal,
            groups: groups(configuration)
        )
        settings.version = ChronikServer.version
        settings.links.options = configuration.links
        if configuration.isTrial {
            // The open admin port must not make the node connect to addresses of a caller's choice.
            settings.links.refusal =
                "a node of `chronik-server try` connects to no other cluster; for links, run"
                + " `chronik-server start`"
        }
        settings.rack = configuration.rack
        let store = configuration.objectStore
        settings.bucketReplication.minObjectBytes = store.replicationMinBytes
        settings.bucketReplication.sweepMilliseconds = store.replicationSweepMilliseconds
        settings.bucketReplication.timeoutMilliseconds = store.replicationTimeoutMilliseconds
        settings.transactions.options = configuration.transactions
        settings.transactions.options.expirationCheckInterval = max(
            minCheckMilliseconds,
            configuration.transactions.expirationCheckInterval
        )
        return settings
    }

    static func make(
        _ configuration: ClusterConfiguration
    ) throws(ConfigurationError) -> Node.Settings {
        var settings = make(configuration.server)
        let cluster = configuration.server.cluster
        settings.cluster = ClusterSettings(
            clusterID: configuration.name,
            nodes: configuration.nodes.map {
                .init(id: NodeID(Int32($0.id)), raft: $0.raftAddress)
            },
            raftListen: configuration.raftListenAddress,
            raftAdvertised: configuration.raftAdvertisedAddress,
            defaultReplicationFactor: Int16(configuration.defaultReplicationFactor),
            raft: raft(cluster)
        )
        let origins = configuration.server.origins
        let seeds = cluster.seeds ?? []
        settings.cluster?.seeds = seeds
        settings.cluster?.expectedID = origins["cluster.name"] == nil ? nil : configuration.name
        settings.cluster?.isNamed = origins["cluster.name"] != nil
        settings.cluster?.inheritsReplicationFactor = origins["default.replication.factor"] == nil
        // The default follows the replication factor, which a node that joins has yet to learn.
        if seeds.isEmpty || origins["min.insync.replicas"] != nil {
            settings.broker.brokerConfigs["min.insync.replicas"] =
                "\(configuration.minInSyncReplicas)"
        }
        settings.broker.reported = ReportedSettings.make(
            configuration.server,
            scopes: [.server, .cluster]
        )
        settings.cluster?.metadataAcknowledgement =
            cluster.metadataAcks == .leader ? .leader : .quorum
        settings.cluster?.replacesEmptyDisk = cluster.replacesEmptyDisk
        settings.cluster?.proxiesProduces = cluster.producesAreProxied
        let secrets = try cluster.secret.read()
        let isRequired = cluster.secret.isRequired
        let secret = secrets.isEmpty ? nil : SharedSecret(secrets, isRequired: isRequired)
        let isFramed = cluster.transport == .framed
        settings.cluster?.admitsByCertificate =
            configuration.tls == nil || !configuration.server.authenticationIsOn
            || secret?.isRequired == true
        settings.cluster?.dialer =
            isFramed
            ? FramedMemberDialer(secret: secret)
            : GRPCMemberDialer(secret: secret)
        settings.cluster?.makeWire = { wire in
            let security = CallSecurity(
                cluster: wire.clusterID,
                secret: secret,
                certificates: certificates(configuration, wire),
                clock: wire.platform.clock
            )
            return isFramed
                ? CallableFramedWire(wire, security: security) : GRPCWire(wire, security: security)
        }
        return settings
    }

    private static func certificates(
        _ configuration: ClusterConfiguration,
        _ wire: WireSettings
    ) -> CallSecurity.Certificates? {
        guard configuration.tls != nil else { return nil }
        guard let tls = wire.stage as? NodeTLS else {
            preconditionFailure("TLS asked for, and nothing to check certificates with")
        }
        wire.metrics.sampled(
            "raft_tls_certificate_expiry_timestamp_seconds",
            "The earliest expiry in this node's certificate chain, in seconds since 1970.",
            kind: .gauge
        ) { Double(tls.validUntil) }
        return .init(
            tls: tls,
            isForNodesOnly: configuration.server.authenticationIsOn
        )
    }

    private static func raft(_ cluster: Configuration.ClusterSettings) -> RaftConfig {
        var raft = RaftConfig()
        raft.tickMilliseconds = Int(cluster.heartbeatIntervalMilliseconds.rawValue)
        raft.heartbeatTicks = 1
        raft.electionTicks =
            Int(
                cluster.electionTimeoutMilliseconds.divided(
                    by: cluster.heartbeatIntervalMilliseconds
                )
            )
        raft.snapshotBytesPerSecond =
            cluster.snapshotBytesPerSecond == -1 ? .max : cluster.snapshotBytesPerSecond
        raft.maxSnapshotsSent = cluster.snapshotTransfers
        raft.maxSnapshotsReceived = cluster.snapshotTransfers
        return raft
    }

    private static func broker(_ configuration: ServerConfiguration) -> BrokerSettings {
        var broker = BrokerSettings()
        broker.options = configuration.broker
        broker.connection.options = configuration.connection
        broker.authorization = configuration.authorization
        broker.authorization.readsGroups = configuration.readsGroups
        broker.delegationTokens = configuration.delegationTokens
        broker.protection = configuration.protection
        broker.listeners = configuration.listeners
        broker.isTrial = configuration.isTrial
        broker.dataDirectory = configuration.dataDirectory
        broker.nodeID = NodeID(Int32(configuration.nodeID))
        if let level = configuration.maxFeatureLevel.flatMap({ FeatureLevel(rawValue: Int16($0)) })
        {
            broker.maxFeatureLevel = min(level, .newest)
        }
        broker.addressLimits.connections = configuration.listenerOptions.maxConnectionsPerAddress
        for limit in configuration.listenerOptions.addressLimits ?? [] {
            broker.addressLimits.overrides[limit.host] = limit.connections
        }
        broker.segmentWrites.mode = SegmentWriteMode(rawValue: configuration.logSegmentWriteMode)
        broker.directWrites.prefersWALWhileIdle = broker.segmentWrites.mode == nil
        broker.cleaner.backoffMilliseconds = max(
            minCheckMilliseconds,
            configuration.cleanerBackoffMilliseconds
        )
        broker.cleaner.keyMapBytes = configuration.keyMapBytes
        broker.waivedProtections = waivedProtections(configuration)
        broker.brokerConfigs = givenDefaults(configuration)
        broker.reported = ReportedSettings.make(configuration, scopes: [.server])
        return broker
    }

    private static func waivedProtections(_ configuration: ServerConfiguration) -> Set<Protection> {
        var waived: Set<Protection> = []
        if configuration.given["delete.topic.enable"] == "true" { waived.insert(.noTopicDeletion) }
        if configuration.protection.allowsAnonymousClients { waived.insert(.login) }
        if configuration.given["authorization.enable"] == "false" { waived.insert(.acls) }
        return waived
    }

    /// The settings of topics, groups, undo and the balancer that were given, by the names that brokers report.
    private static func givenDefaults(_ configuration: ServerConfiguration) -> [String: String] {
        let keys = Set(
            TopicConfigurationKey.all.compactMap(\.brokerKey) + [
                "undo.retention.ms", "offsets.retention.minutes", "auto.balance.enable",
                "auto.heal.after.ms",
            ]
        )
        let prefixes = BoundedGroupSetting.Family.allCases.map { "group.\($0)." }
        return configuration.given.filter { key, _ in
            keys.contains(key) || prefixes.contains { key.hasPrefix($0) }
        }
    }

    private static func groups(_ configuration: ServerConfiguration) -> GroupSettings {
        var groups = GroupSettings()
        groups.options = configuration.groups
        groups.options.retentionCheckInterval = max(
            minCheckMilliseconds,
            configuration.groups.retentionCheckInterval
        )
        groups.consumer = consumerGroups(configuration)
        return groups
    }

    private static func consumerGroups(
        _ configuration: ServerConfiguration
    ) -> ConsumerGroupSettings {
        let (options, timers) = (configuration.consumerGroups, configuration.groupOptions)
        var settings = ConsumerGroupSettings()
        settings.sessionTimeout = Int32(timers[.sessionTimeout(.consumer)].value)
        settings.heartbeatInterval = Int32(timers[.heartbeatInterval(.consumer)].value)
        settings.assignmentInterval = Int32(timers[.assignmentInterval(.consumer)].value)
        settings.maxSize = options.maxSize
        settings.assignors = options.assignors.compactMap(Assignor.init(rawValue:))
        settings.migrationPolicy = .init(rawValue: options.migrationPolicy) ?? .bidirectional
        return settings
    }
}

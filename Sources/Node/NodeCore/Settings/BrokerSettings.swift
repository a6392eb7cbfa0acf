import ClusterMetadata
import KafkaProtocol
import LogStorage
import Platform
import Security
import ServerDefaults

/// The settings of a broker: its ``options``, and what the program derives or only tests change.
package struct BrokerSettings: Sendable {
    package var options = BrokerOptions()
    /// At least one, with distinct names.
    package var listeners = [
        ListenerSettings(address: SocketAddress(host: "127.0.0.1", port: 9092))
    ]
    /// The address of the first listener.
    package var listen: SocketAddress {
        get { listeners[0].address }
        set { listeners[0].address = newValue }
    }
    /// `nil` unless a listener uses TLS.
    package var stores: (any DynamicStores)?
    /// The admin port as it is bound, for the `chronik` command; `nil` without one.
    package var adminURL: String?
    /// Where this node serves the schema registry, if it does.
    package var schemaRegistryURL: String?
    /// Whether `chronik-server try` runs it, with an admin port that has no login.
    package var isTrial = false
    package var dataDirectory = Defaults.dataDirectory
    package var nodeID = NodeID(Int32(Defaults.nodeID))
    /// The highest feature level that this node accepts; a value below the newest holds the cluster
    /// back.
    package var maxFeatureLevel = FeatureLevel.newest
    /// Set by a node that belongs to a cluster.
    package var defaultReplicationFactor: Int16 = 1
    /// Set by a node that belongs to a cluster.
    package var configuredNodes = 1
    package var maxPartitions = 100_000
    /// Memory for the newest batches of each loop; `nil` for its share of `options.memoryBytes`.
    package var cacheBytesPerLoop: Int?
    /// Memory for small WAL entries during recovery; `nil` for half of `options.memoryBytes`.
    package var recoveryBytes: Int?
    /// The file descriptors available for connections; this also caps a dynamic `max.connections`.
    package var connectionFiles = Int.max
    package var addressLimits = AddressLimits()
    /// Segment files that stay open for reading; as many again may be held by responses.
    package var maxOpenSegmentFiles = 4_096
    /// The total that ``StateMemory`` divides; `nil` for `options.memoryBytes`.
    package var stateBytes: Int?
    /// The fewest metadata records between two snapshots, which bound the replay at startup.
    ///
    /// A large snapshot is written less often.
    package var metadataSnapshotRecords: Int64 = 10_000
    /// For simulations: also reads the partitions that a fetch session skips, and compares.
    package var checksSkippedReads = false
    /// Per share group and partition, the records that wait in memory; more are read again when due.
    package var shareWaitingRecords = 20_000
    package var connection = ConnectionLimits()
    package var authorization = AuthorizationOptions()
    package var delegationTokens = DelegationTokenOptions()
    package var protection = ProtectionOptions()
    /// See ``NodePolicy/waived``.
    package var waivedProtections: Set<Protection> = []
    package var cleaner = CleanerSettings()
    package var directWrites = DirectWriteLimits()
    package var segmentWrites = SegmentWriteSettings()
    /// Broker-wide configuration as given, by Kafka's names.
    package var brokerConfigs: [String: String] = [:]
    /// The node's settings, for DescribeConfigs.
    package var reported: [ReportedSetting] = []

    package init() {}
}

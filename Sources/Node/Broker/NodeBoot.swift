import Backup
import ClusterMetadata
import ControlPlane
import Coordinators
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import RaftRuntime
import ServerDefaults
import WriteAheadLog

/// The resources that a start has opened, from which the layers are built; it lasts only for the
/// start.
struct NodeBoot {
    let settings: Node.Settings
    let platform: any HostPlatform
    let directory: DataDirectory
    let restoreFile: RestoreFile?
    let incarnation: UInt64
    let wal: GroupCommitWAL
    let recovered: RecoveredGroups
    /// `nil` on a standalone node.
    let network: ClusterNetwork?
    let metrics = MetricsRegistry()
    let published = PublishedImage()
    let conditions = NodeConditions()
    let calls = NodeCallRouter()
    let log = Logger("broker")

    var nodeID: NodeID { settings.broker.nodeID }
    /// The loop for everything that exists once per node.
    var loop: EventLoop { platform.loops[0] }
    var rollback: Rollback? { network?.admission.current.record.rollback }

    /// Locks the data directory and reads the WAL; this blocks.
    init(_ settings: Node.Settings, _ platform: any HostPlatform) async throws {
        let settings = settings.declaringOffsetsRetention
        self.settings = settings
        self.platform = platform
        var generator = platform.makeGenerator()
        // Before anything is written: a directory that is refused can be prepared again.
        restoreFile = try RestoreFile.read(in: settings.broker.dataDirectory, platform.files)
        try restoreFile?.check(settings.broker, objectStorage: settings.objectStorage)
        directory = try DataDirectory.open(
            settings.broker.dataDirectory,
            nodeID: settings.broker.nodeID,
            clusterID: settings.cluster?.clusterID,
            files: platform.files
        ) { KafkaUUID(from: &generator) }
        let members =
            settings.cluster?.knownMembers
            ?? ClusterDescription.read(in: settings.broker.dataDirectory, platform.files)?.list
            ?? MemberList()
        if members.hasRemoved(directory.directoryID) {
            throw NodeError.removed(settings.broker.nodeID)
        }
        let supported = settings.broker.maxFeatureLevel
        try directory.checkFeatureLevel(supported)
        incarnation = NodeIncarnation.number(
            startedAt: platform.clock.wall,
            supports: supported
        )
        let opened = try await RecoveredWAL.open(
            settings,
            on: platform,
            isNewDirectory: directory.isNew,
            generator: generator.fork(),
            metrics: metrics
        )
        (wal, recovered) = (opened.wal, opened.groups)
        let identification = NodeIdentification(
            properties: directory.properties,
            hasMetadata: recovered.has(MetadataPartition.groupID),
            file: GenerationFile(walDirectory: settings.wal.directory, files: platform.files),
            wal: wal,
            published: published,
            conditions: conditions
        )
        network = try settings.cluster.map { [metrics, incarnation, calls] cluster in
            try ClusterNetwork(
                cluster,
                nodeID: settings.broker.nodeID,
                directory: identification,
                members: members,
                incarnation: incarnation,
                router: calls,
                platform: platform,
                metrics: metrics
            )
        }
    }
}

extension Node.Settings {
    /// With the retention of offsets among the values that the node declares to the cluster, if it is set.
    fileprivate var declaringOffsetsRetention: Self {
        let key = RetentionDefault.offsets
        let value = RetentionDefault.offsetsValue(milliseconds: groups.options.offsetsRetention)
        guard value != key.builtIn || broker.brokerConfigs[key.brokerKey] != nil else {
            return self
        }
        var settings = self
        settings.broker.brokerConfigs[key.brokerKey] = value
        return settings
    }
}

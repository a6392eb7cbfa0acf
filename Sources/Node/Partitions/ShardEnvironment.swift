import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime
import ServerDefaults
import WriteAheadLog

/// The resources and settings that all shards of a node share.
package struct ShardEnvironment: Sendable {
    /// The number of event loops, each with one shard.
    package var loops = 1
    package let files: FileSystem
    package let dataDirectory: String
    package let quarantine: Quarantine
    package var conditions = NodeConditions()
    package let wal: GroupCommitWAL
    /// The worker that writes segments and opens partitions; each loop has its own.
    package var segmentWriter: SegmentWorker
    /// The worker that decompresses produced batches; loops may share one.
    package var codecWorker: CodecWorker
    /// The workers that read segments and the WAL; each loop has its own set.
    ///
    /// Fetches use all of them, so that one checks its batches while another waits for the disk.
    package var coldReaders: [Worker]
    package let replicaID: ReplicaID
    package let raft: RaftConfig
    /// The transport to the other nodes; `nil` on a standalone node.
    package var transport: (any RaftTransport)?
    package let budget: MemoryBudget
    let cacheBytesPerLoop: Int
    package let leaders: LeaderTable
    package let published: PublishedImage
    package let clusterClock: ClusterClock
    package let deletionActs: DeletionActs
    package let incoming: IncomingReplicas
    /// The interval between retention checks.
    package let retentionNanoseconds: Int64
    /// How long an idle idempotent producer is remembered.
    let producerMilliseconds: Int64
    package let log: Logger
    let makeGenerator: @Sendable () -> SeededGenerator
    /// The node-wide limits on snapshots; `nil` on a standalone node.
    package var snapshotLimits: SnapshotLimits?
    package var raftMetrics = RaftRuntimeMetrics()
    /// The limit on flushed entries that are kept for lagging replicas; `nil` means an eighth of
    /// the cache.
    var keptBytesPerLoop: Int?
    package var openFiles = OpenFileCache(limit: BrokerSettings().maxOpenSegmentFiles)
    package var diskBudget = DiskBudget(
        bytesPerSecond: BrokerSettings().options.backgroundBytesPerSecond
    )
    /// Returns the client for calls to other nodes; `nil` on a standalone node.
    package var calls: @Sendable () -> (any NodeCalls)? = { nil }
    package var stateMemory = StateMemory()
    package var shareWaitingRecords = BrokerSettings().shareWaitingRecords
    package var directWrites = DirectWriteLimits()
    package var writeRounds = WriteRoundSwitch(DirectWriteLimits().rounds)
    package var directWriteMetrics = DirectWriteMetrics()
    package let flushMeter = FlushMeter()
    package var segmentDisk: SegmentDisk?
    package var checkedRanges: CheckedRanges?
    /// The node-wide count of produced records, excluding internal topics.
    package let producedRecords = Counter()

    package init(
        files: FileSystem,
        dataDirectory: String,
        quarantine: Quarantine,
        wal: GroupCommitWAL,
        segmentWriter: SegmentWorker,
        codecWorker: CodecWorker,
        coldReaders: [Worker],
        replicaID: ReplicaID,
        raft: RaftConfig,
        transport: (any RaftTransport)?,
        budget: MemoryBudget,
        cacheBytesPerLoop: Int,
        leaders: LeaderTable,
        published: PublishedImage,
        clusterClock: ClusterClock,
        retentionNanoseconds: Int64,
        producerMilliseconds: Int64,
        log: Logger,
        makeGenerator: @escaping @Sendable () -> SeededGenerator
    ) {
        self.files = files
        self.dataDirectory = dataDirectory
        self.quarantine = quarantine
        self.wal = wal
        self.segmentWriter = segmentWriter
        self.codecWorker = codecWorker
        self.coldReaders = coldReaders
        self.replicaID = replicaID
        self.raft = raft
        self.transport = transport
        self.budget = budget
        self.cacheBytesPerLoop = cacheBytesPerLoop
        self.leaders = leaders
        self.published = published
        self.clusterClock = clusterClock
        deletionActs = DeletionActs(nodeID: leaders.nodeID, published: published)
        incoming = IncomingReplicas(log: log, clock: clusterClock.system)
        self.retentionNanoseconds = retentionNanoseconds
        self.producerMilliseconds = producerMilliseconds
        self.log = log
        self.makeGenerator = makeGenerator
    }

    /// The dynamic value that currently overrides a setting of this node, if any.
    package func dynamicValue(of setting: DynamicSetting) -> Int? {
        published.read { $0.number(of: setting, on: leaders.nodeID) }
    }

    func featureLevel() -> FeatureLevel { published.read { $0.featureLevel } }

    /// The format that the feature level allows logs to write and send.
    package func logFormat() -> LogFormat {
        let level = featureLevel()
        if level >= .level5 { return .level5 }
        return level >= .level3 ? .level3 : level >= .level2 ? .level2 : .initial
    }

    package var coldReader: Worker { coldReaders[0] }

    func coldReader(of groupID: UInt64) -> Worker {
        // The remainder by `loops` is the same for all groups of a loop.
        coldReaders[Int(groupID / UInt64(loops) % UInt64(coldReaders.count))]
    }

    /// `id` is a ``Partition/directory``.
    func directory(of id: TopicPartition) -> PartitionDirectory {
        PartitionDirectory(
            path: "\(dataDirectory)/topics/\(id.topic)-\(id.partition)",
            files: files,
            openFiles: openFiles,
            // Startup does not cut off the bytes after the last batch of an internal topic.
            disk: InternalTopic(rawValue: id.topic) == nil ? segmentDisk : nil
        )
    }
}

/// A group's state as recovered from the WAL, before it is handed to its loop.
package typealias RecoveredGroup = WALRaftStorage

extension EffectiveTopicConfiguration {
    /// False for a mirror, whose log start follows the source's, since their segments and sizes
    /// differ.
    package var hasOwnRetention: Bool { !mirror.isUnpromoted }
}

extension LogConfiguration {
    /// Internal topics have no retention, whatever their configuration, because the broker reads
    /// them from the start.
    init(
        _ topic: EffectiveTopicConfiguration,
        of id: TopicPartition,
        in environment: ShardEnvironment,
        remoteStorage: (any RemoteStorage)?
    ) {
        let isKeptWhole = InternalTopic(rawValue: id.topic) != nil
        // While a shortened retention can be undone, it only hides records.
        func limit(_ own: Int64, kept: Int64?) -> Int64 {
            let kept = kept ?? own
            return isKeptWhole || !topic.hasOwnRetention || min(own, kept) < 0 ? -1 : max(own, kept)
        }
        self.init(
            segmentBytes: topic.segmentBytes,
            segmentMilliseconds: topic.segmentMilliseconds,
            indexIntervalBytes: topic.indexIntervalBytes,
            indexBytes: topic.indexBytes,
            retentionBytes: limit(topic.retentionBytes, kept: topic.undo.retention?.bytes),
            retentionMilliseconds: limit(
                topic.retentionMilliseconds,
                kept: topic.undo.retention?.milliseconds
            ),
            producerMilliseconds: environment.dynamicValue(of: .producerExpiration).map {
                Int64($0)
            } ?? environment.producerMilliseconds
        )
        guard !isKeptWhole else { return }
        isCompacted = topic.compaction != nil
        latestAct = topic.undo.acts.last ?? 0
        if topic.tiering.mode == .uploading { remoteStorage?.configure(&self, for: topic.tiering) }
    }
}

import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime
import ServerDefaults
import WriteAheadLog

/// What the shards of a node share.
package struct ShardEnvironment: Sendable {
    /// Each has a shard.
    package var loops = 1
    package let files: FileSystem
    package let dataDirectory: String
    package let quarantine: Quarantine
    package var conditions = NodeConditions()
    package let wal: GroupCommitWAL
    /// Segments are written and partitions opened here, those of each loop on a worker of its own.
    package var segmentWriter: SegmentWorker
    /// Produced batches are decompressed here; loops may share one.
    package var codecWorker: CodecWorker
    /// Segments and the WAL are read here; each loop has its own.
    ///
    /// Fetches use all of them, so that one checks its batches while another waits for the disk.
    package var coldReaders: [Worker]
    package let replicaID: ReplicaID
    package let raft: RaftConfig
    /// To the other nodes; `nil` where there are none.
    package let transport: (any RaftTransport)?
    package let budget: MemoryBudget
    let cacheBytesPerLoop: Int
    package let leaders: LeaderTable
    package let published: PublishedImage
    package let clusterClock: ClusterClock
    package let deletionActs: DeletionActs
    /// Between two looks at retention.
    package let retentionNanoseconds: Int64
    /// How long an idle idempotent producer is remembered.
    let producerMilliseconds: Int64
    package let log: Logger
    let makeGenerator: @Sendable () -> SeededGenerator
    /// Of the whole node; `nil` where there are no others.
    package var snapshotLimits: SnapshotLimits?
    package var raftMetrics = RaftRuntimeMetrics()
    /// Bytes of entries kept for replicas that lag although segments have them; `nil`: an eighth of
    /// the cache.
    var keptBytesPerLoop: Int?
    package var openFiles = OpenFileCache(limit: BrokerSettings().maxOpenSegmentFiles)
    package var diskBudget = DiskBudget(
        bytesPerSecond: BrokerSettings().options.backgroundBytesPerSecond
    )
    /// To ask the other nodes; `nil` where there are none.
    package var calls: @Sendable () -> (any NodeCalls)? = { nil }
    package var stateMemory = StateMemory()
    package var shareWaitingRecords = BrokerSettings().shareWaitingRecords
    package var directWrites = DirectWriteLimits()
    package var directWriteMetrics = DirectWriteMetrics()
    package var segmentDisk: SegmentDisk?
    /// Of the whole node, without those of internal topics.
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
        self.retentionNanoseconds = retentionNanoseconds
        self.producerMilliseconds = producerMilliseconds
        self.log = log
        self.makeGenerator = makeGenerator
    }

    /// What overrides a setting of this node now, if anything does.
    package func dynamicValue(of setting: DynamicSetting) -> Int? {
        published.read { $0.number(of: setting, on: leaders.nodeID) }
    }

    func featureLevel() -> FeatureLevel { published.read { $0.featureLevel } }

    /// What the feature level allows logs to write and send.
    package func logFormat() -> LogFormat {
        let level = featureLevel()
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
            // A start does not cut what follows the batches of an internal topic.
            disk: InternalTopic(rawValue: id.topic) == nil ? segmentDisk : nil
        )
    }
}

/// What the WAL remembered of a group, on its way to the loop that will own it.
package typealias RecoveredGroup = WALRaftStorage

extension EffectiveTopicConfiguration {
    /// The start of a mirror follows its source's, whose segments and sizes are not ours.
    package var hasOwnRetention: Bool { !mirror.isUnpromoted }
}

extension LogConfiguration {
    /// The broker's own topics are kept whole, whatever their configuration says: it reads them from
    /// their start.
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

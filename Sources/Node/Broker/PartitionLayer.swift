import Backup
import BucketReplication
import ControlPlane
import Coordination
import KafkaMessages
import KafkaProtocol
import LogMaintenance
import LogStorage
import Mirroring
import NodeCore
import ObjectStorage
import PartitionStates
import Partitions
import Platform
import Raft
import RaftRuntime
import RaftTransport
import Registry
import ServerDefaults
import WriteAheadLog
import WriteCaching

/// The shards, each with the features that observe its partitions.
struct PartitionLayer: Sendable {
    /// The environment of the first loop.
    let environment: ShardEnvironment
    let features: MaintenanceEnvironment
    let verifier: TransactionVerifier
    let restorer: PartitionRestorer
    let schemas = SchemaTable()
    /// `nil` on a standalone node.
    let replication: BucketReplication?
    private let elections: ElectionLog?
    private(set) var maintenance: [ShardMaintenance] = []
    private var shardMirrors: [ShardMirrors] = []

    var mirrors: NodeMirrors { NodeMirrors(shardMirrors, published: environment.published) }
    var shards: [PartitionShard] { maintenance.map(\.shard) }

    init(_ boot: NodeBoot) async {
        let (broker, platform) = (boot.settings.broker, boot.platform)
        environment = ShardEnvironment(boot)
        verifier = TransactionVerifier(
            nodeID: boot.nodeID,
            published: boot.published,
            loop: boot.loop,
            calls: environment.calls
        )
        let storage = boot.settings.objectStorage.map {
            NodeObjectStorage(
                $0,
                memoryBytes: broker.options.memoryBytes,
                on: platform,
                metrics: boot.metrics
            )
        }
        features = MaintenanceEnvironment(
            broker,
            objectStorage: storage,
            metrics: boot.metrics,
            loop: boot.loop
        )
        restorer = PartitionRestorer(bucket: storage?.bucket, in: environment, on: boot.loop)
        replication = boot.network.map { [environment] network in
            BucketReplication(
                boot.settings.bucketReplication,
                storage: storage.map { ($0.settings.store, $0.bucket) },
                network: network,
                environment: environment,
                calls: boot.calls,
                on: platform,
                metrics: boot.metrics
            )
        }
        elections = boot.network.map { _ in ElectionLog(loop: boot.loop) }
        boot.settings.startup.watch(boot.network, environment.leaders)

        let count = CodecWorker.count(
            loops: platform.loops.count,
            memoryBytes: broker.options.memoryBytes
        )
        let codecWorkers =
            [environment.codecWorker]
            + (1..<count).map { _ in CodecWorker(platform.makeWorker(name: "codecs")) }
        for loop in platform.loops {
            var own = environment
            own.codecWorker = codecWorkers[loop.index % count]
            let transport = replication?.makeTransport()
            own.transport = transport
            if loop.index > 0 {
                own.segmentWriter = SegmentWorker(
                    on: platform,
                    writerCount: environment.segmentWriter.writerCount
                )
                own.coldReaders = makeColdReaders(on: platform)
            }
            let shard = await withUnsafeContinuation { continuation in
                loop.execute { [own] in
                    continuation.resume(
                        returning: PartitionShard(loop: loop, environment: own)
                    )
                }
            }
            maintenance.append(await addFeatures(to: shard, transport, on: platform))
            shardMirrors.append(await ShardMirrors(of: shard))
        }
        ShardMaintenance.registerCalls(
            of: maintenance,
            environment: environment,
            on: boot.loop,
            in: boot.calls
        )
    }

    /// Must be called before any partition starts.
    private func addFeatures(
        to shard: isolated PartitionShard,
        _ transport: ShardTransport?,
        on platform: any HostPlatform
    ) -> ShardMaintenance {
        shard.features.states = RegisteredStates.all
        shard.features.transactionVerifier = verifier
        shard.features.schemaValidator = schemas
        shard.features.leadershipGates.append(restorer)
        ShardCaching.register(with: shard, on: platform)
        if let transport { shard.features.add(transport) }
        if let elections { shard.features.add(elections) }
        let maintenance = ShardMaintenance(of: shard, in: features)
        shard.startSweeping()
        return maintenance
    }
}

private func makeColdReaders(on platform: any HostPlatform) -> [Worker] {
    (0..<2).map { _ in platform.makeWorker(name: "cold-reads") }
}

extension ShardEnvironment {
    fileprivate init(_ boot: NodeBoot) {
        let (broker, platform) = (boot.settings.broker, boot.platform)
        var raft = boot.settings.cluster?.raft ?? RaftConfig()
        // Only the metadata decides who votes.
        raft.promotesLearners = false
        self.init(
            files: platform.files,
            dataDirectory: broker.dataDirectory,
            quarantine: Quarantine(dataDirectory: broker.dataDirectory, files: platform.files),
            wal: boot.wal,
            segmentWriter: SegmentWorker(
                on: platform,
                writerCount: broker.directWrites.parallelWrites
            ),
            codecWorker: CodecWorker(platform.makeWorker(name: "codecs")),
            coldReaders: makeColdReaders(on: platform),
            replicaID: ReplicaID(node: broker.nodeID),
            raft: raft,
            transport: boot.network?.transport,
            budget: MemoryBudget(limit: broker.options.memoryBytes),
            cacheBytesPerLoop: broker.cacheBytesPerLoop
                ?? max(1 << 20, broker.options.memoryBytes / 2 / platform.loops.count),
            leaders: LeaderTable(nodeID: broker.nodeID),
            published: boot.published,
            clusterClock: ClusterClock(platform.clock),
            retentionNanoseconds: .milliseconds(
                max(
                    100,
                    min(
                        broker.options.retentionCheckMilliseconds,
                        broker.options.producerCheckMilliseconds ?? .max
                    )
                )
            ),
            producerMilliseconds: broker.options.producerExpirationMilliseconds,
            log: boot.log,
            makeGenerator: { platform.makeGenerator() }
        )
        loops = platform.loops.count
        conditions = boot.conditions
        incoming.report(to: conditions, boot.metrics)
        snapshotLimits = SnapshotLimits(raft)
        raftMetrics = RaftRuntimeMetrics(in: boot.metrics, nodeID: broker.nodeID.rawValue)
        openFiles = OpenFileCache(limit: broker.maxOpenSegmentFiles)
        diskBudget = DiskBudget(bytesPerSecond: broker.options.backgroundBytesPerSecond)
        calls = { [weak network = boot.network] in network }
        stateMemory = StateMemory(broker, in: boot.metrics)
        directWrites = broker.directWrites
        writeRounds = WriteRoundSwitch(broker.directWrites.rounds)
        shareWaitingRecords = broker.shareWaitingRecords
        directWriteMetrics = DirectWriteMetrics(in: boot.metrics)
        checkedRanges = CheckedRanges(clock: platform.clock, metrics: boot.metrics)
        segmentDisk = SegmentDisk(
            broker.segmentWrites,
            clock: platform.clock,
            worker: platform.makeWorker(name: "segment-free"),
            metrics: boot.metrics
        )
        quarantine.measure()
    }
}

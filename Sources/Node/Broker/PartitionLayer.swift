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
import Tables
import WriteAheadLog
import WriteCaching

/// The shards, each with the features that observe its partitions.
struct PartitionLayer: Sendable {
    let localNode: LocalNode
    /// With the workers of the first loop.
    let dataDisk: DataDisk
    let memory: NodeMemory
    let writing: SegmentWriting
    let features: MaintenanceEnvironment
    let verifier: TransactionVerifier
    let restorer: PartitionRestorer
    let schemas = SchemaTable()
    let tableHold: TableHold
    /// `nil` on a standalone node.
    let replication: BucketReplication?
    private let elections: ElectionLog?
    private(set) var maintenance: [ShardMaintenance] = []
    private var shardMirrors: [ShardMirrors] = []

    var mirrors: NodeMirrors { NodeMirrors(shardMirrors, published: localNode.published) }
    var shards: [PartitionShard] { maintenance.map(\.shard) }

    init(_ boot: NodeBoot) async {
        let (broker, platform) = (boot.settings.broker, boot.platform)
        localNode = LocalNode(
            loops: platform.loops.count,
            leaders: LeaderTable(nodeID: broker.nodeID),
            published: boot.published,
            clusterClock: ClusterClock(platform.clock),
            calls: { [weak network = boot.network] in network },
            conditions: boot.conditions,
            log: boot.log
        )
        tableHold = TableHold(boot.published)
        localNode.incoming.report(to: boot.conditions, boot.metrics)
        dataDisk = DataDisk(broker, wal: boot.wal, on: platform, metrics: boot.metrics)
        memory = NodeMemory(broker, loops: localNode.loops, metrics: boot.metrics)
        writing = SegmentWriting(broker.directWrites, metrics: boot.metrics)
        verifier = TransactionVerifier(
            nodeID: boot.nodeID,
            published: boot.published,
            loop: boot.loop,
            calls: localNode.calls
        )
        let storage = boot.settings.objectStorage.map {
            NodeObjectStorage(
                $0,
                memoryBytes: broker.options.memoryBytes,
                on: platform,
                metrics: boot.metrics
            )
        }
        if let storage { boot.conditions.watch(storage.bucket.pacer) }
        features = MaintenanceEnvironment(
            broker,
            objectStorage: storage,
            metrics: boot.metrics,
            loop: boot.loop
        )
        restorer = PartitionRestorer(
            bucket: storage?.bucket,
            in: localNode,
            dataDisk: dataDisk,
            on: boot.loop
        )
        replication = boot.network.map { [localNode, memory] network in
            BucketReplication(
                boot.settings.bucketReplication,
                storage: storage.map { ($0.settings.store, $0.bucket) },
                network: network,
                localNode: localNode,
                memory: memory,
                calls: boot.calls,
                on: platform,
                metrics: boot.metrics
            )
        }
        elections = boot.network.map { _ in ElectionLog(loop: boot.loop) }
        boot.settings.startup.watch(boot.network, localNode.leaders)

        let count = CodecWorker.count(
            loops: platform.loops.count,
            memoryBytes: broker.options.memoryBytes
        )
        let codecWorkers = (0..<count).map { _ in CodecWorker(platform.makeWorker(name: "codecs")) }
        var raft = ShardRaft(
            boot.settings.cluster?.raft ?? RaftConfig(),
            nodeID: broker.nodeID,
            on: platform,
            metrics: boot.metrics
        )
        for loop in platform.loops {
            let transport = replication?.makeTransport()
            raft.transport = transport
            let disk = loop.index == 0 ? dataDisk : dataDisk.withOwnWorkers(on: platform)
            let shard = await withUnsafeContinuation { continuation in
                loop.execute { [localNode, memory, writing, raft] in
                    let shard = PartitionShard(
                        loop: loop,
                        localNode: localNode,
                        dataDisk: disk,
                        memory: memory,
                        writing: writing,
                        raft: raft,
                        expiry: ExpirySettings(broker),
                        codecWorker: codecWorkers[loop.index % count]
                    )
                    continuation.resume(returning: shard)
                }
            }
            maintenance.append(await addFeatures(to: shard, transport, on: platform))
            shardMirrors.append(await ShardMirrors(of: shard))
        }
        ShardMaintenance.registerCalls(
            of: maintenance,
            localNode: localNode,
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
        shard.features.recordHolds.append(tableHold)
        ShardCaching.register(with: shard, on: platform)
        if let transport { shard.features.add(transport) }
        if let elections { shard.features.add(elections) }
        let maintenance = ShardMaintenance(of: shard, in: features)
        shard.startSweeping()
        return maintenance
    }
}

import Backup
import ControlPlane
import LogMaintenance
import NodeCore
import Partitions
import Platform
import Tables
import Undo

/// The services that list, undo and purge acts, and keep them within their time and space limits.
struct UndoLayer: Sendable {
    let service: UndoService
    let forecasts: ForecastService
    let remains: RemainsPurge
    private let keeper: UndoKeeper
    private let saver: PositionSaver
    private let monitor: KeptSpaceMonitor
    private let diskWarning: DiskWarning

    init(
        _ boot: NodeBoot,
        _ partitions: PartitionLayer,
        _ control: ControlLayer,
        _ coordination: CoordinationLayer,
        follower: TopologyFollower,
        gate: ProduceGate,
        recoveryPoints: RecoveryPointService?,
        tables: TableEraser
    ) async {
        let (cluster, calls) = (control.cluster, boot.calls)
        let worker = boot.platform.makeWorker(name: "free-space")
        forecasts = ForecastService(
            cluster: cluster,
            groups: coordination.groups,
            worker: worker,
            calls: calls
        )
        let parts = UndoParts(
            records: KeptRecords(cluster: cluster, calls: calls),
            positions: SavedPositions(
                cluster: cluster,
                groups: coordination.groups,
                shares: coordination.shares,
                calls: calls
            ),
            markers: coordination.markers,
            copies: await CompactionCopies(
                cluster: cluster,
                maintenance: partitions.maintenance,
                calls: calls
            ),
            eraser: Eraser(
                cluster: cluster,
                maintenance: partitions.maintenance,
                storage: partitions.features.objectStorage,
                recoveryPoints: recoveryPoints,
                tables: tables,
                staticConfigs: boot.settings.broker.brokerConfigs,
                isSettled: { await follower.isSettled },
                calls: calls
            ),
            forecasts: forecasts
        )
        service = UndoService(cluster: cluster, parts: parts)
        remains = RemainsPurge(cluster: cluster, parts: parts)
        keeper = UndoKeeper(cluster: cluster, parts: parts)
        saver = PositionSaver(cluster: cluster, parts: parts)
        cluster.localNode.deletionActs.connect(positions: saver)
        monitor = KeptSpaceMonitor(
            cluster: cluster,
            droppedPositions: coordination.droppedPositions,
            gate: gate,
            worker: worker,
            metrics: boot.metrics
        )
        diskWarning = DiskWarning(cluster: cluster, worker: worker, metrics: boot.metrics)
        for shard in cluster.shards {
            _ = await FormerMirrors(of: shard, metadata: cluster.metadata)
            _ = await KeptJobsRelease(of: shard, parts: parts)
        }
        await keeper.start()
        await monitor.start()
        await diskWarning.start()
    }

    func stop() async {
        await keeper.stop()
        await monitor.stop()
        await diskWarning.stop()
    }
}

extension TableEraser: TableErasure {}

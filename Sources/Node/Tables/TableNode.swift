import ClusterMetadata
import ControlPlane
import Iceberg
import NodeClient
import NodeCore
import Partitions
import Platform
import Registry

/// The parts of a node that all its tables share.
final class TableNode: @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    let cluster: ClusterState
    let options: TableOptions
    let logs: TableLogs
    let registry: RegistryService
    let eraser: TableEraser
    let hold: TableHold
    let memory: TableMemory
    let workers: TableWorkers
    let sweeps = Turns(1)
    let commits: Counter
    var isStopped = false
    /// While true, no table in the data directory grows; the segments may have another volume.
    var isDirectoryShort = false

    init(
        _ parts: TableService.Parts,
        _ options: TableOptions,
        metrics: MetricsRegistry,
        on platform: any HostPlatform
    ) {
        (cluster, registry, eraser, hold) = (
            parts.cluster, parts.registry, parts.eraser, parts.hold
        )
        logs = TableLogs(cluster, calls: parts.calls)
        memory = TableMemory(memoryBytes: parts.memoryBytes)
        var options = options
        // A merge holds its inputs and its output.
        options.upkeep.mergeBytes = min(
            options.upkeep.mergeBytes,
            Int64(memory.bytes(of: .large) / 2)
        )
        self.options = options
        workers = TableWorkers(on: platform)
        commits = metrics.counter(
            "chronik_table_commits_total",
            "Versions of tables that this node has committed."
        )
    }

    var image: MetadataImage { cluster.image }
    var clock: ClusterClock { cluster.localNode.clusterClock }
    var stores: TableStores { eraser.stores }
    var points: PointVersions? { eraser.points }

    var now: MonotonicTime {
        cluster.loop.preconditionInEventLoop()
        return cluster.loop.clock.monotonic
    }
}

/// An eighth of `memory.bytes`, for which the tables take turns; between commits a table holds nothing.
struct TableMemory {
    enum Size { case small, large }

    /// Beside its rows, a commit holds a megabyte of batches and the table's metadata.
    private static let overheadBytes = 2 << 20
    private static let smallBytes = 2 << 20

    let totalBytes: Int
    private let largeBytes: Int
    private let small: Turns
    private let large: Turns

    init(memoryBytes: Int) {
        let share = memoryBytes / 8
        totalBytes = share
        largeBytes = min(128 << 20, max(Self.smallBytes, share / 4 * 3 - Self.overheadBytes))
        small = Turns(min(32, max(1, share / 4 / (Self.smallBytes + Self.overheadBytes))))
        large = Turns(max(1, share / 4 * 3 / (largeBytes + Self.overheadBytes)))
    }

    /// For the rows of a commit, or the files of a merge.
    func bytes(of size: Size) -> Int { size == .small ? Self.smallBytes : largeBytes }

    func turns(of size: Size) -> Turns { size == .small ? small : large }
}

/// The threads that convert and merge, one for two event loops; each starts when it is first needed.
final class TableWorkers {
    private let platform: any HostPlatform
    private var workers: [Worker] = []
    private var last = 0

    init(on platform: any HostPlatform) { self.platform = platform }

    func next() -> Worker {
        last = (last + 1) % max(1, platform.loops.count / 2)
        while workers.count <= last { workers.append(platform.makeWorker(name: "tables")) }
        return workers[last]
    }

    /// A random positive number.
    func nextAttempt() -> Int64 { Int64.random(in: 1...Int64.max, using: &generator) }

    private lazy var generator = platform.makeGenerator()
}

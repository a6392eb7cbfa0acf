import ClusterMetadata
import ControlPlane
import KafkaWire
import NodeClient
import NodeCore
import Partitions
import Platform
import Registry
import Security

/// Runs a ``TableWriter`` for each table that this node writes; without tables it does nothing.
package final class TableService: @unchecked Sendable {
    // Unchecked: confined to the first event loop.
    /// What tables use of a node.
    package struct Parts {
        let cluster: ClusterState
        let calls: LongCalls
        let registry: RegistryService
        let eraser: TableEraser
        let hold: TableHold
        let memoryBytes: Int

        package init(
            cluster: ClusterState,
            calls: LongCalls,
            registry: RegistryService,
            eraser: TableEraser,
            hold: TableHold,
            memoryBytes: Int
        ) {
            (self.cluster, self.calls, self.registry) = (cluster, calls, registry)
            (self.eraser, self.hold, self.memoryBytes) = (eraser, hold, memoryBytes)
        }
    }

    /// The metadata service retains its observers.
    private struct Observer: MetadataObserver {
        weak var service: TableService?

        func imageChanged(_ delta: MetadataDelta, in metadata: MetadataService) {
            service?.follow(delta.createdTopics + delta.reconfiguredTopics)
        }
    }

    private enum State { case idle, ticking, stopped }

    static let tick = Nanoseconds.milliseconds(200)
    private static let ticksPerReport = 5

    package let reports: TableReports
    private let node: TableNode
    private let monitor: TableMonitor
    /// The topics that have a table or ask for one, in a fixed order, which the simulator needs.
    private var topics: [KafkaUUID] = []
    private var knownTables = 0
    private var writers: [KafkaUUID: TableWriter] = [:]
    private var state = State.idle
    private var ticks = 0
    private var isMeasuring = false

    package init(
        _ parts: Parts,
        _ options: TableOptions,
        metrics: MetricsRegistry,
        on platform: any HostPlatform
    ) {
        node = TableNode(parts, options, metrics: metrics, on: platform)
        monitor = TableMonitor(conditions: parts.cluster.localNode.conditions, metrics: metrics)
        reports = TableReports(node, monitor: monitor)
    }

    package func start(calls: NodeCallRouter) async {
        calls.register(node.eraser)
        calls.register(reports)
        await node.cluster.metadata.addObserver(Observer(service: self))
        node.cluster.loop.execute { [self] in follow(node.image.storedTopics) }
    }

    /// A commit that is under way may still end; it is as safe to interrupt as by a crash.
    package func stop() {
        node.cluster.loop.execute { [self] in
            (state, writers, node.isStopped) = (.stopped, [:], true)
        }
    }

    /// Hides the table under an act, and turns its topic's `iceberg.mode` off; callers check the ACLs.
    ///
    /// `client` is `nil` for a caller whom no ACL binds.
    package func delete(
        _ table: TopicTable,
        by principal: Principal,
        for client: ClientIdentity?
    ) async throws(MetadataError) {
        var command = MetadataCommand(.table(.delete(folder: table.folder)))
        command.principal = principal.description
        try await node.cluster.metadata.write(command, for: client).requireDone()
    }

    private func follow(_ changed: [MetadataImage.Topic]) {
        node.cluster.loop.preconditionInEventLoop()
        let tables = node.image.tables
        var found = changed.filter { $0.writesTable || !tables.all(of: $0.id).isEmpty }.map(\.id)
        if exchange(&knownTables, with: tables.count) != tables.count {
            found += tables.all.map(\.topicID)
        }
        if !found.isEmpty { topics = (topics + found).distinct { $0 } }
        guard state == .idle, !topics.isEmpty else { return }
        state = .ticking
        node.cluster.loop.execute { [weak self] in self?.check() }
    }

    private func check() {
        guard state == .ticking else { return }
        let image = node.image
        topics.removeAll {
            image.storedTopic($0)?.writesTable != true && image.tables.all(of: $0).isEmpty
        }
        var own: [KafkaUUID: TableWriter] = [:]
        var hasEndingTables = false
        for id in topics {
            hasEndingTables = hasEndingTables || image.tables.all(of: id).contains { !$0.keepsRows }
            guard let topic = image.storedTopic(id),
                node.writer(of: id, in: image) == node.cluster.nodeID
            else { continue }
            own[id] = writers[id] ?? TableWriter(of: id, on: node)
            // The first commit must know whether the disk has space.
            if ticks > 0 { own[id]?.check(topic, in: image) }
        }
        if own.isEmpty != writers.isEmpty { reserveCache(own.isEmpty ? 0 : node.memory.totalBytes) }
        writers = own
        if hasEndingTables { node.eraser.check() }
        if ticks.isMultiple(of: Self.ticksPerReport) || topics.isEmpty {
            monitor.update(topics.compactMap { own[$0]?.reading(in: image) })
            measureDisk()
        }
        ticks += 1
        guard !topics.isEmpty else { return (state, ticks) = (.idle, 0) }
        _ = node.cluster.loop.schedule(in: Self.tick) { [weak self] in self?.check() }
    }

    /// The cache of flushed batches grows to its budget, so the tables' memory must come out of it.
    private func reserveCache(_ bytes: Int) {
        let shards = node.cluster.shards
        let share = bytes / shards.count
        for shard in shards { shard.loop.execute { shard.onLoop { $0.reserveCache(share) } } }
    }

    private func measureDisk() {
        guard !exchange(&isMeasuring, with: true) else { return }
        Task(executorPreference: node.cluster.loop) { [self] in
            let disk = node.cluster.dataDisk
            let space = await DiskSpace.measure(in: disk, on: disk.coldReader)
            let ofTables = await disk.coldReader.run {
                [files = disk.files, root = disk.dataDirectory] in
                let path = root + "/" + DirectoryLayout.tablesName
                return (try? DiskSpace(at: files.exists(path) ? path : root, in: files)) ?? .unknown
            }
            let isDiskFull = await node.cluster.status().isDiskFull
            node.isDirectoryShort = ofTables.free < ofTables.reserve || isDiskFull
            let isShort = space.free < space.reserve || isDiskFull
            if exchange(&node.hold.isDiskShort, with: isShort) != isShort, isShort {
                for shard in node.cluster.shards { await shard.requestEarlyRetention() }
            }
            isMeasuring = false
        }
    }
}

import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Raft
import RaftRuntime
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import Coordination
@testable import LogMaintenance
@testable import NodeCore
@testable import Partitions

/// Nodes that replicate partitions among them, on simulated machines in virtual time.
final class PartitionCluster: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    static let topic = TopicPartition(topic: "orders", partition: 0)
    static let group: UInt64 = 7

    let simulation: Simulation
    let wire: PartitionWire
    var topicConfigs: [String: String] = [:]
    /// See `ShardRaft.keptBytesPerLoop`.
    let keptBytes: Int
    let snapshotBytesPerSecond: Int
    /// Entries travel in small messages, one at a time.
    let sendsPieces: Bool
    /// What `topic` is, where it is not an ordinary topic.
    let partition: TopicPartition
    private(set) var nodes: [PartitionNode] = []

    init(
        _ count: Int = 3,
        seed: UInt64 = 1,
        configs: [String: String] = [:],
        partition: TopicPartition = PartitionCluster.topic,
        keptBytes: Int = 0,
        snapshotBytesPerSecond: Int = 64 << 20,
        sendsPieces: Bool = false
    ) throws {
        self.sendsPieces = sendsPieces
        self.snapshotBytesPerSecond = snapshotBytesPerSecond
        self.keptBytes = keptBytes
        simulation = Simulation(seed: seed)
        wire = PartitionWire(simulation)
        topicConfigs = configs
        self.partition = partition
        let voters = (1...count).map { NodeID(Int32($0)) }
        for id in voters {
            nodes.append(PartitionNode(id, in: self, beginning: .initialVoter(voters: voters)))
        }
        for node in nodes { try node.turnOn() }
        for node in nodes { try node.beginPartition() }
        for node in nodes { try node.waitForPartition() }
    }

    deinit { for node in nodes { node.platform?.end() } }

    func addNode() throws -> PartitionNode {
        let node = PartitionNode(
            NodeID(Int32(nodes.count + 1)),
            in: self,
            beginning: .addedReplica(after: 0, index: 0)
        )
        nodes.append(node)
        try node.start()
        for node in nodes where node.isOn { node.dispatcher?.follow(ids) }
        return node
    }

    var ids: [ReplicaID] { nodes.map(\.replicaID) }

    func node(_ id: NodeID) -> PartitionNode { nodes[Int(id.rawValue) - 1] }

    @discardableResult
    func run(_ milliseconds: Int64, until isDone: () -> Bool = { false }) -> Bool {
        simulation.run(for: .milliseconds(milliseconds), until: isDone)
    }

    /// The node that leads in the latest epoch and serves.
    func leader(besides other: PartitionNode? = nil) throws -> PartitionNode {
        var found: PartitionNode?
        run(20_000) {
            found =
                nodes.filter { $0.isOn && $0 !== other && $0.epoch != nil }
                .max { ($0.epoch ?? 0) < ($1.epoch ?? 0) }
            return found != nil
        }
        return try unwrap(found, "nobody leads")
    }

    func followers(of leader: PartitionNode) -> [PartitionNode] {
        nodes.filter { $0.isOn && $0 !== leader }
    }

    /// Runs until every node that is up has applied what the leader has.
    func settle() throws {
        let leader = try leader()
        let isSettled = run(60_000) {
            let end = leader.logEnd
            return nodes.allSatisfy { node in
                !node.isOn
                    || (node.logEnd == end && node.leaders.leader(of: Self.group)?.id == leader.id)
            }
        }
        let ends = nodes.map { $0.isOn ? $0.logEnd : -2 }
        expectTrue(isSettled, "log ends \(ends)")
    }
}

/// One node: the state that survives restarts, and its current incarnation.
final class PartitionNode: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    let id: NodeID
    let disk: SimulatedFileSystem
    private unowned let cluster: PartitionCluster
    var beginning: PartitionBeginning
    private(set) var platform: SimulatedPlatform?
    private(set) var shard: PartitionShard?
    private(set) var dispatcher: RaftDispatcher?
    private(set) var leaders: LeaderTable
    private(set) var partition: Partition?
    private(set) var startError: (any Error)?
    private(set) var coordinators: CoordinatorRuntime<GroupDriver>?
    private(set) var snapshotLimits: SnapshotLimits?
    private var wal: GroupCommitWAL?
    private var recovered: RecoveredGroups?
    private var incarnations: UInt64 = 0
    /// The WAL is gone when it starts the next time.
    var losesLog = false
    /// What happens to its disk before it starts the next time.
    var damage: ((SimulatedFileSystem) throws -> Void)?
    /// Records its log has lost when it starts.
    var lacks: ((WALRecordHeader) -> Bool)?
    private let published = PublishedImage()

    init(_ id: NodeID, in cluster: PartitionCluster, beginning: PartitionBeginning) {
        self.id = id
        self.cluster = cluster
        self.beginning = beginning
        leaders = LeaderTable(nodeID: id)
        disk = SimulatedFileSystem(cluster.simulation)
        #expect(throws: Never.self) {
            self.published.publish(try MetadataImage(log: [.featureLevel(.level2)]))
        }
    }

    var replicaID: ReplicaID { ReplicaID(UInt64(id.rawValue)) }
    var isOn: Bool { platform?.isOn == true && partition != nil }
    /// The last membership that the replica has applied.
    var membership: Membership? { partition?.replica.membership(at: LogIndex(.max)) }
    var epoch: LeaderEpoch? { partition?.leaderEpoch }
    var logEnd: Offset { partition?.log.logEndOffset ?? -1 }

    // MARK: Lifecycle

    func start() throws {
        try turnOn()
        try beginPartition()
        try waitForPartition()
    }

    func turnOn() throws {
        if !disk.isOn { disk.powerOn() }
        incarnations += 1
        let platform = SimulatedPlatform(cluster.simulation, host: "node\(id)", files: disk)
        self.platform = platform
        (partition, startError) = (nil, nil)
        leaders = LeaderTable(nodeID: id)
        if losesLog { try disk.removeTree("/data/wal") }
        losesLog = false
        try damage?(disk)
        damage = nil
        let recovered = RecoveredGroups(replica: replicaID)
        let wal = try openLog(platform, recovered)
        (self.wal, self.recovered) = (wal, recovered)
        let transport = PartitionWireEnd(cluster.wire, from: replicaID)
        let loop = platform.loops[0]
        loop.execute { [self] in
            let shard = makeShard(platform, wal, transport)
            self.shard = shard
            let maintenance = MaintenanceEnvironment(
                BrokerSettings(),
                objectStorage: nil,
                metrics: MetricsRegistry(),
                loop: loop
            )
            shard.onLoop { _ = ShardMaintenance(of: $0, in: maintenance) }
            if cluster.partition.topic == InternalTopic.consumerOffsets.rawValue {
                coordinators = CoordinatorRuntime(
                    GroupDriver(
                        settings: GroupSettings(),
                        published: PublishedImage(),
                        patternWorker: shard.dataDisk.segmentWriter
                    ),
                    shard: shard,
                    published: PublishedImage(),
                    generator: platform.makeGenerator()
                )
            }
        }
        self.shard = nil
        cluster.run(1_000) { self.shard != nil }
        let shard = try unwrap(shard)
        let dispatcher = RaftDispatcher(
            managers: [shard.manager],
            transport: transport,
            incarnation: incarnations,
            placement: { _ in 0 }
        )
        self.dispatcher = dispatcher
        cluster.wire.connect(replicaID, dispatcher)
        dispatcher.follow(cluster.ids)
    }

    func beginPartition() throws {
        let start = PartitionStart(
            id: cluster.partition,
            topicID: KafkaUUID(high: 1, low: 2),
            groupID: PartitionCluster.group,
            configuration: EffectiveTopicConfiguration { [cluster] key in
                cluster.topicConfigs[key.name] ?? key.defaultValue
            },
            beginning: beginning,
            recovered: try takeRecovered()
        )
        let shard = try unwrap(shard)
        Task(executorPreference: shard.loop) { [self] in
            var started = start
            started.state = await coordinators?.makeState(partition: start.id.partition)
            do { partition = try await shard.start(started) } catch { startError = error }
            await shard.startSweeping()
        }
    }

    /// What the log has of the partition's group, as a node takes it over.
    private func takeRecovered() throws -> RecoveredGroup? {
        guard let recovered, recovered.has(PartitionCluster.group) else { return nil }
        var voters: [ReplicaID] = []
        if case .initialVoter(let initialVoters) = beginning {
            voters = initialVoters.map { ReplicaID(UInt64($0.rawValue)) }
        }
        return try recovered.storage(
            of: PartitionCluster.group,
            membership: Membership(voters: voters),
            isNew: false
        )
    }

    func waitForPartition() throws {
        cluster.run(60_000) { partition != nil || startError != nil || platform?.isOn == false }
        if let startError { throw startError }
    }

    private func openLog(
        _ platform: SimulatedPlatform,
        _ recovered: RecoveredGroups
    ) throws -> GroupCommitWAL {
        var configuration = WALConfiguration(
            directory: "/data/wal",
            fileBytes: 256 << 10,
            totalBytes: 4 << 20
        )
        configuration.firstFileBytes = 64 << 10
        return try GroupCommitWAL.open(
            configuration,
            files: disk,
            worker: platform.makeWorker(name: "wal"),
            preparer: platform.makeWorker(name: "files"),
            clock: platform.clock,
            generator: platform.makeGenerator()
        ) { [self] record, payload, position in
            if lacks?(record) == true { return }
            try recovered.take(record, payload, at: position)
        }
    }

    private func makeShard(
        _ platform: SimulatedPlatform,
        _ wal: GroupCommitWAL,
        _ transport: PartitionWireEnd
    ) -> PartitionShard {
        var raft = RaftConfig()
        raft.snapshotChunkBytes = 4 << 10
        raft.snapshotBytesPerSecond = cluster.snapshotBytesPerSecond
        if cluster.sendsPieces { (raft.maxMessageBytes, raft.maxInflightMessages) = (200, 1) }
        let limits = SnapshotLimits(raft)
        snapshotLimits = limits
        return PartitionShard(
            loop: platform.loops[0],
            localNode: LocalNode(
                loops: 1,
                leaders: leaders,
                published: published,
                clusterClock: ClusterClock(trusting: platform.clock),
                log: Logger("test")
            ),
            dataDisk: DataDisk(
                files: platform.files,
                dataDirectory: "/data",
                quarantine: Quarantine(dataDirectory: "/data", files: disk),
                wal: wal,
                segmentWriter: SegmentWorker(on: platform),
                coldReaders: [platform.makeWorker(name: "cold-reads")]
            ),
            memory: NodeMemory(
                budget: MemoryBudget(limit: 64 << 20),
                cacheBytesPerLoop: 8 << 20,
                keptBytesPerLoop: cluster.keptBytes
            ),
            writing: SegmentWriting(),
            raft: ShardRaft(
                config: raft,
                transport: transport,
                makeGenerator: { platform.makeGenerator() },
                snapshotLimits: limits
            ),
            expiry: ExpirySettings(
                retentionNanoseconds: .seconds(1),
                producerMilliseconds: 86_400_000
            ),
            codecWorker: CodecWorker(platform.makeWorker(name: "codecs"))
        )
    }

    func cutPower() {
        cluster.wire.disconnect(replicaID)
        disk.cutPower()
        end()
    }

    /// Keeps the tombstones the log has, as a node does for groups it has no replica of.
    func stayRetired() throws {
        for storage in recovered?.takeRemoved() ?? [] {
            try on { await $0.keepTombstone(storage) }
        }
    }

    /// The replica leaves the node, which goes on.
    func retire() throws {
        try on { await $0.retire(PartitionCluster.group) }
        partition = nil
    }

    /// The process is killed; the kernel keeps what it wrote.
    func kill() {
        cluster.wire.disconnect(replicaID)
        end()
    }

    private func end() {
        platform?.end()
        partition = nil
    }

    // MARK: Requests

    /// Runs `body` on the node's loop, and the simulation until it is done or the node is.
    func on<T: Sendable>(
        within milliseconds: Int64 = 60_000,
        _ body: @escaping @Sendable (PartitionShard) async throws -> T
    ) throws -> T {
        let shard = try unwrap(shard)
        let box = Box<Result<T, any Error>>()
        Task(executorPreference: shard.loop) {
            do { box.value = .success(try await body(shard)) } catch { box.value = .failure(error) }
        }
        cluster.run(milliseconds) { box.value != nil || platform?.isOn != true }
        return try unwrap(box.value, "no result").get()
    }

    /// Submits a batch and returns a box that will hold the result.
    func beginProduce(
        _ batch: RecordBatch,
        until point: AppendPoint = .committed,
        timeout: Int32 = 30_000
    ) -> Box<AppendResult> {
        let box = Box<AppendResult>()
        guard let shard else { return box }
        let item = AppendItem(
            partition: cluster.partition,
            groupID: PartitionCluster.group,
            batch: batch
        )
        Task(executorPreference: shard.loop) {
            box.value = await shard.append(
                [item],
                until: point,
                timeoutMilliseconds: timeout
            )[0]
        }
        return box
    }

    @discardableResult
    func produce(
        _ batch: RecordBatch,
        until point: AppendPoint = .committed
    ) throws -> AppendResult {
        let box = beginProduce(batch, until: point)
        cluster.run(60_000) { box.value != nil || !isOn }
        return try unwrap(box.value, "no result")
    }

    /// The result of a consumer's fetch from the node's replica.
    func read(
        from offset: Offset,
        epoch: LeaderEpoch = -1,
        mayFollow: Bool = true,
        nearNodes: [NodeID] = []
    ) throws -> ReadOutcome {
        var item = ReadItem(
            groupID: PartitionCluster.group,
            offset: offset,
            maxBytes: 1 << 20,
            mode: .inOrder(ResponseSpace(bytes: 1 << 20)),
            currentLeaderEpoch: epoch,
            mayFollow: mayFollow,
            nearNodes: nearNodes
        )
        item.copies = true
        return try on { [item] in
            var outcomes: [ReadOutcome] = []
            await $0.read([item], into: &outcomes)
            return outcomes[0]
        }
    }

    /// Everything the node has of the partition, from its start.
    func content(from start: Offset? = nil) throws -> [UInt8] {
        var offset = start ?? partition?.log.logStartOffset ?? 0
        let end = logEnd
        var bytes: [UInt8] = []
        while offset < end {
            let outcome = try read(from: offset)
            guard outcome.error == .none, !outcome.records.isEmpty else {
                throw PartitionClusterError.unreadable(outcome.error, offset)
            }
            let joined = outcome.records.joined()
            var rest = try unwrap(joined)
            bytes += rest.array
            while !rest.isEmpty {
                let length = Int(rest.loadBigEndian(at: 8) as Int32) + 12
                let batch = RecordBatch(committed: rest.prefix(length))
                expectTrue(batch.isIntact)
                offset = batch.nextOffset
                rest = rest.dropFirst(length)
            }
        }
        return bytes
    }

    /// Writes so much of another group that what follows is in another file of the log.
    func fillFileOfLog() throws {
        try on { shard in
            let filler = WALRecord(
                group: PartitionCluster.group + 1,
                kind: .entry,
                term: 1,
                index: 1,
                payload: ByteSlice([UInt8](repeating: 0, count: 200 << 10))
            )
            await withUnsafeContinuation { continuation in
                shard.dataDisk.wal.submit(
                    WALBatch(records: [filler, filler], loop: shard.loop) { _ in
                        continuation.resume()
                    }
                )
            }
        }
    }

    /// Writes everything into segments and drops it from the log.
    func flush() throws { try on { await $0.flushAll() } }
}

enum PartitionClusterError: Error {
    case unreadable(ErrorCode, Offset)
}

final class Box<T>: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    var value: T?
}

extension RecordBatch {
    /// A batch of one record that nobody else's is, from when simulations begin.
    static func of(
        _ text: String,
        producer: Int64? = nil,
        sequence: Int32 = 0,
        timestamp: Int64 = 1_750_000_000_000
    ) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: timestamp)
        builder.append(key: nil, value: ByteSlice(text))
        let batch = builder.finish()
        guard let producer else { return batch }
        return batch.numbered(producer: producer, sequence: sequence)
    }

    /// As an idempotent producer sends it.
    private func numbered(producer: Int64, sequence: Int32) -> RecordBatch {
        var bytes = bytes.array
        for place in 0..<8 {
            bytes[43 + place] = UInt8(truncatingIfNeeded: producer >> (56 - 8 * place))
        }
        (bytes[51], bytes[52]) = (0, 0)
        for place in 0..<4 {
            bytes[53 + place] = UInt8(truncatingIfNeeded: sequence >> (24 - 8 * place))
        }
        let checksum = bytes[21...].withUnsafeBytes { CRC32C.checksum($0) }
        for place in 0..<4 {
            bytes[17 + place] = UInt8(truncatingIfNeeded: checksum >> (24 - 8 * place))
        }
        return RecordBatch(committed: ByteSlice(bytes))
    }
}

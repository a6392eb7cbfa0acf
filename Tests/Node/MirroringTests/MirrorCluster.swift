import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import Platform
import Raft
import RaftRuntime
import Security
import Simulator
import TestSupport
import Testing
import WriteAheadLog

@testable import LogMaintenance
@testable import Mirroring
@testable import NodeCore
@testable import Partitions

/// Three simulated nodes that replicate the topics `a` and `b` of a ``ScriptedSource``.
///
/// They have shards and mirrors but no metadata: a test sets what that would say.
final class MirrorCluster: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    static let groups: KeyValuePairs<String, UInt64> = ["a": 7, "b": 8]

    let simulation = Simulation(seed: 1)
    let source: ScriptedSource
    private(set) var nodes: [MirrorNode] = []
    var linkID = KafkaUUID(high: 9, low: 9)
    var startTime: Int64?
    var configs: [String: String] = [:]
    /// Undo begins with level 4.
    var level = FeatureLevel.level3
    /// Each check also makes the idle mirrors active.
    var retentionCheck = Nanoseconds.seconds(1)
    let acts = CountedActs()
    /// `nil` for topics that never were mirrors.
    var state: MirrorConfiguration.State? {
        didSet { for node in up { node.reconfigure() } }
    }

    init(
        _ state: MirrorConfiguration.State? = .mirroring,
        prepare: (MirrorCluster) throws -> Void = { _ in }
    ) throws {
        Logger.configure(level: .error, format: .text)
        source = ScriptedSource(simulation)
        self.state = state
        try prepare(self)
        nodes = (1...3).map { MirrorNode($0, in: self) }
        for node in nodes { try node.start() }
    }

    deinit {
        for node in nodes { node.kill() }
        source.end()
    }

    var up: [MirrorNode] { nodes.filter { $0.partitions.count == Self.groups.count } }

    func configuration(of topic: String) -> EffectiveTopicConfiguration {
        var configuration = EffectiveTopicConfiguration { configs[$0.name] ?? $0.defaultValue }
        configuration.mirror = state.map {
            let id = ScriptedSource.ids[topic] ?? .zero
            return .init(linkID: linkID, sourceTopicID: id, state: $0, startTime: startTime)
        }
        return configuration
    }

    /// Lets virtual time pass.
    func run(seconds: Int64) { _ = simulation.run(for: .seconds(seconds)) }

    func eventually(at location: SourceLocation = #_sourceLocation, _ isDone: () -> Bool) throws {
        let done = simulation.run(for: .seconds(120), until: isDone)
        try #require(done, "\(up.map(\.statuses))", sourceLocation: location)
    }

    private func currentLeader(_ topic: String) -> MirrorNode? {
        up.first { $0.partitions[topic]?.leaderEpoch != nil }
    }

    func leader(_ topic: String = "a") throws -> MirrorNode {
        try eventually { currentLeader(topic) != nil }
        return try unwrap(currentLeader(topic))
    }

    func status(_ topic: String = "a") -> MirrorStatus? {
        currentLeader(topic)?.statuses.first { $0.partition.topic == topic }
    }

    /// Runs until every replica that is up has these offsets.
    func waitFor(
        _ offsets: Range<Offset>,
        of topic: String = "a",
        at location: SourceLocation = #_sourceLocation
    ) throws {
        try eventually(at: location) {
            currentLeader(topic) != nil && up.allSatisfy { $0.offsets(of: topic) == offsets }
        }
    }

    func waitForFailure(at location: SourceLocation = #_sourceLocation) throws -> MirrorFailure {
        try eventually(at: location) { status()?.failure != nil }
        return try unwrap(status()?.failure)
    }

    /// Kills the leader of `a`, and starts it again once another leads.
    func changeLeader() throws {
        let old = try leader()
        old.kill()
        _ = try leader()
        try old.start()
    }

    func promote() throws -> MirrorPromotion {
        try leader().on { _, mirrors in try await mirrors.promote(.named("a")).get() }
    }

    func produce(_ batch: RecordBatch) throws -> AppendResult {
        let item = AppendItem(partition: .named("a"), groupID: 7, batch: batch.placed(at: 0))
        return try leader().on { shard, _ in
            await shard.append([item], timeoutMilliseconds: 5_000)[0]
        }
    }
}

/// Makes a new act for each request.
final class CountedActs: MetadataWriter, PositionSaving, @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private(set) var count: Int64 = 0

    func write(_ command: MetadataCommand, for client: ClientIdentity?) -> MetadataResult {
        count += 1
        return .act(count)
    }

    /// These clusters have no groups.
    func save(in topicID: KafkaUUID, partition: Int32, below offset: Offset, for act: Int64) -> Bool
    { true }
}

extension TopicPartition {
    static func named(_ topic: String) -> TopicPartition { .init(topic: topic, partition: 0) }
}

final class MirrorNode: RaftTransport, @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private final class OpenGate: ProduceAdmitting {
        var isOpen: Bool { true }

        func admit(
            bytes: Int,
            timeoutMs: @Sendable () -> Int32,
            since arrival: MonotonicTime,
            from client: (any RequestOrigin)?,
            on loop: EventLoop
        ) async -> Bool { true }
    }

    private final class Box<Value>: @unchecked Sendable {
        var value: Value?
    }

    private(set) var partitions: [String: Partition] = [:]
    private(set) var shard: PartitionShard?
    private let id: ReplicaID
    private unowned let cluster: MirrorCluster
    private let disk: SimulatedFileSystem
    private(set) var platform: SimulatedPlatform?
    private var mirrors: ShardMirrors?
    private var dispatcher: RaftDispatcher?
    private var incarnations: UInt64 = 0

    init(_ id: UInt64, in cluster: MirrorCluster) {
        self.id = ReplicaID(id)
        self.cluster = cluster
        disk = SimulatedFileSystem(cluster.simulation)
    }

    var statuses: [MirrorStatus] { mirrors?.statuses(of: nil) ?? [] }

    func offsets(of topic: String = "a") -> Range<Offset>? {
        partitions[topic].map { $0.log.visibleStartOffset..<$0.log.logEndOffset }
    }

    func send(_ frame: PeerFrame, to peer: ReplicaID) {
        let target = cluster.nodes[Int(peer.rawValue) - 1]
        cluster.simulation.after(100_000) { [id] in target.dispatcher?.received(frame, from: id) }
    }

    func kill() {
        platform?.end()
        (partitions, dispatcher, mirrors, shard) = ([:], nil, nil, nil)
    }

    func start() throws {
        let platform = SimulatedPlatform(cluster.simulation, host: "node\(id)", files: disk)
        (self.platform, incarnations) = (platform, incarnations + 1)
        let recovered = RecoveredGroups(replica: id)
        let wal = try GroupCommitWAL.open(
            WALConfiguration(directory: "/data/wal", fileBytes: 256 << 10, totalBytes: 8 << 20),
            files: disk,
            worker: platform.makeWorker(name: "wal"),
            preparer: platform.makeWorker(name: "files"),
            clock: platform.clock,
            generator: platform.makeGenerator()
        ) { record, payload, position in try recovered.take(record, payload, at: position) }
        let published = PublishedImage()
        published.publish(try MetadataImage(log: [.featureLevel(cluster.level)]))
        let loop = platform.loops[0]
        loop.execute { [self] in
            let shard = makeShard(on: platform, wal, published)
            shard.localNode.deletionActs.connect(cluster.acts)
            shard.localNode.deletionActs.connect(positions: cluster.acts)
            let maintenance = MaintenanceEnvironment(
                BrokerSettings(),
                objectStorage: nil,
                metrics: MetricsRegistry(),
                loop: loop
            )
            shard.onLoop { [self] shard in
                _ = ShardMaintenance(of: shard, in: maintenance)
                shard.features.states = [MirrorSection.self]
                mirrors = ShardMirrors(of: shard)
                mirrors?.start(in: MirrorEnvironment(sources: cluster.source, gate: OpenGate()))
                shard.startSweeping()
            }
            self.shard = shard
        }
        try cluster.eventually { shard != nil }
        let manager = try unwrap(shard).manager
        dispatcher = RaftDispatcher(managers: [manager], transport: self, incarnation: incarnations)
        { _ in
            0
        }
        let voters = cluster.nodes.map(\.id)
        dispatcher?.follow(voters)
        for (topic, group) in MirrorCluster.groups {
            let start = PartitionStart(
                id: .named(topic),
                topicID: KafkaUUID(high: 5, low: group),
                groupID: group,
                configuration: cluster.configuration(of: topic),
                beginning: .initialVoter(voters: [1, 2, 3]),
                votedUpTo: Term(100),
                recovered: recovered.has(group)
                    ? try recovered.storage(
                        of: group,
                        membership: .init(voters: voters),
                        isNew: false
                    )
                    : nil
            )
            partitions[topic] = try on { shard, _ in try await shard.start(start) }
        }
    }

    private func makeShard(
        on platform: SimulatedPlatform,
        _ wal: GroupCommitWAL,
        _ published: PublishedImage
    ) -> PartitionShard {
        PartitionShard(
            loop: platform.loops[0],
            localNode: LocalNode(
                loops: 1,
                leaders: LeaderTable(nodeID: id.node),
                published: published,
                clusterClock: ClusterClock(trusting: platform.clock),
                log: Logger("test")
            ),
            dataDisk: DataDisk(
                files: disk,
                dataDirectory: "/data",
                quarantine: Quarantine(dataDirectory: "/data", files: disk),
                wal: wal,
                segmentWriter: SegmentWorker(on: platform),
                coldReaders: [platform.makeWorker(name: "cold-reads")]
            ),
            memory: NodeMemory(budget: MemoryBudget(limit: 16 << 20), cacheBytesPerLoop: 4 << 20),
            writing: SegmentWriting(),
            raft: ShardRaft(
                config: RaftConfig(),
                transport: self,
                makeGenerator: { platform.makeGenerator() }
            ),
            expiry: ExpirySettings(
                retentionNanoseconds: cluster.retentionCheck,
                producerMilliseconds: 86_400_000
            ),
            codecWorker: CodecWorker(platform.makeWorker(name: "codecs"))
        )
    }

    /// Runs `body` on the node's loop, and the simulation until it is done.
    @discardableResult
    func on<Value: Sendable>(
        _ body: @escaping @Sendable (PartitionShard, ShardMirrors) async throws -> Value
    ) throws -> Value {
        let box = Box<Result<Value, any Error>>()
        begin { shard, mirrors in
            do { box.value = .success(try await body(shard, mirrors)) } catch {
                box.value = .failure(error)
            }
        }
        try cluster.eventually { box.value != nil }
        return try unwrap(box.value).get()
    }

    func begin(_ body: @escaping @Sendable (PartitionShard, ShardMirrors) async -> Void) {
        guard let shard, let mirrors else { return }
        Task(executorPreference: shard.loop) { await body(shard, mirrors) }
    }

    func reconfigure() {
        #expect(throws: Never.self) {
            try self.on { [cluster] shard, _ in
                for (topic, _) in MirrorCluster.groups {
                    await shard.configure(.named(topic), cluster.configuration(of: topic))
                }
            }
        }
    }

    func flush() throws { try on { shard, _ in await shard.flushAll() } }

    /// What a consumer reads from this replica.
    func batches(of topic: String = "a") throws -> [RecordBatch] {
        let (range, partition) = (try unwrap(offsets(of: topic)), try unwrap(partitions[topic]))
        var (batches, offset): ([RecordBatch], Offset) = ([], range.lowerBound)
        try cluster.eventually { partition.replica.info.leader != nil }
        while offset < range.upperBound {
            let mode = ReadMode.inOrder(ResponseSpace(bytes: 32 << 10))
            let item = ReadItem(
                groupID: partition.groupID,
                offset: offset,
                maxBytes: 32 << 10,
                mode: mode,
                mayFollow: true
            )
            let outcome = try on { shard, _ in
                var outcomes: [ReadOutcome] = []
                await shard.read([item], into: &outcomes)
                return outcomes[0]
            }
            try #require(!outcome.records.isEmpty, "\(outcome.error) at \(offset)")
            var rest = try unwrap(outcome.records.joined())
            while !rest.isEmpty {
                let batch = try RecordBatch.framed(rest)
                (offset, rest) = (batch.nextOffset, rest.dropFirst(batch.bytes.count))
                batches.append(batch)
            }
        }
        return batches
    }
}

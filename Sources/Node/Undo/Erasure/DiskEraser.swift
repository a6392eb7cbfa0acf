import ClusterMetadata
import ControlPlane
import KafkaProtocol
import KafkaWire
import LogMaintenance
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import WriteAheadLog

/// Erases purged records from this node's data directory, a step with each request.
///
/// It stores nothing: after a restart it begins again, and finds less to do.
actor DiskEraser: LoopActor {
    /// How long a request waits for its steps.
    private static let responseTime = Nanoseconds.milliseconds(500)

    nonisolated let loop: EventLoop
    private let node: ErasedNode
    private var erasures: [KafkaUUID: TopicErasure] = [:]

    init(_ node: ErasedNode) {
        loop = node.cluster.loop
        self.node = node
    }

    func erase(_ ids: [Int64]) async -> Remarks {
        let undo = node.cluster.image.undo
        erasures = erasures.filter { $0.value.acts.contains { undo[$0] != nil } }
        let acts = ids.compactMap { undo[$0] }.filter(\.isPurging)
        var remarks = Remarks(
            "\(node.name) has not seen the purge yet",
            for: ids.filter { undo[$0]?.isPurging != true }
        )
        var begun: [(erasure: TopicErasure, acts: [Int64])] = []
        for ofTopic in Dictionary(grouping: acts, by: \.holdingTopicID).values
            .sorted(by: { $0[0].id < $1[0].id })
        {
            let (topicID, ids) = (ofTopic[0].holdingTopicID, ofTopic.map(\.id))
            let known = erasures[topicID].flatMap { $0.acts.isSuperset(of: ids) ? $0 : nil }
            let erasure = known ?? TopicErasure(of: ofTopic, on: node)
            erasures[topicID] = erasure
            begun.append((erasure, ids))
        }
        for (erasure, _) in begun { await erasure.beginStep() }
        let deadline = loop.clock.monotonic + Self.responseTime
        for (erasure, ids) in begun {
            while await erasure.isStepping, loop.clock.monotonic < deadline {
                await loop.sleep(for: .milliseconds(20))
            }
            remarks.add(await erasure.awaited.map { "\(node.name): \($0)" }, for: ids)
        }
        return remarks
    }

    /// Reports what a purge of the acts would find in the quarantine.
    func survey(_ acts: [UndoAct]) async -> Remarks {
        let image = node.cluster.image
        var remarks = Remarks()
        for act in acts {
            let subject = StrayFiles.Subject([act], in: image, ends: act.movesStart ? [:] : nil)
            let found: StrayFiles.Findings
            do {
                found = try await node.withFiles { try $0.quarantined(of: subject) }
            } catch {
                let sentence =
                    "The quarantine of \(node.name) cannot be searched, and the purge ends only"
                    + " once it can: \(error)"
                remarks.add([sentence], for: [act.id])
                continue
            }
            remarks.add(
                found.own.map { "It deletes \($0) from the quarantine of \(node.name)." }
                    + found.mixed.map {
                        "\($0) on \(node.name) may hold these records and others; the purge then"
                            + " ends only once you have deleted it."
                    },
                for: [act.id]
            )
        }
        return remarks
    }
}

/// The parts of a node that an erasure involves.
struct ErasedNode: Sendable {
    let cluster: ClusterState
    let maintenance: [ShardMaintenance]
    /// Whether the node has stopped every replica that its metadata no longer has.
    let isSettled: @Sendable () async -> Bool

    var name: String { "node \(cluster.nodeID)" }
    var dataDisk: DataDisk { cluster.dataDisk }

    func withFiles<Value: Sendable>(
        _ body: @escaping @Sendable (StrayFiles) throws -> Value
    ) async throws -> Value {
        let files = StrayFiles(dataDisk)
        return try await dataDisk.coldReader.run { Result { try body(files) } }.get()
    }
}

extension StrayFiles.Subject {
    fileprivate init(_ acts: [UndoAct], in image: MetadataImage, ends: [Int32: Offset]?) {
        let id = acts[0].holdingTopicID
        let directory = image.storedTopic(id)?.directoryName
        // A compaction's copy has a directory of its own.
        let names = acts.filter { $0.topicID == id }.map(\.topic)
        self.init(topicID: id, names: Set(directory.map { [$0] } ?? names), ends: ends)
        if acts[0].erasesByName { knownTopics = image }
    }
}

/// The erasure of one topic, or of its deleted records, on this node.
///
/// | stage | ends when |
/// |---|---|
/// | files | no directory has the records, and no upload that was begun before is under way |
/// | WAL | every WAL file of that time is zeroed; no group has the records to write them again |
/// | erased | a replica comes to the node, or gets a first segment that was not checked |
private actor TopicErasure: LoopActor {
    private enum Stage {
        case files
        case wal(below: UInt64)
        case erased
    }

    nonisolated let loop: EventLoop
    nonisolated let acts: Set<Int64>
    private(set) var isStepping = false
    private let purged: [UndoAct]
    private let node: ErasedNode
    /// By shard.
    private let shards: [ShardErasure]
    private var stage = Stage.files
    /// The last erasure of the WAL, and the replicas' deletions that came before it.
    private var walErasure: (below: UInt64, deletions: Set<ShardErasure.Deletion>)?
    private var lastAwaited: [String] = []

    init(of purged: [UndoAct], on node: ErasedNode) {
        for act in purged {
            precondition(
                act.isPurging && act.holdingTopicID == purged[0].holdingTopicID,
                "\(act) is no purge of topic \(purged[0].holdingTopicID)"
            )
        }
        let acts = Set(purged.map(\.id))
        loop = node.cluster.loop
        self.acts = acts
        self.purged = purged
        self.node = node
        // An earlier act may have just expired, and still hide its records.
        let (undo, last) = (node.cluster.image.undo, acts.max() ?? 0)
        let isPurged: @Sendable (Int64) -> Bool = { $0 <= last && undo.isFinal($0) }
        let (topicID, published) = (purged[0].holdingTopicID, node.cluster.localNode.published)
        let tieringEnd =
            purged.contains(where: \.endsTiering)
            ? PurgedTieringEnd(topicID: topicID, published: published) : nil
        shards = node.cluster.shards.map {
            ShardErasure(of: topicID, isPurged: isPurged, tieringEnd: tieringEnd, on: $0)
        }
    }

    /// Empty only if a step has found everything erased, and no later one is running.
    var awaited: [String] {
        isStepping && lastAwaited.isEmpty ? ["the disk is being erased"] : lastAwaited
    }

    func beginStep() {
        guard !isStepping else { return }
        isStepping = true
        Task(executorPreference: loop) { await self.advance() }
    }

    private func advance() async {
        do { lastAwaited = try await step() } catch { lastAwaited = ["\(error)"] }
        isStepping = false
    }

    private func step() async throws -> [String] {
        let wal = node.dataDisk.wal
        for shard in shards where await !shard.isErased(on: shard.shard) { stage = .files }
        if case .files = stage {
            var deletions: Set<ShardErasure.Deletion> = []
            let awaited = try await eraseFiles(noting: &deletions)
            guard awaited.isEmpty else { return awaited }
            for loop in node.maintenance { await loop.waitForBegunObjects(on: loop.shard) }
            // A new first segment, as each compaction makes one, has not passed through the WAL.
            if let last = walErasure, last.deletions.isSuperset(of: deletions) {
                stage = .wal(below: last.below)
            } else {
                let file = try await wal.beginErasure()
                walErasure = (file, deletions)
                stage = .wal(below: file)
            }
        }
        guard case .wal(let file) = stage else { return [] }
        switch wal.continueErasure(below: file) {
        case .preparing: return ["the WAL is making a new file, which needs free space"]
        case .releasing: return ["partitions are being flushed out of the WAL's old files"]
        case .releasingJournals:
            return [
                "cached records are being flushed out of their journal; if the health names an"
                    + " offline replica of a cached topic here, repair it or delete that topic"
            ]
        case .zeroing: return ["the WAL's old files are being overwritten"]
        case .done:
            stage = .erased
            return []
        }
    }

    private func eraseFiles(
        noting deletions: inout Set<ShardErasure.Deletion>
    ) async throws -> [String] {
        let image = node.cluster.image
        let topic = image.storedTopic(purged[0].holdingTopicID)
        guard await node.isSettled() else { return ["replicas are being started or removed"] }
        let reports = await loop.mapInTasks(shards) {
            await $0.erase(isRemoved: topic == nil, on: $0.shard)
        }
        var awaited = reports.flatMap(\.awaited)
        guard awaited.isEmpty else { return awaited }
        deletions = Set(reports.flatMap(\.deletions))
        let ends = Dictionary(deletions.map { ($0.partition, $0.end) }, uniquingKeysWith: max)
        // Its records may be in the WAL alone.
        for partition in topic.map({ Array($0.partitions) }) ?? []
        where partition.assignment.isHosted(on: node.cluster.nodeID) && ends[partition.index] == nil
        {
            awaited.append("\(purged[0].topic)-\(partition.index) is not running")
        }
        guard awaited.isEmpty else { return awaited }
        let subject = StrayFiles.Subject(purged, in: image, ends: topic == nil ? nil : ends)
        let running = Set(reports.flatMap(\.running))
        return try await node.withFiles { files in
            // First, because a directory may be on its way to the quarantine.
            let left = try files.leftDirectories(of: subject, running: running)
            guard left.isEmpty else {
                return left.map { "\($0) is not removed yet; if it stays, restart the node" }
            }
            let found = try files.quarantined(of: subject)
            try files.removeQuarantined(found.own)
            return found.mixed.map {
                "\($0) may hold purged records and others; save what you need, and delete it"
            }
        }
    }
}

/// The replicas of one topic on one loop.
private final class ShardErasure: @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    struct Deletion: Sendable, Hashable {
        let partition: Int32
        /// The end of the purged records.
        let end: Offset
        /// The replica's Raft log begins after this entry.
        let index: UInt64
    }

    struct Report: Sendable {
        var awaited: [String] = []
        var deletions: [Deletion] = []
        /// The directories of all replicas of the loop.
        var running: [TopicPartition] = []
    }

    let shard: PartitionShard
    private let topicID: KafkaUUID
    private let isPurged: @Sendable (_ act: Int64) -> Bool
    private let tieringEnd: PurgedTieringEnd?
    /// By Raft group.
    private var erasers: [UInt64: ReplicaEraser] = [:]
    private var hasAppliedRetention = false

    init(
        of topicID: KafkaUUID,
        isPurged: @escaping @Sendable (Int64) -> Bool,
        tieringEnd: PurgedTieringEnd?,
        on shard: PartitionShard
    ) {
        self.topicID = topicID
        self.isPurged = isPurged
        self.tieringEnd = tieringEnd
        self.shard = shard
    }

    private func replicas(on shard: isolated PartitionShard) -> [(Partition, ReplicaEraser)] {
        self.shard.loop.preconditionInEventLoop()
        let partitions = shard.partitions.values.filter { $0.topicID == topicID }
        return partitions.sorted { $0.groupID < $1.groupID }.map { partition in
            let known = erasers[partition.groupID].flatMap { $0.partition === partition ? $0 : nil }
            let eraser =
                known ?? ReplicaEraser(partition, isPurged: isPurged, tieringEnd: tieringEnd)
            erasers[partition.groupID] = eraser
            return (partition, eraser)
        }
    }

    func isErased(on shard: isolated PartitionShard) -> Bool {
        replicas(on: shard).allSatisfy(\.1.isErased)
    }

    /// Flushes run side by side to share their syncs, and rewrites in turn to need little space.
    func erase(isRemoved: Bool, on shard: isolated PartitionShard) async -> Report {
        let all = replicas(on: shard)
        guard !isRemoved || all.isEmpty else {
            return Report(awaited: ["replicas are being removed"])
        }
        let due = all.map(\.1).filter { !$0.isErased }
        // Each replica applies retention by itself, and may still have what its leader has dropped.
        if !due.isEmpty, !hasAppliedRetention {
            hasAppliedRetention = true
            shard.applyRetention()
        }
        _ = await shard.loop.mapInTasks(due) { await $0.dropSegments(on: shard) }
        for eraser in due { await eraser.trimFirstSegment(on: shard) }
        _ = await shard.loop.mapInTasks(due) { await $0.removeFiles(on: shard) }
        var report = Report(running: shard.partitions.values.map(\.directory))
        for (partition, eraser) in all {
            if let (end, index) = eraser.deletion {
                report.deletions.append(
                    Deletion(partition: partition.id.partition, end: end, index: index.rawValue)
                )
            }
            guard !eraser.isErased else { continue }
            report.awaited.append(eraser.awaited ?? "\(partition.id) has a new first segment")
        }
        return report
    }
}

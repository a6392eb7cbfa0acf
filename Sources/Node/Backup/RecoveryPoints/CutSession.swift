import ClusterMetadata
import ControlPlane
import Coordination
import Coordinators
import KafkaProtocol
import LogMaintenance
import LogStorage
import NodeCore
import ObjectStorage
import Partitions
import Platform
import ShareDelivery

/// One node's holds and captures for one cut.
///
/// Captures are taken in memory without asking any other node, so commits are held only briefly.
/// They become valid once each leadership is confirmed in the term of its capture.
package actor CutSession: LoopActor {
    /// The parts of a node that a cut involves.
    package struct Sources: Sendable {
        let cluster: ClusterState
        let maintenance: [ShardMaintenance]
        let groups: GroupService
        let transactions: TransactionService
        let archiveHold: ArchiveHold
        let staticConfigs: [String: String]
        let storage: NodeObjectStorage
        let worker: Worker

        package init(
            cluster: ClusterState,
            maintenance: [ShardMaintenance],
            groups: GroupService,
            transactions: TransactionService,
            archiveHold: ArchiveHold,
            staticConfigs: [String: String],
            storage: NodeObjectStorage,
            worker: Worker
        ) {
            self.cluster = cluster
            self.maintenance = maintenance
            self.groups = groups
            self.transactions = transactions
            self.archiveHold = archiveHold
            self.staticConfigs = staticConfigs
            self.storage = storage
            self.worker = worker
        }

        var bucket: Bucket { storage.bucket }
        var lostObjects: LostObjectsCall {
            LostObjectsCall(maintenance: maintenance, in: cluster.localNode, on: cluster.loop)
        }
        var published: PublishedImage { cluster.published }
    }

    /// For the markers of transactions that are prepared when the hold begins.
    static let drainMilliseconds: Milliseconds = 2_000
    /// After this time a hold ends by itself, as when the metadata leader has failed.
    static let holdMilliseconds: Milliseconds = 5_000

    package nonisolated let loop: EventLoop
    private let sources: Sources
    /// Distinguishes this session's holds from those of the node's other sessions.
    private let holdID: UInt64
    private var holds: [CoordinatorLeader<TransactionDriver>] = []
    private var offsets: [(leader: CoordinatorLeader<GroupDriver>, snapshot: OffsetsSnapshot)] = []
    private let cuts: [ShardCut]
    /// Per shard.
    private var captures: [[CapturedPartition]] = []

    init(holdID: UInt64, sources: Sources) {
        self.holdID = holdID
        self.sources = sources
        cuts = sources.maintenance.map { ShardCut(maintenance: $0) }
        loop = sources.cluster.loop
    }

    func perform(_ step: CutRequest.Step) async -> CutResponse {
        switch step {
        case .holdCommits:
            sources.archiveHold.begin(holdID, milliseconds: Self.holdMilliseconds)
            return await holdCommits()
        case .captureOffsets:
            for leader in await sources.groups.currentLeaders() {
                guard let snapshot = await leader.read({ $0.offsetsSnapshot }) else { continue }
                offsets.append((leader, snapshot))
            }
        case .capturePartitions:
            precondition(captures.isEmpty, "the partitions are captured twice in one cut")
            for cut in cuts { captures.append(await cut.captureLedPartitions(on: cut.shard)) }
            guard sources.archiveHold.end(holdID) else {
                return .failed(
                    "the partitions were not captured within \(Self.holdMilliseconds) ms"
                )
            }
        case .confirm: return await confirm()
        case .writeParts:
            do {
                return .done(parts: try await writeParts())
            } catch {
                return .failed("\(error)")
            }
        case .end:
            sources.archiveHold.end(holdID)
            _ = await releaseCommits()
        }
        return .done()
    }

    // MARK: Transactions

    private func holdCommits() async -> CutResponse {
        let leaders = await sources.transactions.currentLeaders()
        holds = leaders
        let replies = await loop.mapInTasks(leaders) { [holdID] leader in
            await leader.request { shard, token, now in
                shard.holdCommits(
                    holdID,
                    drainDeadline: now + Self.drainMilliseconds,
                    expiry: now + Self.holdMilliseconds,
                    token: token,
                    now: now
                )
            }?.code
        }
        guard replies.contains(.requestTimedOut) else {
            return .done(
                groups: groupIDs(zip(leaders, replies).filter { $1 == ErrorCode.none }.map(\.0))
            )
        }
        _ = await releaseCommits()
        return .failed(
            "a committed transaction did not get all its markers within \(Self.drainMilliseconds) ms"
        )
    }

    /// - Returns: The coordinators whose hold was unbroken until now.
    private func releaseCommits() async -> [CoordinatorLeader<TransactionDriver>] {
        let held = holds
        holds = []
        let replies = await loop.mapInTasks(held) { [holdID] leader in
            await leader.request { $0.releaseCommits(holdID, token: $1, now: $2) }?.code
        }
        return zip(held, replies).filter { $1 == ErrorCode.none }.map(\.0)
    }

    // MARK: Confirming

    private func confirm() async -> CutResponse {
        precondition(
            captures.count == cuts.count,
            "\(captures.count) of \(cuts.count) shards are captured"
        )
        let expected = holds.count
        let unbroken = await releaseCommits()
        if unbroken.count < expected { CoverageMark.commitHoldBroken.hit() }
        let coordinators = await loop.mapInTasks(unbroken) { await $0.isConfirmed() }
        let areConfirmed = await loop.mapInTasks(offsets.map(\.leader)) { await $0.isConfirmed() }
        offsets = zip(offsets, areConfirmed).filter(\.1).map(\.0)
        captures = await loop.mapInTasks(Array(zip(cuts, captures))) {
            await $0.confirm($0.recapturingSchemas($1, on: $0.shard), on: $0.shard)
        }
        return .done(
            groups: groupIDs(zip(unbroken, coordinators).filter(\.1).map(\.0))
                + groupIDs(offsets.map(\.leader)) + captures.joined().map(\.partition.groupID)
        )
    }

    private func groupIDs<Driver>(_ leaders: [CoordinatorLeader<Driver>]) -> [UInt64] {
        let image = sources.published.current
        return leaders.compactMap { image.group(of: Driver.topic.rawValue, $0.partition)?.id }
    }

    // MARK: Writing

    private func writeParts() async throws -> [PartReference] {
        precondition(
            captures.count == cuts.count,
            "\(captures.count) of \(cuts.count) shards are confirmed"
        )
        let results = await loop.mapInTasks(Array(zip(cuts, captures))) {
            (cut, captures) -> Result<[RecoveryPart.Partition], any Error> in
            do { return .success(try await cut.manifests(of: captures, on: cut.shard)) } catch {
                return .failure(error)
            }
        }
        let partitions = try results.flatMap { try $0.get() }
        let (groups, live) = await sources.worker.run { [offsets, captures] in
            (
                offsets.flatMap { Self.groups(in: $1, partition: $0.partition) },
                Set(captures.joined().lazy.flatMap(\.liveObjects))
            )
        }
        (offsets, captures) = ([], [])
        return try await PartWriter(to: sources.bucket, on: sources.worker)
            .write(partitions, groups, live: live)
    }

    private static func groups(
        in snapshot: OffsetsSnapshot,
        partition: Int32
    ) -> [RecoveryPart.Group] {
        let shareGroups = snapshot.shareGroups.map {
            RecoveryPart.Group(
                id: $0.id,
                partition: partition,
                offsets: [],
                shareTopics: $0.encodedTopics
            )
        }
        return shareGroups
            + snapshot.groups.map { id, entries in
                let offsets = entries.map {
                    RecoveryPart.SavedOffset(
                        topic: $0.topic,
                        topicID: $0.offset.topicID,
                        partition: $0.partition,
                        offset: $0.offset.offset,
                        leaderEpoch: $0.offset.leaderEpoch,
                        metadata: $0.offset.metadata
                    )
                }
                return RecoveryPart.Group(
                    id: id,
                    partition: partition,
                    offsets: offsets,
                    fence: snapshot.fences[id]?.encoded
                )
            }
    }
}

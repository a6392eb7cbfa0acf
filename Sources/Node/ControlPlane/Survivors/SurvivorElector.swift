import ClusterMetadata
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// This node's part in the elections of survivors.
///
/// | its replica | it |
/// |---|---|
/// | is complete, and has no majority without disks that were given up | asks to be elected |
/// | is elected | forces its leadership |
/// | is stale, and the survivor leads | discards its copy, and reports that |
///
/// Each step needs current metadata: a node that starts replays elections that are long over.
package actor SurvivorElector: LoopActor {
    private static let interval = Nanoseconds.milliseconds(500)
    private static let commandsPerWrite = 1_000

    package nonisolated let loop: EventLoop

    private let nodeID: NodeID
    private let shards: [PartitionShard]
    private let metadata: MetadataService
    private let follower: TopologyFollower
    /// Groups for which a step may become due.
    private var watched: Set<UInt64> = []
    /// Ends the pause between two rounds; `nil` while no group is watched.
    private var wakeUp: Signal?

    package init(
        nodeID: NodeID,
        shards: [PartitionShard],
        metadata: MetadataService,
        follower: TopologyFollower
    ) {
        loop = metadata.loop
        self.nodeID = nodeID
        self.shards = shards
        self.metadata = metadata
        self.follower = follower
    }

    package func changed(_ delta: MetadataDelta) {
        let concernsAll = delta.brokers.contains { $0.mayBeReplaced || $0.id == nodeID }
        let image = metadata.image
        let groups =
            concernsAll ? image.topics.allGroups : delta.partitions.compactMap(\.new?.groupID)
        let added = groups.filter { isWatched($0, in: image) }
        guard !added.isEmpty else { return }
        watched.formUnion(added)
        if let wakeUp { return wakeUp.fire() }
        wakeUp = Signal()
        Task.immediate(executorPreference: loop) { await self.run() }
    }

    private func isWatched(_ group: UInt64, in image: MetadataImage) -> Bool {
        guard let assignment = image.partition(ofGroup: group)?.assignment else { return false }
        let isPending = assignment.election?.isPending == true
        if assignment.isStale(on: nodeID) { return !isPending }
        return assignment.isHosted(on: nodeID)
            && (isPending
                || !image.registry.lostReplicas(of: assignment).allSatisfy(assignment.isStale))
    }

    private func run() async {
        while !watched.isEmpty {
            let signal = Signal()
            wakeUp = signal
            if metadata.image.featureLevel >= .level3, await metadata.isCurrent() {
                await takeSteps()
            }
            let timer = loop.schedule(in: Self.interval) { signal.fire() }
            await signal.wait()
            timer.cancel()
            let image = metadata.image
            watched = watched.filter { isWatched($0, in: image) }
        }
        wakeUp = nil
    }

    private func takeSteps() async {
        let steps = ReplicaSteps(nodeID: nodeID, metadata: metadata)
        var commands: [SurvivorCommand] = []
        for group in watched.sorted() where commands.count < Self.commandsPerWrite {
            let shard = shards[Placement.loop(of: group, of: shards.count)]
            guard let assignment = metadata.image.partition(ofGroup: group)?.assignment else {
                continue
            }
            if assignment.isStale(on: nodeID) {
                guard await follower.hasReleased(group) else { continue }
                if let command = await steps.discard(group, on: shard) { commands.append(command) }
            } else if assignment.election != nil
                || shard.localNode.leaders.leader(of: group)?.id == nil
            {
                if let command = await steps.lead(group, on: shard) { commands.append(command) }
            }
        }
        // A command that is refused or lost is still due in the next round.
        if !commands.isEmpty {
            _ = try? await metadata.write(MetadataCommand(.survivors(commands)))
        }
    }
}

/// The steps that run on a partition's loop.
private struct ReplicaSteps: Sendable {
    let nodeID: NodeID
    let metadata: MetadataService

    func lead(_ group: UInt64, on shard: isolated PartitionShard) -> SurvivorCommand? {
        let image = metadata.image
        guard let known = image.partition(ofGroup: group), known.assignment.isHosted(on: nodeID),
            let partition = shard.partition(ofGroup: group)
        else { return nil }
        let replica = SurvivingReplica(partition)
        guard let election = known.assignment.election, election.isPending else {
            let lost = image.registry.lostReplicas(of: known.assignment)
            guard replica.state == .complete, !lost.contains(nodeID),
                !replica.hasMajority({ !lost.contains($0) })
            else { return nil }
            return SurvivingReplica.election(
                of: nodeID,
                in: known,
                above: replica.term,
                isUnclean: false
            )
        }
        if election.survivor == nodeID,
            replica.state == .complete || election.stage == .pendingUnclean,
            ForcedLeadership.begin(
                on: partition.replica,
                in: Term(UInt64(clamping: election.epoch.rawValue)),
                // Without a mark it may still lack what the other replicas had cached.
                announcesLoss: election.stage == .pendingUnclean
                    && partition.configuration.cachesWrites
            )
        {
            shard.localNode.log.warning(
                "a partition without a majority goes on from this node's replica",
                [
                    "partition": "\(partition.id)", "complete": "\(replica.state == .complete)",
                    "offset": "\(replica.endOffset)",
                ]
            )
        }
        return nil
    }

    /// Makes sure that no restart finds the stale copy.
    func discard(
        _ group: UInt64,
        on shard: isolated PartitionShard
    ) async -> SurvivorCommand? {
        let image = metadata.image
        guard let known = image.partition(ofGroup: group),
            let id = image.topics.directory(ofGroup: group),
            let election = known.assignment.election, !election.isPending,
            election.stale.contains(nodeID)
        else { return nil }
        let end = LogPosition(
            term: Term(UInt64(clamping: known.leadership.epoch.rawValue)),
            index: LogIndex(known.assignment.settledIndex)
        )
        let isDurable: Bool = await withUnsafeContinuation { continuation in
            guard shard.partition(ofGroup: group) == nil else {
                return continuation.resume(returning: false)
            }
            shard.manager.discardReplica(of: group, before: end) {
                continuation.resume(returning: $0)
            }
        }
        guard isDurable, shard.directories.isStale(id),
            await shard.directories.quarantine(id, .stale) == nil
        else { return nil }
        return .discarded(groupID: group, node: nodeID, epoch: election.epoch)
    }
}

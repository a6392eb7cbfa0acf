import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// On the leader of a log whose tiering has ended, deletes the remote log once nothing needs it.
///
/// | while | the leader |
/// |---|---|
/// | the act that ended tiering is kept | waits; ``HiddenRetention`` hides the records below the new start |
/// | the log begins below the new start | deletes those records, once no act may keep any of them |
/// | a replica lacks records from the log's start on | waits; the remote log stays readable |
/// | otherwise | forgets the remote log, which moves no start |
final class EndOfTiering: PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private static let retryInterval = Int64.seconds(1)

    private weak var shard: PartitionShard?
    private let loop: EventLoop
    private let configurations: CurrentConfigurations
    /// The Raft groups for which ``advance(_:)`` runs.
    private var advancing: Set<UInt64> = []

    init(shard: PartitionShard, configurations: CurrentConfigurations) {
        self.shard = shard
        self.configurations = configurations
        loop = shard.loop
    }

    /// The end of an act changes the configuration too.
    func configurationChanged(of partition: Partition) { follow(partition) }

    func hidingChanged(in partition: Partition) { follow(partition) }

    func leadershipChanged(of partition: Partition, to epoch: LeaderEpoch?) { follow(partition) }

    /// An upload that was under way may have tiered the log again.
    func retentionDue(for partition: Partition, now: ClusterTime, expires: Bool) {
        follow(partition)
    }

    func stop() { shard = nil }

    private func follow(_ partition: Partition) {
        loop.preconditionInEventLoop()
        guard isDue(partition), advancing.insert(partition.groupID).inserted else { return }
        Task(executorPreference: loop) { [self] in
            while isDue(partition) {
                if await !advance(partition) { await loop.sleep(nanoseconds: Self.retryInterval) }
            }
            advancing.remove(partition.groupID)
        }
    }

    /// By this node's metadata, which spares the metadata leader a read while an act is kept.
    private func isDue(_ partition: Partition) -> Bool {
        guard partition.configuration.tieringEnd != nil, partition.leaderEpoch != nil,
            !partition.isRemoved, let shard
        else { return false }
        let acts = shard.localNode.published.read { $0.undo.acts(of: partition.topicID) }
        return Self.nextCommand(for: partition, acts.filter { !$0.isPurging }) != nil
    }

    /// - Returns: Whether the next command was committed.
    private func advance(_ partition: Partition) async -> Bool {
        let (epoch, used) = (partition.leaderEpoch, partition.configuration)
        let acts = shard?.localNode.published.read { $0.undo.acts(of: partition.topicID) } ?? []
        guard let command = Self.nextCommand(for: partition, acts.filter { !$0.isPurging }) else {
            return false
        }
        if case .endTiering(let start) = command, await !allReplicasHold(partition, from: start) {
            return false
        }
        // A deletion reaches every replica and the bucket, so outdated metadata must not cause it.
        guard let current = await configurations.acts(ofTopic: partition.topicID, ifCurrent: used),
            partition.configuration == used, partition.leaderEpoch == epoch,
            Self.nextCommand(for: partition, current) == command
        else { return false }
        let before = partition.log.remote.raftIndex
        _ = try? await partition.replica.proposeAndWait(RaftPayload(command.encoded()))
        return partition.log.remote.raftIndex > before
    }

    /// `acts` are those of the topic that are not final.
    private static func nextCommand(
        for partition: Partition,
        _ acts: [UndoAct]
    ) -> PartitionCommand? {
        // The replicated start: a full disk may have moved this replica's own.
        guard let start = partition.log.remote.start, let due = partition.startAfterTiering else {
            return nil
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .tieringEndsAtOnce {
            return .endTiering(logStart: partition.log.localStartOffset)
        }
        #endif
        guard !acts.contains(where: \.endsTiering) else { return nil }
        guard due > start else { return .endTiering(logStart: start) }
        return acts.contains(where: \.movesStart) ? nil : .deleteRecords(before: due)
    }

    private func allReplicasHold(_ partition: Partition, from offset: Offset) async -> Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .tieringEndsAtOnce { return true }
        #endif
        return await shard?.allReplicasHold(partition, from: offset) == true
    }
}

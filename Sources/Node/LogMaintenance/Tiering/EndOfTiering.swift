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
/// | a replica lacks records from the log's start on | waits, and says so in the health; the remote log stays readable |
/// | otherwise | forgets the remote log, which moves no start |
final class EndOfTiering: PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private enum Step {
        case committed
        case failed
        case awaitsReplicas(from: Offset)
    }

    private static let retryInterval = Nanoseconds.seconds(1)
    /// A wait for replicas backs off to this interval, and is reported from then on.
    private static let maxRetryInterval = Nanoseconds.seconds(8)
    private static let conditionKind = "tiering_end_waits"

    private weak var shard: PartitionShard?
    private let loop: EventLoop
    private let configurations: CurrentConfigurations
    /// The Raft groups for which ``advance(_:)`` runs.
    private var advancing: Set<UInt64> = []
    /// By Raft group, the reported waits for replicas.
    private var waits: [UInt64: String] = [:]
    private let lasting: LastingCondition

    init(shard: PartitionShard, configurations: CurrentConfigurations) {
        self.shard = shard
        self.configurations = configurations
        loop = shard.loop
        lasting = LastingCondition(clock: shard.loop.clock)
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
            var delay = Self.retryInterval
            while isDue(partition) {
                switch await advance(partition) {
                case .committed: break
                case .failed: await loop.sleep(for: Self.retryInterval)
                case .awaitsReplicas(let start):
                    if delay == Self.maxRetryInterval {
                        await reportWait(of: partition, from: start)
                    }
                    await loop.sleep(for: delay)
                    delay = min(2 * delay, Self.maxRetryInterval)
                }
            }
            advancing.remove(partition.groupID)
            if waits.removeValue(forKey: partition.groupID) != nil { updateCondition() }
        }
    }

    private func reportWait(of partition: Partition, from start: Offset) async {
        let nodes = partition.replica.info.membership.members.map(\.node).sorted()
        guard let fills = await shard?.fills(of: partition.groupID, on: nodes) else { return }
        let causes = nodes.compactMap { node -> String? in
            guard let fill = fills[node] else {
                return "node \(node) does not respond, or runs an earlier release"
            }
            return fill.localStart > start ? "node \(node) lacks records from \(start) on" : nil
        }
        guard !causes.isEmpty else { return }
        waits[partition.groupID] = "\(partition.id): " + causes.joined(separator: "; ")
        updateCondition()
    }

    /// One condition for each loop, which names one partition and counts the others.
    private func updateCondition() {
        guard let node = shard?.localNode else { return }
        let key = "\(Self.conditionKind) \(loop.index)"
        guard let first = waits.min(by: { $0.key < $1.key })?.value else {
            node.conditions.set(key, to: nil)
            return lasting.ended {
                node.log.info("no end of tiering waits any more", ["seconds": $0])
            }
        }
        let others = waits.count > 1 ? " (and \(counted(waits.count - 1, "more partition")))" : ""
        let message =
            "the end of tiering waits for the replicas of \(first)\(others). The objects stay until"
            + " every replica has the remaining records. Start or upgrade the node, let its replica"
            + " fill, or move the replica"
        node.conditions.set(
            key,
            to: NodeCondition(severity: .warning, kind: Self.conditionKind, message: message)
        )
        lasting.holds(because: first) { node.log.warning(message) }
    }

    /// By this node's metadata, which spares the metadata leader a read while an act is kept.
    private func isDue(_ partition: Partition) -> Bool {
        guard partition.configuration.tieringEnd != nil, partition.leaderEpoch != nil,
            !partition.isRemoved, let shard
        else { return false }
        let acts = shard.localNode.published.read { $0.undo.acts(of: partition.topicID) }
        return Self.nextCommand(for: partition, acts.filter { !$0.isPurging }) != nil
    }

    /// Tries to commit the next command.
    private func advance(_ partition: Partition) async -> Step {
        let (epoch, used) = (partition.leaderEpoch, partition.configuration)
        let acts = shard?.localNode.published.read { $0.undo.acts(of: partition.topicID) } ?? []
        guard let command = Self.nextCommand(for: partition, acts.filter { !$0.isPurging }) else {
            return .failed
        }
        if case .endTiering(let start) = command, await !allReplicasHold(partition, from: start) {
            return .awaitsReplicas(from: start)
        }
        // A deletion reaches every replica and the bucket, so outdated metadata must not cause it.
        guard let current = await configurations.acts(ofTopic: partition.topicID, ifCurrent: used),
            partition.configuration == used, partition.leaderEpoch == epoch,
            Self.nextCommand(for: partition, current) == command
        else { return .failed }
        let before = partition.log.remote.raftIndex
        _ = try? await partition.replica.proposeAndWait(RaftPayload(command.encoded()))
        return partition.log.remote.raftIndex > before ? .committed : .failed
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

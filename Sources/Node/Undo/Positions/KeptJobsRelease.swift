import Coordinators
import KafkaProtocol
import LogStorage
import Partitions
import Platform
import Raft
import RaftRuntime
import ShareDelivery

/// Releases the jobs that one loop's partitions keep for acts on queues, once those acts have ended.
///
/// An act ends in many ways, and only its coordinator knows. So a leader asks at each check of retention.
package final class KeptJobsRelease: PartitionObserver, @unchecked Sendable {
    // Unchecked: confined to the shard's loop.
    private let loop: EventLoop
    // Weak, because it holds the shard.
    private weak var positions: SavedPositions?
    /// By share group and Raft group.
    private var due: [String: [UInt64: Partition]] = [:]
    private var isRunning = false

    /// The shard keeps it alive.
    package init(of shard: isolated PartitionShard, parts: UndoParts) {
        loop = shard.loop
        positions = parts.positions
        shard.features.add(self)
    }

    package func stop() { (positions, due) = (nil, [:]) }

    package func retentionDue(for partition: Partition, now: ClusterTime, expires: Bool) {
        loop.preconditionInEventLoop()
        guard partition.leaderEpoch != nil else { return }
        for group in partition.log.shares.keptJobs.keys {
            due[group, default: [:]][partition.groupID] = partition
        }
        guard !due.isEmpty, !isRunning else { return }
        isRunning = true
        Task(executorPreference: loop) { [self] in
            for (group, partitions) in exchange(&due, with: [:]).sorted(by: { $0.key < $1.key }) {
                await release(group, in: partitions.values.sorted { $0.groupID < $1.groupID })
            }
            isRunning = false
        }
    }

    private func release(_ group: String, in partitions: [Partition]) async {
        // Read first: the response says nothing about an act that comes after the request.
        let kept = partitions.map { $0.log.shares.keptJobs[group] }
        guard let needed = await positions?.firstKeptJobs(of: group) else { return }
        for case let (partition, jobs?) in zip(partitions, kept) where partition.leaderEpoch != nil
        {
            let first =
                needed[PartitionID(topic: partition.topicID, index: partition.id.partition)] ?? .max
            guard first > jobs.first else { continue }
            let command = ShareCommand(
                group: group,
                stateEpoch: jobs.stateEpoch,
                .releaseJobs(before: first)
            )
            // The next check of retention repeats a proposal that is refused or lost.
            _ = try? partition.replica.propose(
                RaftPayload(PartitionCommand.share(command).encoded())
            )
        }
    }
}

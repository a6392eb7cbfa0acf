import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// On the leader of a tiered log, proposes the deletions due to retention.
///
/// A proposal that is refused or lost is made again by the next check.
final class RemoteRetention: PartitionObserver {
    private let loop: EventLoop
    private let configurations: CurrentConfigurations

    init(loop: EventLoop, configurations: CurrentConfigurations) {
        self.loop = loop
        self.configurations = configurations
    }

    /// A deletion reaches every replica and the bucket, so an outdated configuration must not cause it.
    func retentionDue(for partition: Partition, now: ClusterTime, expires: Bool) {
        guard let epoch = partition.leaderEpoch, let current = partition.log.remote.start else {
            return
        }
        let start = partition.log.tieredStart(now: now, expires: expires)
        guard start > current else { return }
        let used = partition.configuration
        Task(executorPreference: loop) { [configurations] in
            guard await configurations.acts(ofTopic: partition.topicID, ifCurrent: used) != nil,
                partition.configuration == used, partition.leaderEpoch == epoch
            else { return }
            CoverageMark.remoteRetentionApplied.hit()
            let command = PartitionCommand.deleteRecords(before: start)
            _ = try? partition.replica.propose(RaftPayload(command.encoded()))
        }
    }
}

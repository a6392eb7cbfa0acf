import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import Raft
import RaftRuntime

/// On the leader of a tiered log, proposes the deletions due to retention or the end of tiering.
///
/// A proposal that is refused or lost is made again by the next check.
final class RemoteRetention: PartitionObserver {
    private let loop: EventLoop
    private let configurations: CurrentConfigurations

    init(loop: EventLoop, configurations: CurrentConfigurations) {
        self.loop = loop
        self.configurations = configurations
    }

    func configurationChanged(of partition: Partition) { proposeEndOfTiering(of: partition) }

    func retentionDue(for partition: Partition, now: ClusterTime, expires: Bool) {
        guard partition.leaderEpoch != nil, let current = partition.log.remote.start else { return }
        proposeEndOfTiering(of: partition)
        let start = partition.log.tieredStart(now: now, expires: expires)
        guard start > current else { return }
        propose(to: partition) {
            CoverageMark.remoteRetentionApplied.hit()
            return .deleteRecords(before: start)
        }
    }

    private func proposeEndOfTiering(of partition: Partition) {
        let log = partition.log
        guard partition.leaderEpoch != nil, log.remote.isTiered,
            partition.configuration.tiering.mode == .deletingRemote
        else { return }
        propose(to: partition) {
            log.remote.isTiered ? .endTiering(logStart: log.localStartOffset) : nil
        }
    }

    /// Proposes only if this replica still leads, and its configuration is the cluster's current one.
    ///
    /// A deletion reaches every replica and the bucket, so an outdated configuration must not cause it.
    private func propose(
        to partition: Partition,
        _ decide: @escaping @Sendable () -> PartitionCommand?
    ) {
        let (epoch, used) = (partition.leaderEpoch, partition.configuration)
        Task(executorPreference: loop) { [configurations] in
            let current = await configurations.configuration(ofTopic: partition.topicID)
            guard current == used, partition.configuration == used, partition.leaderEpoch == epoch,
                let command = decide()
            else { return }
            _ = try? partition.replica.propose(RaftPayload(command.encoded()))
        }
    }
}

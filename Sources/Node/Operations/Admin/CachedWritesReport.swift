import Admin
import ClusterMetadata
import ControlPlane
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform
import RaftRuntime
import WriteCaching

/// The state of this node's replicas regarding cached writes that a crash may have lost.
struct CachedWritesReport: Sendable {
    /// The Raft groups whose replica has not caught up since the crash.
    private(set) var lacking: Set<UInt64> = []
    private(set) var losses: [UInt64: CachedWrites.Losses] = [:]
    /// The cached partitions whose replica lacks old records, because it was trimmed before.
    private var trimmed: [TopicPartition] = []

    /// After a power cut the longest log refills the others, even if it is trimmed.
    var conditions: [NodeCondition] {
        guard let first = trimmed.min() else { return [] }
        let others = trimmed.count > 1 ? " and \(trimmed.count - 1) more partitions" : ""
        let message =
            "its own retention has trimmed its replica of \(first)\(others). With write.caching, a"
            + " power cut can make that replica the only source, and the others then lose their older"
            + " records. Move the replica to another node and back, or turn write.caching off"
        return [NodeCondition(severity: .warning, kind: "trimmed_cached_replica", message: message)]
    }

    init(of shards: [PartitionShard]) async {
        for shard in shards { self = await adding(shard) }
    }

    private func adding(_ shard: isolated PartitionShard) -> Self {
        var report = self
        for partition in shard.partitions.values {
            if partition.replica.storage.abstention?.reason == .cachedEntries {
                report.lacking.insert(partition.groupID)
            }
            if partition.configuration.cachesWrites, partition.log.trimmed != nil {
                report.trimmed.append(partition.id)
            }
            let section = partition.log.writeCaching
            guard let last = section.loss else { continue }
            report.losses[partition.groupID] = CachedWrites.Losses(
                count: section.lossCount,
                time: last.time.rawValue,
                offsets: last.offsets.lowerBound.rawValue..<last.offsets.upperBound.rawValue
            )
        }
        return report
    }
}

extension ClusterView {
    /// The state of each partition that has recorded a loss, or whose topic sets `write.caching`.
    var cachedWrites: [CachedWrites] {
        var all: [CachedWrites] = []
        let hasLosses = reports.values.contains { !$0.losses.isEmpty }
        for topic in image.sortedTopics {
            let isSet = topic.configs[TopicWriteCaching.key] != nil
            guard isSet || hasLosses else { continue }
            let isMirror = image.links.configuration(of: topic.id).isUnpromoted
            for partition in topic.partitions {
                let group = partition.groupID
                // Several nodes may claim to lead, because a deposed leader may not know that it is
                // deposed.
                let leaders = reports.values.filter { $0.led.contains(group) }
                let losses = leaders.compactMap { $0.losses[group] }.max { $0.count < $1.count }
                guard isSet || losses != nil else { continue }
                let state =
                    losses.map(CachedWrites.State.mayHaveLost)
                    ?? (leaders.isEmpty ? .unknown : .intact)
                all.append(
                    CachedWrites(
                        topic: topic.name,
                        partition: partition.index,
                        isMirror: isMirror,
                        state: state
                    )
                )
            }
        }
        return all
    }

    /// An issue for each leaderless partition that needs the votes of all its replicas.
    func awaitingReplicas(among issues: [ClusterHealth.Issue]) -> [ClusterHealth.Issue] {
        issues.compactMap { failure in
            guard case .leaderless(let topic, let index) = failure,
                let group = image.topic(topic)?.partitions[checked: index]?.groupID,
                reports.values.contains(where: { $0.lackingCachedWrites.contains(group) })
            else { return nil }
            return .awaitsReplicas(topic: topic, partition: index)
        }
    }
}

extension CachedWrites {
    /// `nil` unless a loss was recorded lately.
    func warning(at now: ClusterTime) -> ClusterHealth.Issue? {
        guard let losses, ClusterTime(losses.time) > now - Self.warningMilliseconds else {
            return nil
        }
        return .cachedWriteLoss(topic: topic, partition: partition, losses)
    }
}

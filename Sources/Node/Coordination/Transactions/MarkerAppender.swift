import Bytes
import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Partitions
import Platform

/// Appends transaction markers to partitions that this node leads.
///
/// A kept partition gets the markers of every topic that had its name, and appends only those that
/// end a transaction in it.
package struct MarkerAppender: NodeCallHandler {
    /// How long a marker may take to commit.
    static let timeoutMilliseconds: Int32 = 5_000

    let shards: [PartitionShard]

    package init(shards: [PartitionShard]) {
        self.shards = shards
    }

    /// One code per partition of each request, in their order; `.none` once the marker is committed.
    package func append(_ requests: [MarkerRequest]) async -> [ErrorCode] {
        var byShard = shards.map { _ in [MarkerAppend]() }
        var count = 0
        for request in requests {
            for target in request.partitions {
                byShard[Placement.loop(of: target.partition.groupID, of: shards.count)].append(
                    MarkerAppend(index: count, request: request, target: target)
                )
                count += 1
            }
        }
        var errors = Array(repeating: ErrorCode.requestTimedOut, count: count)
        await withTaskGroup(of: [(index: Int, error: ErrorCode)].self) { group in
            for (shard, appends) in zip(shards, byShard) where !appends.isEmpty {
                group.addTask(executorPreference: shard.loop) {
                    await Self.append(appends, on: shard)
                }
            }
            for await results in group {
                for result in results { errors[result.index] = result.error }
            }
        }
        return errors
    }

    package var routes: [any NodeCallRoute] {
        [MarkerRequest.call.route { requests, _ in await append(requests) }]
    }

    /// The checks and the proposals are one synchronous step.
    private static func append(
        _ appends: [MarkerAppend],
        on shard: isolated PartitionShard
    ) async -> [(index: Int, error: ErrorCode)] {
        var results: [(index: Int, error: ErrorCode)] = []
        var indexes: [Int] = []
        var confirmations: [(index: Int, leads: Task<Bool, Never>)] = []
        let now = shard.localNode.clusterClock.timestamp
        let appended = await shard.append(
            appends.compactMap { entry in
                if let error = markerError(for: entry.target, on: shard) {
                    results.append((entry.index, error))
                    return nil
                }
                let reference = entry.target.partition
                if let kept = shard.partition(ofGroup: reference.groupID), kept.isKept,
                    case let producer = entry.request.marker.producer.id,
                    !kept.log.producers.transactions.open.contains(where: {
                        $0.producerID == producer
                    })
                {
                    // An uncommitted batch, or one that a newer leader has, may yet open a
                    // transaction.
                    if kept.nextOffset == kept.log.logEndOffset {
                        let leads = Task(executorPreference: shard.loop) {
                            await kept.confirmsLead()
                        }
                        confirmations.append((entry.index, leads))
                    } else {
                        results.append((entry.index, .concurrentTransactions))
                    }
                    return nil
                }
                indexes.append(entry.index)
                return AppendItem(
                    partition: reference.id,
                    groupID: reference.groupID,
                    // A batch per partition: the offset is written into its bytes.
                    batch: entry.request.marker.batch(timestamp: now),
                    bumpsEpoch: entry.request.bumpsEpoch
                )
            },
            timeoutMilliseconds: timeoutMilliseconds
        )
        for (index, result) in zip(indexes, appended) { results.append((index, result.error)) }
        for (index, leads) in confirmations {
            results.append((index, await leads.value ? .none : .notLeaderOrFollower))
        }
        return results
    }

    private static func markerError(
        for target: MarkerRequest.Target,
        on shard: isolated PartitionShard
    ) -> ErrorCode? {
        let reference = target.partition
        guard let partition = shard.partition(reference.id, of: reference.groupID),
            partition.leaderEpoch == target.leaderEpoch
        else { return .notLeaderOrFollower }
        // Of the internal topics, only the one with committed offsets takes part in transactions.
        let isOffsets = reference.id.topic == InternalTopic.consumerOffsets.rawValue
        return !partition.isInternal || isOffsets ? nil : .invalidTopicException
    }
}

private struct MarkerAppend: Sendable {
    let index: Int
    let request: MarkerRequest
    let target: MarkerRequest.Target
}

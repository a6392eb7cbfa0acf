import ClusterMetadata
import ControlPlane
import KafkaProtocol
import NodeCore
import Partitions
import Platform
import Synchronization

/// Carries a coordinator's markers to the leaders of partitions, on this node or others.
///
/// A marker that is delayed on its way must not end the producer's next transaction. Calls to one
/// node arrive in order, and each names the leader epoch it is meant for, so an attempt is appended
/// before the attempt that replaced it, or never.
package final class MarkerWriter: Sendable {
    private let nodeID: Int32
    private let loop: EventLoop
    private let appender: MarkerAppender
    private let metadata: MetadataService
    private let published: PublishedImage
    private let leaders: LeaderTable
    private let batcher: CallBatcher<MarkerRequest>
    private let owed = OwedMarkers()
    private let isRetryingOwed = Atomic(false)
    private let log: Logger

    package init(shards: [PartitionShard], metadata: MetadataService, published: PublishedImage) {
        self.metadata = metadata
        self.published = published
        nodeID = shards[0].nodeID
        loop = shards[0].loop
        appender = MarkerAppender(shards: shards)
        leaders = shards[0].environment.leaders
        log = shards[0].environment.log
        batcher = CallBatcher(
            loop: shards[0].loop,
            // The leader's own timeout comes first: it still reports the other partitions.
            timeout: .milliseconds(Int64(MarkerAppender.timeoutMilliseconds) + 500),
            failure: .requestTimedOut,
            calls: shards[0].environment.calls
        )
    }

    /// Makes one attempt per partition; `bumpsEpoch` is for a marker of `transaction.version` 2.
    ///
    /// | result | meaning |
    /// |---|---|
    /// | `none` | the marker is committed |
    /// | `unknownTopicOrPartition` | the current metadata has no such partition |
    /// | `invalidProducerEpoch`, `transactionCoordinatorFenced` | the partition has seen a newer epoch |
    /// | any other | to be retried; the marker may have been written |
    func write(
        _ marker: TransactionMarker,
        to partitions: [TopicPartition],
        bumpsEpoch: Bool = false
    ) async -> [TopicPartition: ErrorCode] {
        let image = published.current
        // First, so that retries for a kept partition do not repeat the marker in the live one.
        let waiting = await writeToKept(marker, formerly: partitions, bumpsEpoch, in: image)
        let due = partitions.filter { !waiting.contains($0) }
        var results = await send(marker, to: due, bumpsEpoch, in: image)
        for id in waiting { results[id] = .notLeaderOrFollower }
        let missing = due.filter { image.group(of: $0.topic, $0.partition) == nil }
        for id in await deleted(among: missing, in: image) {
            results[id] = .unknownTopicOrPartition
        }
        return results
    }

    /// Writes to the kept topics that had the partitions' names, so that an undo finds the outcome.
    ///
    /// - Returns: The partitions for which that is to be retried.
    private func writeToKept(
        _ marker: TransactionMarker,
        formerly partitions: [TopicPartition],
        _ bumpsEpoch: Bool,
        in image: MetadataImage
    ) async -> Set<TopicPartition> {
        var targets: [(former: TopicPartition, kept: OwedMarkers.Target)] = []
        for id in partitions {
            for topic in image.keptTopics(formerlyNamed: id.topic) {
                guard topic.partitions[checked: id.partition] != nil,
                    let act = image.act(keeping: topic)
                else { continue }
                let kept = TopicPartition(topic: topic.name, partition: id.partition)
                targets.append((id, .init(act: act.id, partition: kept)))
            }
        }
        guard !targets.isEmpty else { return [] }
        let producer = marker.producer.id
        targets.removeAll { owed.owes(producer, to: $0.kept) }
        let errors = await send(marker, to: targets.map(\.kept.partition), bumpsEpoch, in: image)
        let attempt = OwedMarkers.Marker(marker: marker, bumpsEpoch: bumpsEpoch)
        var retried: Set<TopicPartition> = []
        for (former, kept) in targets {
            if Self.endsTransaction(errors[kept.partition]) {
                owed.delivered(to: kept, of: producer)
            } else if owed.failed(attempt, at: kept, now: loop.clock.monotonicNanoseconds) {
                retryOwed(since: former)
            } else {
                retried.insert(former)
            }
        }
        return retried
    }

    private static func endsTransaction(_ result: ErrorCode?) -> Bool {
        result == ErrorCode.none || result == .invalidProducerEpoch
    }

    private func retryOwed(since former: TopicPartition) {
        guard !isRetryingOwed.exchange(true, ordering: .sequentiallyConsistent) else { return }
        log.warning(
            "a deleted topic's partition is offline, and transactions end without it. If this node"
                + " restarts before it is back, an undo may leave one for `chronik txn abort`",
            ["partition": "\(former)"]
        )
        Task(executorPreference: loop) { [weak self, loop] in
            repeat {
                await loop.sleep(nanoseconds: .seconds(1))
            } while await self?.sendOwed() == true
        }
    }

    /// - Returns: Whether another round is needed.
    private func sendOwed() async -> Bool {
        for (target, markers) in owed.pending(in: published.current) {
            for each in markers {
                let id = target.partition
                let errors = await send(
                    each.marker,
                    to: [id],
                    each.bumpsEpoch,
                    in: published.current
                )
                guard Self.endsTransaction(errors[id]) else { break }
                owed.delivered(to: target, of: each.marker.producer.id)
            }
        }
        // In this order, so that a marker that is added meanwhile finds or starts a round.
        isRetryingOwed.store(false, ordering: .sequentiallyConsistent)
        return !owed.pending(in: published.current).isEmpty
            && !isRetryingOwed.exchange(true, ordering: .sequentiallyConsistent)
    }

    private func send(
        _ marker: TransactionMarker,
        to partitions: [TopicPartition],
        _ bumpsEpoch: Bool,
        in image: MetadataImage
    ) async -> [TopicPartition: ErrorCode] {
        var results: [TopicPartition: ErrorCode] = [:]
        var byNode: [Int32: [MarkerRequest.Target]] = [:]
        for id in partitions where results.updateValue(.notLeaderOrFollower, forKey: id) == nil {
            guard let partition = image.storedTopic(id.topic)?.partitions[checked: id.partition],
                let leader = leader(of: partition, in: image)
            else { continue }
            byNode[leader.node, default: []].append(
                .init(partition: .init(id, groupID: partition.groupID), leaderEpoch: leader.epoch)
            )
        }
        await withTaskGroup(of: [(TopicPartition, ErrorCode)].self) { group in
            for (node, targets) in byNode.sorted(by: { $0.key < $1.key }) {
                let request = MarkerRequest(
                    marker: marker,
                    bumpsEpoch: bumpsEpoch,
                    partitions: targets
                )
                group.addTask(executorPreference: loop) { await self.send(request, to: node) }
            }
            for await errors in group {
                for (id, error) in errors { results[id] = error }
            }
        }
        return results
    }

    /// The newer of what the replica on this node knows and what the metadata says.
    private func leader(
        of partition: MetadataImage.Partition,
        in image: MetadataImage
    ) -> (node: Int32, epoch: Int32)? {
        let view = image.clientView(of: partition)
        if let known = leaders.leader(of: partition.groupID), let node = known.id,
            known.epoch >= view.leaderEpoch
        {
            return (node, known.epoch)
        }
        return view.leader < 0 ? nil : (view.leader, view.leaderEpoch)
    }

    private func send(
        _ request: MarkerRequest,
        to node: Int32
    ) async -> [(TopicPartition, ErrorCode)] {
        let errors =
            if node == nodeID { await appender.append([request]) } else {
                await batcher.send(request, to: node)
            }
        return zip(request.partitions, errors).map { target, error in
            // The name may have passed to a new topic, which needs the marker.
            (target.partition.id, error == .unknownTopicOrPartition ? .notLeaderOrFollower : error)
        }
    }

    /// This node's image may lag behind the creation of a partition that has an open transaction.
    private func deleted(
        among missing: [TopicPartition],
        in known: MetadataImage
    ) async -> [TopicPartition] {
        guard !missing.isEmpty, let image = try? await metadata.linearizableImage() else {
            return []
        }
        return missing.filter { id in
            image.group(of: id.topic, id.partition) == nil
                && image.keptTopics(formerlyNamed: id.topic).map(\.id)
                    == known.keptTopics(formerlyNamed: id.topic).map(\.id)
        }
    }
}

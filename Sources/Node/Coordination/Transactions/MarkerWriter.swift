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
    private static let maxConfirmedProducers = 10_000

    private let nodeID: NodeID
    private let loop: EventLoop
    private let appender: MarkerAppender
    private let metadata: MetadataService
    private let published: PublishedImage
    private let leaders: LeaderTable
    private let batcher: CallBatcher<MarkerRequest>
    private let outages = MarkerOutages()
    /// By producer id, the coordinator epoch in which this node's metadata was found to be current.
    private let confirmedEpochs = Mutex<[Int64: LeaderEpoch]>([:])
    private let log: Logger

    package init(_ cluster: ClusterState) {
        metadata = cluster.metadata
        published = cluster.published
        nodeID = cluster.nodeID
        loop = cluster.loop
        appender = MarkerAppender(shards: cluster.shards)
        leaders = cluster.localNode.leaders
        log = cluster.localNode.log
        batcher = CallBatcher(
            loop: cluster.loop,
            // The leader's own timeout comes first: it still reports the other partitions.
            timeout: .milliseconds(Int64(MarkerAppender.timeoutMilliseconds) + 500),
            failure: .requestTimedOut,
            calls: cluster.localNode.calls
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
        let partitions = partitions.filter {
            !KeptTopics(image).all(formerlyNamed: $0.topic).isEmpty
        }
        guard !partitions.isEmpty, await knowsDeferredMarkers(before: marker) else {
            return Set(partitions)
        }
        var retried: Set<TopicPartition> = []
        for name in Set(partitions.map(\.topic)).sorted() {
            for topic in KeptTopics(image).all(formerlyNamed: name) {
                let indexes = partitions.filter { $0.topic == name }.map(\.partition)
                    .filter { topic.partitions[checked: $0] != nil }
                for index in await write(marker, toKept: topic, indexes, bumpsEpoch, in: image) {
                    retried.insert(TopicPartition(topic: name, partition: index))
                }
            }
        }
        return retried
    }

    /// Whether this node's metadata has the markers that the producer's earlier coordinators
    /// deferred.
    private func knowsDeferredMarkers(before marker: TransactionMarker) async -> Bool {
        let (producer, epoch) = (marker.producer.id, marker.coordinatorEpoch)
        if confirmedEpochs.withLock({ $0[producer] == epoch }) { return true }
        guard await metadata.isCurrent() else { return false }
        confirmedEpochs.withLock {
            if $0.count >= Self.maxConfirmedProducers { $0.removeAll() }
            $0[producer] = epoch
        }
        return true
    }

    /// - Returns: The partitions for which the marker is neither written nor deferred.
    private func write(
        _ marker: TransactionMarker,
        toKept topic: MetadataImage.Topic,
        _ indexes: [Int32],
        _ bumpsEpoch: Bool,
        in image: MetadataImage
    ) async -> [Int32] {
        guard let act = image.undo.act(keeping: topic) else { return [] }
        let deferred = published.current.undo.deferredMarkers(of: act.id)
        let skipped = Set(
            deferred.filter { $0.marker.producer.id == marker.producer.id }.flatMap(\.partitions)
        )
        let targets = indexes.filter { !skipped.contains($0) }.map {
            TopicPartition(topic: topic.name, partition: $0)
        }
        let errors = await send(marker, to: targets, bumpsEpoch, in: image)
        var (retried, overdue) = ([Int32](), [Int32]())
        for id in targets {
            if Self.endsTransaction(errors[id]) {
                outages.succeeded(at: id)
            } else if outages.failed(at: id, now: loop.clock.monotonic)
                || deferred.contains(where: { $0.partitions.contains(id.partition) })
            {
                overdue.append(id.partition)
            } else {
                retried.append(id.partition)
            }
        }
        guard !overdue.isEmpty else { return retried }
        let late = DeferredMarker(marker, bumpsEpoch: bumpsEpoch, partitions: overdue)
        return await store(late, with: act) ? retried : retried + overdue
    }

    /// True only once this node's metadata has the marker, so that the producer's next one sees it.
    private func store(_ marker: DeferredMarker, with act: UndoAct) async -> Bool {
        // The image decides, since a write that failed may have been committed. The coordinator
        // retries a marker that is not stored, and warns if that goes on.
        _ = try? await metadata.write(MetadataCommand(.undo(.deferMarker(act: act.id, marker))))
        let stored = published.current.undo.deferredMarkers(of: act.id)
        if stored.first == marker {
            log.warning(
                "a deleted topic's partition is offline; transactions end without it, and an undo"
                    + " writes their markers",
                ["topic": act.topic, "act": "\(act.id)"]
            )
        }
        return stored.contains(marker) || stored.count >= DeferredMarker.limit
    }

    /// Writes deferred markers to their kept topic, in order; false if one is to be retried.
    package func deliver(_ markers: [DeferredMarker], to topic: MetadataImage.Topic) async -> Bool {
        for each in markers {
            let ids = each.partitions.map { TopicPartition(topic: topic.name, partition: $0) }
            let errors = await send(each.marker, to: ids, each.bumpsEpoch, in: published.current)
            guard
                errors.values.allSatisfy({
                    Self.endsTransaction($0) || $0 == .transactionCoordinatorFenced
                })
            else { return false }
        }
        return true
    }

    private static func endsTransaction(_ result: ErrorCode?) -> Bool {
        result == ErrorCode.none || result == .invalidProducerEpoch
    }

    private func send(
        _ marker: TransactionMarker,
        to partitions: [TopicPartition],
        _ bumpsEpoch: Bool,
        in image: MetadataImage
    ) async -> [TopicPartition: ErrorCode] {
        var results: [TopicPartition: ErrorCode] = [:]
        var byNode: [NodeID: [MarkerRequest.Target]] = [:]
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

    /// Returns the leader known to the local replica or to the metadata, whichever is newer.
    private func leader(
        of partition: MetadataImage.Partition,
        in image: MetadataImage
    ) -> (node: NodeID, epoch: LeaderEpoch)? {
        let view = image.registry.clientView(of: partition)
        if let known = leaders.leader(of: partition.groupID), let node = known.id,
            known.epoch >= view.leaderEpoch
        {
            return (node, known.epoch)
        }
        return view.leader < 0 ? nil : (view.leader, view.leaderEpoch)
    }

    private func send(
        _ request: MarkerRequest,
        to node: NodeID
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
    ///
    /// So without a current image none counts as deleted, and the coordinator retries their markers.
    private func deleted(
        among missing: [TopicPartition],
        in known: MetadataImage
    ) async -> [TopicPartition] {
        guard !missing.isEmpty, let image = try? await metadata.linearizableImage() else {
            return []
        }
        return missing.filter { id in
            image.group(of: id.topic, id.partition) == nil
                && KeptTopics(image).all(formerlyNamed: id.topic).map(\.id)
                    == KeptTopics(known).all(formerlyNamed: id.topic).map(\.id)
        }
    }
}

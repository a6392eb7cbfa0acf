import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import ObjectStorage
import Platform

/// A recovery point's content other than records, and the new cluster's state derived from it.
struct SavedCluster: Sendable {
    /// Between the highest saved leader epoch and a restored cluster's first, per incarnation.
    ///
    /// The old cluster went on after the point, and clients ignore leaders of epochs below those
    /// that they have seen.
    static let epochGap: Int64 = 100_000
    /// The same gap for producer ids, which clients of the old cluster may still hold.
    static let producerIDGap: Int64 = 1 << 30

    private struct PartitionKey: Hashable {
        let topicID: KafkaUUID
        let index: Int32
    }

    let point: RecoveryPoint
    let image: MetadataImage
    let users: SavedUsers
    private var manifests: [PartitionKey: PartitionManifest] = [:]
    /// By partition of `__consumer_offsets`.
    private(set) var groups: [Int32: [RecoveryPart.Group]] = [:]

    /// Downloads and checks the point's metadata and parts; `progress` gets each part.
    init(
        reading point: RecoveryPoint,
        from source: any ObjectSource,
        on worker: Worker? = nil,
        progress: (RecoveryPart) -> Void = { _ in }
    ) async throws(ObjectStoreError) {
        self.point = point
        (image, users) = try await point.readMetadata(from: source)
        for reference in point.parts {
            let part = try await reference.read(from: source, on: worker)
            for group in part.groups {
                do {
                    if let topics = group.shareTopics {
                        _ = try SavedShareGroup(id: group.id, encodedTopics: topics)
                    }
                    if let fence = group.fence { _ = try SavedFence(decoding: fence) }
                } catch {
                    throw source.error(
                        .damaged,
                        reference.name.key,
                        "a group cannot be read (\(error)); restore with the release that wrote it"
                    )
                }
            }
            add(part)
            progress(part)
        }
    }

    private mutating func add(_ part: RecoveryPart) {
        for partition in part.partitions {
            manifests[PartitionKey(topicID: partition.topicID, index: partition.index)] =
                partition.manifest
        }
        for group in part.groups { groups[group.partition, default: []].append(group) }
    }

    // MARK: Metadata

    /// Returns the initial state of the cluster that claims `incarnation`.
    func restore(as incarnation: UInt32) throws(RestoreError) -> ClusterRestore {
        // Clusters in between may have been restored from this point too, and left none of their own.
        let steps = max(1, Int64(incarnation) - Int64(point.id.incarnation))
        let epoch = Int64(max(0, point.highestEpoch.rawValue)) + steps * Self.epochGap
        guard epoch < Int32.max - 1_000_000, image.nextProducerID < 1 << 62 else {
            throw RestoreError(
                "recovery point \(point.id) leaves no leader epochs or producer ids for a new cluster"
            )
        }
        var firstProducerID = image.nextProducerID + steps * Self.producerIDGap
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .producerIDsReused { firstProducerID = 0 }
        #endif
        return ClusterRestore(
            point: "\(point.id)",
            epoch: LeaderEpoch(Int32(epoch)),
            firstProducerID: firstProducerID
        )
    }

    /// The configurations of brokers and groups, for nodes that are started with `staticConfigs`.
    ///
    /// A default of the old nodes that the new ones lack becomes the cluster's dynamic default.
    /// Otherwise a forgotten setting would expire the restored records, or end their uploads.
    func configRecords(staticConfigs: [String: String]) -> [MetadataRecord] {
        let lacking = point.logDefaults.filter { key, _ in
            staticConfigs[key] == nil && image.brokerConfigs[key] == nil
        }
        return ClusterRestore.configRecords(in: image)
            + lacking.sorted { $0.key < $1.key }.map { .brokerConfig(key: $0.key, value: $0.value) }
    }

    /// The topics for a cluster of `nodes`, sorted by name.
    ///
    /// A topic that had a replica on every node of a smaller cluster gets `defaultFactor` replicas.
    func topics(nodes: Int, defaultFactor: Int) -> [MetadataCommand.TopicCreation] {
        image.sortedTopics.map { topic in
            let saved = topic.partitions.map(\.assignment.target.count).max() ?? 1
            let wanted = saved >= point.nodeCount ? max(saved, defaultFactor) : saved
            return MetadataCommand.TopicCreation(
                id: topic.id,
                name: topic.name,
                partitions: Int32(topic.partitions.count),
                replicationFactor: Int16(clamping: max(1, min(wanted, nodes))),
                configs: topic.configs.sorted { $0.key < $1.key }.map { .init($0.key, $0.value) }
            )
        }
    }

    // MARK: Partitions

    /// `nil` for a partition that was created during the cut, and so is empty.
    func manifest(ofTopic id: KafkaUUID, index: Int32) -> PartitionManifest? {
        manifests[PartitionKey(topicID: id, index: index)]
    }

    /// A partition of `__consumer_offsets`: share groups, and offsets within their restored logs.
    ///
    /// Members that a rewind has removed may reach the new cluster, so their fences come along.
    func offsetRecords(
        of partition: Int32,
        at level: FeatureLevel,
        now: ClusterTime
    ) -> [CoordinatorRecord] {
        (groups[partition] ?? []).flatMap { group in
            guard let topics = group.shareTopics else {
                return group.offsets.compactMap { record(of: $0, group: group.id, now: now) }
                    + (level >= .level6 ? fenceRecords(of: group) : [])
            }
            guard let share = try? SavedShareGroup(id: group.id, encodedTopics: topics) else {
                preconditionFailure(
                    "share group \(group.id) was not checked when its point was read"
                )
            }
            return share.records(in: image)
        }
    }

    private func fenceRecords(of group: RecoveryPart.Group) -> [CoordinatorRecord] {
        guard let bytes = group.fence else { return [] }
        guard let fence = try? SavedFence(decoding: bytes) else {
            preconditionFailure("the fence of \(group.id) was not checked when its point was read")
        }
        return fence.records(of: group.id)
    }

    private func record(
        of saved: RecoveryPart.SavedOffset,
        group: String,
        now: ClusterTime
    ) -> CoordinatorRecord? {
        guard let topic = image.topic(saved.topic),
            topic.id == saved.topicID || saved.topicID == .zero,
            topic.partitions.indices.contains(Int(saved.partition))
        else { return nil }
        let log = manifest(ofTopic: topic.id, index: saved.partition)?.offsets ?? .zero ..< .zero
        // A negative offset means that there is none.
        let offset =
            saved.offset < 0
            ? saved.offset
            : min(max(saved.offset, log.lowerBound), log.upperBound)
        if offset != saved.offset { CoverageMark.restoredOffsetClamped.hit() }
        return .restoredOffset(
            offset,
            leaderEpoch: offset == saved.offset ? saved.leaderEpoch : -1,
            metadata: saved.metadata,
            of: group,
            in: TopicPartition(topic: saved.topic, partition: saved.partition),
            topicID: topic.id,
            now: now
        )
    }
}

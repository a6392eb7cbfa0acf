import Bytes
import ClusterMetadata
import Cryptography
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform

/// A recovery point with the objects that it names, as they were when its root arrived.
struct WrittenPoint {
    let root: RecoveryPoint
    /// Indexes of its cluster's history, as in `SavedState`.
    var requestedAt: Int
    let writtenAt: Int
    /// The keys that a restore needs, the root's included.
    private(set) var keys: Set<String> = []
    private var objects: [String: ByteSlice] = [:]
    private var parts: [RecoveryPart] = []

    init(
        _ root: RecoveryPoint,
        in bucket: [String: ByteSlice],
        requestedAt: Int,
        writtenAt: Int
    ) throws(MalformedBytes) {
        self.root = root
        self.requestedAt = requestedAt
        self.writtenAt = writtenAt
        keys = Set([root.id.key, root.metadata.name.key] + root.parts.map(\.name.key))
        for bytes in root.parts.compactMap({ bucket[$0.name.key] }) {
            parts.append(try RecoveryPart(decoding: bytes))
        }
        keys.formUnion(recordKeys)
        for key in keys { objects[key] = bucket[key] }
    }

    /// The manifests of the topics that the point has.
    var manifests: [TopicPartition: PartitionManifest] {
        var found: [TopicPartition: PartitionManifest] = [:]
        for partition in parts.flatMap(\.partitions) {
            guard let topic = root.topics.first(where: { $0.id == partition.topicID }) else {
                continue
            }
            found[TopicPartition(topic: topic.name, partition: partition.index)] =
                partition.manifest
        }
        return found
    }

    var recordKeys: Set<String> {
        Set(manifests.values.flatMap(\.extents).compactMap(\.content?.object.key))
    }

    var isWhole: Bool { objects.count == keys.count }

    /// The topics of which a partition was left out, because it had no leader and was not tiered.
    var partlyOmittedTopics: [String] {
        let saved = manifests.keys
        return root.topics.filter { topic in
            !topic.isTiered && saved.count(where: { $0.topic == topic.name }) < topic.partitions
        }.map(\.name)
    }

    /// Whether a partition has offsets without their records, because its uploads had stopped.
    var hasGaps: Bool { manifests.values.flatMap(\.extents).contains { $0.content == nil } }

    /// Decoded without the nodes' reader, since it serves to check that reader.
    var state: SavedState {
        let manifests = manifests
        // The undo workload's topics and groups are no part of a history.
        let partitions = root.topics.filter { !UndoWorkload.owns($0.name) }.flatMap { topic in
            (0..<Int32(topic.partitions)).map { TopicPartition(topic: topic.name, partition: $0) }
        }
        let offsets = parts.flatMap(\.groups).filter { !UndoWorkload.owns($0.id) }.flatMap {
            group in
            group.offsets.map {
                let partition = TopicPartition(topic: $0.topic, partition: $0.partition)
                return SavedState.GroupOffset(
                    group: group.id,
                    partition,
                    offset: $0.offset.rawValue
                )
            }
        }
        return SavedState(
            name: "recovery point \(root.id)",
            requestedAt: requestedAt,
            writtenAt: writtenAt,
            logs: partitions.map { log(of: $0, manifests[$0]) },
            offsets: offsets
        )
    }

    /// The records after the last gap.
    private func log(of partition: TopicPartition, _ manifest: PartitionManifest?) -> SavedState.Log
    {
        guard let manifest else { return SavedState.Log(partition, offsets: 0..<0, batches: []) }
        var start = manifest.offsets.lowerBound
        var batches: [ByteSlice] = []
        for extent in manifest.extents {
            guard let content = extent.content, let object = objects[content.object.key] else {
                (start, batches) = (extent.offsets.upperBound, [])
                continue
            }
            let bytes = object.dropFirst(content.indexRange.upperBound).prefix(content.batchBytes)
            batches += ReplicaView.split(bytes).filter {
                let batch = RecordBatch(committed: $0)
                return extent.offsets.overlaps(batch.baseOffset..<batch.nextOffset)
            }
        }
        let offsets = start.rawValue..<manifest.offsets.upperBound.rawValue
        return SavedState.Log(partition, offsets: offsets, batches: batches)
    }

    func readMetadata() async throws(ObjectStoreError) -> MetadataImage {
        try await root.readMetadata(from: Copy(objects: objects)).image
    }

    /// The users, ACLs and quotas; `nil` if the key does not open the users.
    func readSecurity(key: EncryptionKey) async throws(ObjectStoreError) -> [SecurityRecord]? {
        let (image, users) = try await root.readMetadata(from: Copy(objects: objects))
        guard case .records(let records) = users.contents(with: key) else { return nil }
        return records + image.security.records
    }

    /// Serves whole objects, without a delay or a fault.
    private struct Copy: ObjectSource {
        let url = "simulated://copy"
        let objects: [String: ByteSlice]

        func get(_ key: String, _ part: ObjectPart) throws(ObjectStoreError) -> ByteSlice {
            guard let bytes = objects[key] else { throw error(.notFound, key, "no such object") }
            return bytes
        }

        func list(prefix: String, after token: String?) -> ObjectPage {
            let entries = objects.filter { $0.key.hasPrefix(prefix) }
                .map { ObjectPage.Entry(key: $0.key, size: $0.value.count) }
            return ObjectPage(entries: entries, nextToken: nil)
        }
    }
}

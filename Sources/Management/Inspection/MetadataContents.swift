import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Platform

/// The metadata that can be read from a node's segments and WAL.
struct MetadataContents {
    /// Exceeds the number of producer ids and broker epochs that lost records may have assigned.
    private static let counterMargin: Int64 = 1 << 32
    /// A directory with a higher number is not treated as a partition.
    private static let maxAdoptedPartitions: Int32 = 100_000

    private(set) var image = MetadataImage()
    /// Whether no record is missing since the log's start or its last snapshot.
    private(set) var isComplete: Bool
    /// The names of the topics that gained partitions from directories.
    private(set) var adoptedTopics: [String] = []
    /// Raft groups from this one on were added for directories, so the WAL has no records of them.
    private(set) var firstAdoptedGroup = UInt64.max

    init(_ partition: PartitionInspection, _ wal: WALContents) throws {
        var next = partition.survey.logStartOffset
        isComplete = next == .zero
        try partition.forEachBatch(wal) { try replay($0, expecting: &next) }
        if next < partition.endOffset || !partition.isEndKnown { isComplete = false }
    }

    private mutating func replay(_ batch: RecordBatch, expecting next: inout Offset) throws {
        guard batch.nextOffset > next, !batch.isGap else { return }
        if batch.baseOffset > next { isComplete = false }
        next = batch.nextOffset
        do {
            let values = try batch.records().compactMap(\.value)
            let records = try values.map { try MetadataRecord(decoding: $0) }
            if case .snapshot? = records.first {
                image = try MetadataImage(log: records)
                isComplete = true
            } else {
                for record in records { image.replay(record) }
            }
        } catch {
            throw InspectionError(
                "the metadata at offset \(batch.baseOffset) cannot be decoded (\(error)); if a later"
                    + " version wrote it, use that version's program"
            )
        }
    }

    /// Adds every directory that lost records may have named to the metadata, so that no start
    /// removes it.
    mutating func adopt(
        _ directories: [TopicPartition: PartitionDirectory],
        wal: WALContents,
        nodeID: NodeID,
        coordinatorPartitions: [InternalTopic: Int32],
        generator: inout SeededGenerator
    ) throws {
        firstAdoptedGroup = max(image.nextGroupID, (wal.groups.keys.max() ?? 0) &+ 1)
        image.replay(
            .counters(
                nextGroupID: firstAdoptedGroup,
                nextProducerID: image.nextProducerID &+ Self.counterMargin,
                nextBrokerEpoch: BrokerEpoch(
                    image.registry.nextBrokerEpoch.rawValue &+ Self.counterMargin
                )
            )
        )
        var byTopic: [String: [(index: Int32, topicID: KafkaUUID?)]] = [:]
        for (id, directory) in directories.sorted(by: { $0.key < $1.key }) {
            let topicID = try PartitionInspection.storedTopicID(in: directory)
            guard id.topic != DirectoryLayout.metadataPartition.topic,
                id.partition < Self.maxAdoptedPartitions,
                (try? TopicName.check(Self.firstName(of: id.topic))) != nil,
                !image.topics.removed.contains(where: { $0 == topicID })
            else { continue }
            byTopic[id.topic, default: []].append((id.partition, topicID))
        }
        for (directory, found) in byTopic.sorted(by: { $0.key < $1.key }) {
            let topicID = addTopicIfLost(
                in: directory,
                ids: found.compactMap(\.topicID),
                &generator
            )
            guard let stored = image.storedTopic(topicID) else { continue }
            var count = (found.map(\.index).max() ?? 0) + 1
            let (name, known) = (stored.name, Int32(stored.partitions.count))
            // The partition count determines which partition holds a group or a transactional id.
            if let topic = InternalTopic(rawValue: name), known == 0 {
                count = max(count, coordinatorPartitions[topic] ?? 0)
            }
            guard known < count else { continue }
            adoptedTopics.append(name)
            for index in known..<count {
                let group = image.nextGroupID
                image.replay(
                    .partition(topicID: topicID, index: index, groupID: group, replicas: [nodeID])
                )
            }
        }
    }

    /// The name under which the topic with these directories was created.
    private static func firstName(of directory: String) -> String {
        String(directory.prefix { $0 != "~" })
    }

    /// Returns the topic's id; a directory with another id belongs to a later topic.
    private mutating func addTopicIfLost(
        in directory: String,
        ids: [KafkaUUID],
        _ generator: inout SeededGenerator
    ) -> KafkaUUID {
        let known = image.topics.storedTopic(inDirectory: directory)?.id
        let new = ids.first { id in
            let isKnown = known.map { PartitionInspection.isSameTopic(id, as: $0) } ?? false
            return !isKnown && image.storedTopic(id) == nil
        }
        if let known, new == nil { return known }
        let id = new ?? KafkaUUID(from: &generator)
        if let known { image.replay(.removeTopic(id: known)) }
        var name = Self.firstName(of: directory)
        // Either of two topics with the same name may be the deleted one, so both are kept.
        if image.topic(name) != nil { name = "\(name.prefix(200))-\(id)" }
        // Only a cluster at feature level 4 creates directories that differ from the topic's name.
        if name != directory { image.replay(.featureLevel(.level4)) }
        image.replay(
            name == directory
                ? .topic(id: id, name: name)
                : .undo(.topic(id: id, name: name, directory: directory))
        )
        // The topic's own retention is lost, and the defaults could delete records that were meant
        // to stay.
        for key in ["retention.bytes", "retention.ms"] {
            image.replay(.topicConfig(topicID: id, key: key, value: "-1"))
        }
        return id
    }

    /// A snapshot batch that replaces the whole log before it.
    static func snapshotBatch(
        at offset: Offset,
        epoch: LeaderEpoch,
        now: WallTime,
        in image: MetadataImage
    ) -> RecordBatch {
        let position = MetadataSnapshot.Position(
            offset: UInt64(offset.rawValue),
            term: UInt64(max(0, epoch.rawValue))
        )
        var builder = RecordBatchBuilder(baseTimestamp: now.rawValue)
        for record in MetadataRecord.snapshot(of: image, at: position) {
            builder.append(key: nil, value: record.encoded())
        }
        let batch = builder.finish()
        batch.assign(baseOffset: offset, leaderEpoch: epoch)
        return batch
    }
}

import Bytes
import ClusterMetadata
import Compression
import KafkaClient
import KafkaProtocol

/// The records of a partition since its promotion, which are copied back to the source.
///
/// The source assigns offsets itself, so they differ from the first marker, aborted record or gap
/// on. The source's records beyond the promotion offset must be a prefix of this tail, as after an
/// interrupted copy; so no state is kept between runs.
struct PartitionTail {
    struct Copy {
        let records: Int64
        let sourceEnd: Int64
        /// For each position, the source's offset of the first record at or after it.
        let translations: [Int64: Int64]
    }

    let id: TopicPartition
    let promotionOffset: Int64
    let own: LogExtent
    let other: LogExtent
    private let here: ClusterClient
    private let source: ClusterClient

    static func all(
        of topics: [LinkView.Topic],
        here: ClusterClient,
        source: ClusterClient
    ) async throws -> [PartitionTail] {
        if let grown = topics.first(where: { $0.partitionCount != Int64($0.partitions.count) }) {
            throw CommandError(
                "topic \(grown.name) has gained partitions since its promotion",
                remedy: "leave it out with --topic, and copy it with a client"
            )
        }
        let partitions = topics.flatMap(\.partitions)
        let ours = try await LogExtent.all(of: partitions.map(\.id), in: here)
        let theirs = try await LogExtent.all(of: partitions.map(\.id), in: source)
        return try partitions.map { partition in
            guard let offset = partition.promotionOffset, let own = ours[partition.id],
                let other = theirs[partition.id]
            else {
                throw CommandError(
                    "the promotion offset of \(partition.id) is unknown",
                    remedy: "see `chronik cluster health`, or leave the topic out with --topic"
                )
            }
            guard own.lastStable >= own.end, other.lastStable >= other.end else {
                throw CommandError(
                    "\(partition.id) has an open transaction \(own.lastStable < own.end ? "here" : "on the source")",
                    remedy: "stop its producer, and see `chronik txn list --open`"
                )
            }
            guard other.end >= offset, own.end >= offset else {
                throw CommandError(
                    "\(partition.id) ends before its promotion offset, \(offset): it was truncated or created again",
                    remedy: "leave the topic out with --topic"
                )
            }
            return PartitionTail(
                id: partition.id,
                promotionOffset: offset,
                own: own,
                other: other,
                here: here,
                source: source
            )
        }
    }

    static func requireUnchanged(_ tails: [PartitionTail], in here: ClusterClient) async throws {
        let ends = try await OffsetLookup(.latest, in: here).offsets(of: tails.map(\.id))
        let grown = tails.filter { ends[$0.id] != $0.own.end }.map(\.id)
        guard grown.isEmpty else {
            throw CommandError(
                "no group was moved, because this cluster is still written to: \(abridged(grown))",
                remedy: "stop its producers, and run the command again to copy the rest"
            )
        }
    }

    func copy(translating positions: [Int64]) async throws -> Copy {
        var ours = RecordCursor(id, max(promotionOffset, own.start)..<own.end, in: here)
        var theirs = RecordCursor(id, max(promotionOffset, other.start)..<other.end, in: source)
        var translation = PositionTranslation(positions, sameUpTo: promotionOffset)
        while let copy = try await theirs.next() {
            guard let record = try await ours.next(),
                (record.key, record.value, record.headers) == (copy.key, copy.value, copy.headers)
            else { throw foreignRecords(at: copy.offset.rawValue) }
            translation.note(record.offset.rawValue, isAt: copy.offset.rawValue)
        }
        var (end, producer): (Int64, TopicProducer?) = (other.end, nil)
        while true {
            var (messages, bytes): ([TopicProducer.Message], Int) = ([], 0)
            while bytes < ChunkReader.chunkBytes, let record = try await ours.next() {
                translation.note(record.offset.rawValue, isAt: end &+ Int64(messages.count))
                messages.append(message(of: record))
                bytes += record.approximateBytes
            }
            if messages.allSatisfy(isRegistryNoOp) { break }
            if producer == nil {
                producer = try await TopicProducer(topic: id.topic, codec: .lz4, in: source)
            }
            try await producer?.send(messages)
            let expected = end &+ Int64(messages.count)
            guard producer?.nextOffsets[id.partition] ?? expected == expected else {
                throw foreignRecords(at: end)
            }
            end = expected
        }
        return Copy(
            records: end &- other.end,
            sourceEnd: end,
            translations: translation.finish(at: end)
        )
    }

    /// For the registry's topic: whether a schema or a setting was changed since the promotion.
    func hasRegistrations() async throws -> Bool {
        var ours = RecordCursor(id, max(promotionOffset, own.start)..<own.end, in: here)
        while let record = try await ours.next() {
            if !isRegistryNoOp(message(of: record)) { return true }
        }
        return false
    }

    /// Whether a record is a no-op, such as the gap in schema ids after a failover, which a source
    /// that has lost nothing does not need.
    private func isRegistryNoOp(_ message: TopicProducer.Message) -> Bool {
        id.topic == SchemasTopic.name
            && message.key?.array.starts(with: #"{"keytype":"NOOP""#.utf8) == true
    }

    private func message(of record: Record) -> TopicProducer.Message {
        var message = TopicProducer.Message(key: record.key, value: record.value)
        message.headers = record.headers.map { ($0.key, $0.value) }
        (message.partition, message.timestamp) = (id.partition, record.timestamp)
        return message
    }

    private func foreignRecords(at offset: Int64) -> CommandError {
        CommandError(
            "from offset \(offset) on, \(id) on the source has records that are not this cluster's next ones",
            remedy: "both were written to, or compacted since an earlier copy; leave the topic out "
                + "with --topic, and merge it with a client"
        )
    }
}

/// Translates committed offsets while the records pass in order.
struct PositionTranslation {
    private var translated: [Int64: Int64] = [:]
    /// In descending order.
    private var waiting: [Int64]

    init(_ positions: [Int64], sameUpTo offset: Int64) {
        waiting = positions.filter { $0 > offset }.sorted(by: >)
        for position in positions where position <= offset { translated[position] = position }
    }

    mutating func note(_ offset: Int64, isAt sourceOffset: Int64) {
        while let position = waiting.last, position <= offset {
            translated[waiting.removeLast()] = sourceOffset
        }
    }

    /// The positions after the last record are at the source's end.
    mutating func finish(at sourceEnd: Int64) -> [Int64: Int64] {
        note(.max, isAt: sourceEnd)
        return translated
    }
}

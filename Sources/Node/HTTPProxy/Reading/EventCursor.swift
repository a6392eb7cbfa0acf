import ClusterMetadata
import KafkaProtocol
import KafkaWire
import Platform

/// The positions of a reader of events in all partitions, which each event carries as its id.
///
/// An id is the topic's id and each partition's next offset in base 36, with dots between them.
struct EventCursor: RecordRenderer.Frame {
    /// Keeps an id within the limits of proxies on a header.
    static let maxPartitions = 1_000

    private let topic: String
    private let topicID: KafkaUUID
    private var offsets: [Int64]
    /// What the last record has replaced in `offsets`.
    private var replaced: (index: Int, offset: Int64)?

    init(_ topic: MetadataImage.Topic) throws(ProxyError) {
        guard topic.partitions.count <= Self.maxPartitions else {
            throw ProxyError(
                .badRequest,
                "events are for topics of up to \(Self.maxPartitions) partitions; use a consumer"
            )
        }
        self.init(topic: topic.name, id: topic.id, partitions: topic.partitions.count)
    }

    init(topic: String, id: KafkaUUID, partitions: Int) {
        (self.topic, topicID, offsets) = (topic, id, Array(repeating: 0, count: partitions))
    }

    var id: String { offsets.reduce(into: "\(topicID)") { $0 += "." + String($1, radix: 36) } }

    var positions: [TopicPartition: Int64] {
        Dictionary(
            uniqueKeysWithValues: offsets.enumerated().map {
                (TopicPartition(topic: topic, partition: Int32($0)), $1)
            }
        )
    }

    /// False if the id is of another topic; partitions that were added since are read from their start.
    mutating func resume(at id: String) throws(ProxyError) -> Bool {
        let words = id.split(
            separator: ".",
            maxSplits: Self.maxPartitions,
            omittingEmptySubsequences: false
        )
        let known = words.dropFirst().compactMap { Int64($0, radix: 36) }.filter {
            (0..<Int64.max).contains($0)
        }
        guard let other = KafkaUUID(String(words[0])), known.count == words.count - 1,
            !known.isEmpty
        else {
            throw ProxyError(
                .badRequest,
                "from must be earliest or latest, or the id of an event, as Last-Event-ID must"
            )
        }
        guard other == topicID else { return false }
        // Another node may know of added partitions first.
        offsets = known + offsets.dropFirst(known.count)
        return true
    }

    mutating func move(to positions: [TopicPartition: Int64]) {
        for (partition, offset) in positions { offsets[Int(partition.partition)] = offset }
    }

    /// An event that is no record.
    func event(_ name: String, _ data: JSONValue) -> String {
        "event: \(name)\nid: \(id)\ndata: \(data.text)\n\n"
    }

    mutating func open(
        _ record: Record,
        of partition: TopicPartition,
        in output: inout [UInt8]
    ) -> Bool {
        let index = Int(partition.partition)
        replaced = (index, exchange(&offsets[index], with: record.offset.rawValue + 1))
        output += "id: \(id)\ndata: {".utf8
        return true
    }

    mutating func close(in output: inout [UInt8]) { output += "}\n\n".utf8 }

    mutating func takeBack() {
        if let (index, offset) = replaced.take() { offsets[index] = offset }
    }
}

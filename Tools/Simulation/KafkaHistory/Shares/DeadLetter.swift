import Bytes
import KafkaProtocol

/// A record of a dead-letter topic, with the headers of KIP-1191 that say where it comes from.
struct DeadLetter {
    private static let prefix = "__dlq.errors."

    let record: Record
    /// The partition of the dead-letter topic.
    let partition: Int32
    let group: String
    let source: TopicPartition
    let offset: Int64
    let deliveryCount: Int
    /// Its job reached the bound of retention.
    let isExpired: Bool
    /// It says that its job is too large for the topic.
    let isReduced: Bool
    /// The source wrote it before a failover, so its record may have been delivered again.
    var isMirrored = false

    /// `nil` if a header is missing.
    init?(_ record: Record, partition: Int32) {
        func field(_ name: String) -> String? {
            HistoryText.text(record.headers.last { $0.key == Self.prefix + name }?.value)
        }
        guard let group = field("group"), let topic = field("topic"),
            let message = field("message"),
            let index = field("partition").flatMap({ Int32($0) }),
            let offset = field("offset").flatMap({ Int64($0) }),
            let count = field("delivery.count").flatMap({ Int($0) })
        else { return nil }
        (self.record, self.partition, self.group) = (record, partition, group)
        source = TopicPartition(topic: topic, partition: index)
        (self.offset, deliveryCount) = (offset, count)
        isExpired = Self.saysExpired(message)
        isReduced = field("incomplete") == "size"
    }

    /// A stored letter has its cause only as the text of its `message` header, as in Kafka.
    private static func saysExpired(_ message: String) -> Bool {
        message.hasPrefix("retention could not keep it")
    }

    func isCopy(of original: Record) -> Bool {
        record.key == original.key && record.value == original.value
            && Self.ownHeaders(of: record) == Self.ownHeaders(of: original)
    }

    /// The bytes of a batch with only this record, uncompressed.
    static func size(of record: Record) -> Int {
        var builder = RecordBatchBuilder(baseTimestamp: 0)
        let headers = record.headers.map { (key: $0.key, value: $0.value) }
        builder.append(key: record.key, value: record.value, headers: headers)
        return builder.finish().bytes.count
    }

    private static func ownHeaders(of record: Record) -> [Record.Header] {
        record.headers.filter { !$0.key.hasPrefix(prefix) }
    }
}

extension Record {
    /// The place of the job whose dead letter this is; `nil` for any other record.
    package var deadLetterSource: (partition: TopicPartition, offset: Int64)? {
        DeadLetter(self, partition: 0).map { ($0.source, $0.offset) }
    }
}

import Bytes
import KafkaProtocol

/// A record of a dead-letter topic, with the headers of KIP-1191 that say where it comes from.
struct DeadLetter {
    private static let prefix = "__dlq.errors."

    let record: Record
    /// Of the dead-letter topic.
    let partition: Int32
    let group: String
    let source: TopicPartition
    let offset: Int64
    let deliveryCount: Int
    /// The source wrote it before a failover, so its record may have been delivered again.
    var isMirrored = false

    /// `nil` if a header is missing.
    init?(_ record: Record, partition: Int32) {
        func field(_ name: String) -> String? {
            HistoryText.text(record.headers.last { $0.key == Self.prefix + name }?.value)
        }
        guard let group = field("group"), let topic = field("topic"), field("message") != nil,
            let index = field("partition").flatMap({ Int32($0) }),
            let offset = field("offset").flatMap({ Int64($0) }),
            let count = field("delivery.count").flatMap({ Int($0) })
        else { return nil }
        (self.record, self.partition, self.group) = (record, partition, group)
        source = TopicPartition(topic: topic, partition: index)
        (self.offset, deliveryCount) = (offset, count)
    }

    func isCopy(of original: Record) -> Bool {
        record.key == original.key && record.value == original.value
            && record.headers.filter { !$0.key.hasPrefix(Self.prefix) } == original.headers
    }
}

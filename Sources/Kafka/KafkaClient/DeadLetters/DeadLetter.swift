import Bytes
import KafkaMessages
import KafkaProtocol

/// A record of a dead-letter topic (KIP-1191).
package struct DeadLetter: Sendable {
    package enum Content: Sendable {
        case copy(TopicProducer.Message, source: TopicPartition)
        /// The letter can never be requeued, for this reason.
        case unusable(String)
    }

    package static let headerPrefix = "__dlq.errors."

    package let offset: Int64
    /// When it was written, in milliseconds since 1970.
    package let timestamp: Int64
    /// This and the following fields are `nil` if the record lacks their header.
    package let group: String?
    package let origin: TopicPartition?
    package let originOffset: Int64?
    package let deliveries: Int?
    package let reason: String?
    package let content: Content

    package init(_ record: Record) {
        self.init(
            offset: record.offset.rawValue,
            timestamp: record.timestamp,
            key: record.key,
            value: record.value,
            headers: record.headers
        )
    }

    package init(
        offset: Int64,
        timestamp: Int64,
        key: ByteSlice?,
        value: ByteSlice?,
        headers: [Record.Header]
    ) {
        // A letter made from another letter has the headers of both, with its own last. Headers
        // before a separator are a producer's.
        let brokers = headers[
            (headers.lastIndex { $0.key == Self.headerPrefix + "separator" } ?? 0)...
        ]
        func header(_ name: String) -> String? {
            brokers.last { $0.key == Self.headerPrefix + name }?.value
                .map { String(wireBytes: $0.array) }
        }
        (self.offset, self.timestamp) = (offset, timestamp)
        (group, reason) = (header("group"), header("message"))
        originOffset = header("offset").flatMap { Int64($0) }
        deliveries = header("delivery.count").flatMap { Int($0) }
        guard group != nil, let topic = header("topic"),
            let partition = header("partition").flatMap({ Int32($0) }), partition >= 0
        else {
            (origin, content) = (nil, .unusable("it lacks the headers of a dead letter"))
            return
        }
        let source = TopicPartition(topic: topic, partition: partition)
        origin = source
        guard key != nil || value != nil, header("incomplete") == nil else {
            let location = originOffset.map { "offset \($0) of " } ?? ""
            content = .unusable("it has no copy of the record at \(location)\(source)")
            return
        }
        var message = TopicProducer.Message(key: key, value: value)
        message.headers = headers.filter {
            !$0.key.utf8.starts(with: Self.headerPrefix.utf8)
        }
        .map { ($0.key, $0.value) }
        content = .copy(message, source: source)
    }

    /// The partition that the letter is requeued to; `nil` if it is unusable.
    package var source: TopicPartition? {
        if case .copy(_, let source) = content { source } else { nil }
    }

    /// A record that names no group counts as a letter of every group, so that it is reported.
    package func belongs(to group: String) -> Bool { (self.group ?? group) == group }
}

/// A defect of a batch that a client sent.
package enum InvalidBatch: Error, Equatable, CustomStringConvertible {
    case truncated(Int)
    case length(Int32)
    case magic(Int8)
    case checksum(found: UInt32, stated: UInt32)
    case counts(records: Int32, lastOffsetDelta: Int32)
    case codec(Int)
    case control
    case transactional
    case transactionalWithoutProducer
    case severalBatches
    case producer(epoch: Int16, sequence: Int32)
    case tooLarge(bytes: Int, limit: Int)
    case decompressedTooLarge(limit: Int)
    /// The records as a whole cannot be read.
    case payload(String)
    case record(index: Int32, String)
    case logAppendTime
    /// Records break rules of the topic; `first` describes the first violation.
    case rejected([RejectedRecord], first: String)

    /// The client's error; clients retry CORRUPT_MESSAGE, so it is only for defects that damage in
    /// transit explains.
    package var errorCode: ErrorCode {
        switch self {
        case .checksum: .corruptMessage
        case .length(let length): length < Self.shortestMessage ? .corruptMessage : .invalidRecord
        case .codec: .unsupportedCompressionType
        case .transactional: .transactionalIdAuthorizationFailed
        case .tooLarge, .decompressedTooLarge: .messageTooLarge
        case .logAppendTime: .invalidTimestamp
        case .rejected(let records, _):
            records.contains { $0.reason == .timestamp } ? .invalidTimestamp : .invalidRecord
        case .truncated, .magic, .counts, .control, .severalBatches, .producer, .payload, .record,
            .transactionalWithoutProducer:
            .invalidRecord
        }
    }

    /// The smallest length that any message format can state.
    private static let shortestMessage: Int32 = 14

    package var rejectedRecords: [RejectedRecord]? {
        if case .rejected(let records, _) = self { records } else { nil }
    }

    package var description: String {
        switch self {
        case .truncated(let count): "\(count) bytes are too few for a record batch"
        case .length(let length): "the batch states a length of \(length), which is not its size"
        case .magic(let magic): "message format \(magic); only format 2 is accepted"
        case .checksum: "the batch does not match its CRC-32C"
        case .counts(let records, let delta):
            "\(records) records and a last offset delta of \(delta) contradict each other"
        case .codec(let codec): "unknown compression codec \(codec)"
        case .control: "only the broker may write control batches"
        case .transactional:
            "a transactional batch needs a Produce request with a transactional id, and level 2 of"
                + " the feature chronik.version"
        case .transactionalWithoutProducer: "a transactional batch without a producer id"
        case .severalBatches: "a produce request carries one batch per partition"
        case .producer(let epoch, let sequence):
            "a producer id with epoch \(epoch) and sequence \(sequence)"
        case .tooLarge(let bytes, let limit):
            "a batch of \(bytes) bytes; the limit is \(limit) (max.message.bytes)"
        case .decompressedTooLarge(let limit):
            "the batch decompresses to more than \(limit) bytes; send smaller batches"
        case .payload(let reason): reason
        case .record(let index, let reason): "record \(index) of the batch is malformed: \(reason)"
        case .logAppendTime: "a producer must not set the timestamp type LogAppendTime"
        case .rejected(_, let first): first
        }
    }
}

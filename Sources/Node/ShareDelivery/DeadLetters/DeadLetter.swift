import Bytes
import Compression
import KafkaProtocol
import KafkaWire
import Partitions
import Platform

/// The letter for one record (KIP-1191), before it is part of a batch.
struct DeadLetter {
    typealias Header = (key: String, value: ByteSlice?)

    /// The settings that the letters of one round share.
    struct Format: Sendable {
        let source: TopicPartition
        let group: String
        let target: String
        /// The target's `max.message.bytes`, and its codec if it has one.
        var maxBytes: Int
        var compressor: Compressor?
        /// Whether a letter has the record's key and value; it always has its headers.
        var copiesRecords: Bool
        var copiesExpiredJobs: Bool
        let timestamp: Int64
        /// The largest batch that can be sent to the target's leader.
        var maxBatchBytes = RecordRules.longestBatch
        /// Release 0.3.0 requeues every letter with a key or a value, also an incomplete one.
        var isReadByOldReleases = false

        func copies(_ cause: ArchiveCause) -> Bool {
            cause == .expired ? copiesExpiredJobs : copiesRecords
        }

        func emptyBatch() -> RecordBatchBuilder {
            var builder = RecordBatchBuilder(baseTimestamp: timestamp)
            builder.baseSequence = RecordBatch.deadLetterSequence
            return builder
        }
    }

    /// Why a letter cannot stand in for its record; the value of its header `incomplete`.
    enum Omission: String {
        case size
        case unreadable
    }

    static let headerPrefix = "__dlq.errors."
    /// Follows a job's headers if some of them have the prefix.
    static let separator = headerPrefix + "separator"
    /// Where an incomplete letter has its key and value while old releases may read it.
    static let movedHeaders = [headerPrefix + "key", headerPrefix + "value"]
    static let batchTooLarge = ", and is too large for this topic"
    private static let topicHeader = headerPrefix + "topic"
    private static let maxChain = 16

    var key: ByteSlice?
    var value: ByteSlice?
    /// The record's own headers.
    var headers: [Header] = []
    /// The broker's headers of a record that is a letter itself, the oldest first.
    var history: [Header] = []
    /// Follows the reason in the message.
    var note = ""
    var omission: Omission?
    /// Whether ``fit(from:_:)`` has left out a part.
    private(set) var isReduced = false
    let offset: Offset
    let cause: ArchiveCause
    private let deliveries: Int16

    init(offset: Offset, deliveries: Int16, cause: ArchiveCause) {
        (self.offset, self.deliveries, self.cause) = (offset, deliveries, cause)
    }

    /// Whether the record is a letter that the target has had, or the last of a chain.
    func closesCircle(_ format: Format) -> Bool {
        guard !history.isEmpty else { return false }
        // The first header names the job's own topic, where it was not a letter.
        let earlier = history.filter { $0.key == Self.topicHeader }.dropFirst()
        return format.source.topic == format.target || earlier.count + 1 >= Self.maxChain
            || earlier.contains { $0.value == ByteSlice(format.target) }
    }

    /// The broker's headers, which come last.
    func context(_ format: Format) -> [Header] {
        let reason =
            switch cause {
            case .rejected: "rejected by a member"
            case .exhausted: "the delivery limit was reached"
            case .expired: "retention could not keep it any longer"
            }
        var context = history
        func add(_ name: String, _ value: ByteSlice) {
            context.append((Self.headerPrefix + name, value))
        }
        add("topic", ByteSlice(format.source.topic))
        add("partition", ByteSlice(String(format.source.partition)))
        add("offset", ByteSlice(offset.description))
        add("group", ByteSlice(format.group.wireBytes))
        add("delivery.count", ByteSlice(String(deliveries)))
        add("message", ByteSlice(reason + note))
        if let omission { add("incomplete", ByteSlice(omission.rawValue)) }
        return context
    }

    func append(with context: [Header], to builder: inout RecordBatchBuilder, _ format: Format) {
        guard omission != nil, format.isReadByOldReleases else {
            return builder.append(key: key, value: value, headers: headers + context)
        }
        let moved = zip(Self.movedHeaders, [key, value]).filter { $1 != nil }
        builder.append(key: nil, value: nil, headers: headers + moved.map { ($0, $1) } + context)
    }

    /// An upper bound for the bytes that the headers take in a record.
    static func byteCount(of headers: [Header]) -> Int {
        headers.reduce(0) { $0 + $1.key.utf8.count + ($1.value?.count ?? 0) + 10 }
    }

    /// Returns a batch of this letter alone; parts too large for the target are removed from both.
    ///
    /// `origin` is the batch that the record came in.
    mutating func fit(from origin: RecordBatch?, _ format: Format) -> RecordBatch {
        while true {
            let context = context(format)
            var builder = format.emptyBatch()
            append(with: context, to: &builder, format)
            let plain = builder.finish()
            if plain.bytes.count <= RecordDecoder.maxRecordBytes {
                let stored = Self.stored(plain, from: origin, format)
                let limit = Self.limit(for: origin, beside: context, format)
                if stored.bytes.count <= limit { return stored }
            }
            guard leaveOutMore() else { return plain }
        }
    }

    private static func stored(
        _ plain: RecordBatch,
        from origin: RecordBatch?,
        _ format: Format
    ) -> RecordBatch {
        let isTooLarge = plain.bytes.count > min(format.maxBytes, format.maxBatchBytes)
        let compressor =
            format.compressor ?? Compressor(isTooLarge ? .zstd : origin?.compression ?? .none)
        guard compressor.codec != .none else { return plain }
        let records = plain.bytes.dropFirst(RecordBatch.headerBytes)
        let compressed = plain.replacingPayload(
            with: records.withUnsafeBytes(compressor.compress),
            codec: compressor.codec
        )
        return format.compressor == nil && compressed.bytes.count >= plain.bytes.count
            ? plain : compressed
    }

    /// The target's limit applies to the job: neither the broker's headers nor a worse compression
    /// count.
    private static func limit(
        for origin: RecordBatch?,
        beside context: [Header],
        _ format: Format
    ) -> Int {
        if let origin, origin.bytes.count <= format.maxBytes,
            format.compressor.map({ $0.codec == origin.compression }) ?? true
        {
            return format.maxBatchBytes
        }
        return min(format.maxBytes + byteCount(of: context), format.maxBatchBytes)
    }

    /// - Returns: False if nothing of the record is left.
    private mutating func leaveOutMore() -> Bool {
        let part: String
        if value != nil {
            (value, part) = (nil, "its value is")
        } else if !headers.isEmpty {
            (headers, part) = ([], "its value and headers are")
        } else if key != nil {
            (key, part) = (nil, "the record is")
        } else {
            return false
        }
        isReduced = true
        if omission == .unreadable {
            note = note.prefix { $0 != "," } + Self.batchTooLarge
        } else {
            (omission, note) = (.size, "; \(part) left out: too large for this topic")
        }
        return true
    }
}

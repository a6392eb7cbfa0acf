import Admin
import Bytes
import ClusterMetadata
import ControlPlane
import KafkaClient
import KafkaMessages
import KafkaProtocol
import NodeCore
import Platform
import Schemas
import Security

/// Produces one record with `acks=all`.
///
/// The record is sent once, so a failure never duplicates it. With a source record, every part that
/// is not given is copied from it byte for byte.
struct RecordProduction: ConsoleChange {
    private enum Format: String, CaseIterable { case text, hex, base64, schema, null }
    private typealias Header = (key: String, value: ByteSlice?)

    private let topic: MetadataImage.Topic
    private let partition: Int32
    private let batch: ByteSlice
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleContext) async throws(ConsoleError) {
        let topic = try client.topic(parameters.text("topic"), for: .write, .produce)
        let source = try await Self.source(parameters, in: topic, client)
        let key = try await Self.bytes(of: "key", or: source?.key, parameters, topic.name, client)
        let value =
            try await Self.bytes(of: "value", or: source?.value, parameters, topic.name, client)
        let headers = try Self.headers(parameters, source: source)
        let (now, count) = (client.cluster.loop.clock.wall.rawValue, topic.partitions.count)
        // The source's producer may have another partitioner, and a key must stay in its partition.
        let kept = source.flatMap { $0.key == key ? Int($0.partition) : nil }
        let usual =
            kept ?? key.map { Int(Partitioner.partition(of: $0, among: Int32(count))) }
            ?? Int(now.magnitude % UInt64(count))
        partition = Int32(try parameters.integer("partition", in: 0...count - 1, default: usual))
        self.topic = topic
        batch = await client.worker.run {
            var builder = RecordBatchBuilder(baseTimestamp: now)
            builder.append(key: key, value: value, headers: headers)
            return builder.finish().bytes
        }
        let isCompacted =
            client.sources.configuration(of: topic, in: client.image).compaction != nil
        let deletesKey = isCompacted && key != nil && value == nil
        let origin = source.map { " from offset \($0.offset) of partition \($0.partition)" } ?? ""
        plan = ChangePlan(
            resource: "topic:\(topic.name)",
            summary: "Produce a record\(origin) to \(topic.name), with "
                + (value.map { "a value of " + counted($0.count, "byte") } ?? "no value") + ".",
            warnings: deletesKey
                ? ["The topic is compacted: this tombstone deletes the records of its key."] : [],
            basis: deletesKey ? "\(topic.id)" : nil
        )
    }

    private static func source(
        _ parameters: ConsoleParameters,
        in topic: MetadataImage.Topic,
        _ client: ConsoleContext
    ) async throws(ConsoleError) -> StoredRecord? {
        guard parameters.has("source_partition") || parameters.has("source_offset") else {
            return nil
        }
        return try await StoredRecord.read(
            offset: Offset(Int64(parameters.integer("source_offset"))),
            of: Int32(parameters.integer("source_partition", in: 0...topic.partitions.count - 1)),
            in: topic,
            client: client
        )
    }

    private static func headers(
        _ parameters: ConsoleParameters,
        source: StoredRecord?
    ) throws(ConsoleError) -> [Header] {
        guard let source, !parameters.has("headers") else {
            return try parameters.pairs("headers").map { ($0.name, $0.value.map { ByteSlice($0) }) }
        }
        guard let stored = source.headers else {
            throw ConsoleError(
                400,
                "the record has more than \(StoredRecord.maxHeaders) headers; replace the headers"
            )
        }
        var headers: [Header] = []
        for (key, value) in stored {
            guard let name = String(validating: key.array, as: UTF8.self) else {
                throw ConsoleError(400, "the name of a header is not UTF-8; replace the headers")
            }
            headers.append((name, value))
        }
        // A part that is encoded here begins with its schema's id, which a schema header would
        // override.
        let schemaHeaders = [
            ("key", FramedPayload.keyHeader), ("value", FramedPayload.valueHeader),
        ]
        for (part, name) in schemaHeaders where parameters.has(part) {
            let format: Format = try parameters.choice("\(part)_format", default: .text)
            if format == .schema { headers.removeAll { $0.key == name } }
        }
        return headers
    }

    /// The bytes of `part`, which is `key` or `value`; `stored` if the part is not given.
    private static func bytes(
        of part: String,
        or stored: ByteSlice?,
        _ parameters: ConsoleParameters,
        _ topic: String,
        _ client: ConsoleContext
    ) async throws(ConsoleError) -> ByteSlice? {
        guard parameters.has(part) else {
            return (try? parameters.choice("\(part)_format")) == Format.null ? nil : stored
        }
        let text = Array(
            try parameters.text(part, maxBytes: ConsoleOperation.maxDocumentBytes).utf8
        )
        let format: Format = try parameters.choice("\(part)_format", default: .text)
        switch format {
        case .null: throw ConsoleError(400, "\(part)_format is null; leave out the \(part)")
        case .text: return ByteSlice(text)
        case .schema:
            let message = try parameters.text("\(part)_message", default: "")
            let bytes = try await ConsoleRegistry(client).encode(
                text,
                part: part,
                subject: parameters.text("\(part)_subject", default: "\(topic)-\(part)"),
                message: message.isEmpty ? nil : message
            )
            return ByteSlice(bytes)
        case .hex, .base64:
            let bytes = await client.worker.run {
                let digits = text.filter { $0 > UInt8(ascii: " ") }
                return format == .hex
                    ? [UInt8](hexadecimal: digits) : Base64.standard.decode(digits)
            }
            guard let bytes else {
                let expected = format == .hex ? "pairs of hexadecimal digits" : "Base64"
                throw ConsoleError(400, "the \(part) is not valid; expected \(expected)")
            }
            return ByteSlice(bytes)
        }
    }

    func apply(as client: ConsoleContext) async throws(ConsoleError) -> String {
        let result = try await client.produce(batch, to: partition, of: topic)
        try ConsoleError.check(result.errorCode, result.reason)
        return "Wrote offset \(result.baseOffset) of partition \(partition)."
    }
}

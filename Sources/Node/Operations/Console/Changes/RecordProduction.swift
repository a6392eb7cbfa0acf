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
/// It is sent once, so a failure never duplicates it.
struct RecordProduction: ConsoleChange {
    private enum Format: String, CaseIterable { case text, hex, base64, schema }

    private let topic: MetadataImage.Topic
    private let partition: Int32
    private let batch: ByteSlice
    let plan: ChangePlan

    init(_ parameters: ConsoleParameters, client: ConsoleClient) async throws(ConsoleError) {
        let topic = try client.topic(parameters.text("topic"), for: .write, .produce)
        let key = try await Self.bytes(of: "key", parameters, topic: topic.name, client)
        let value = try await Self.bytes(of: "value", parameters, topic: topic.name, client)
        let headers = try parameters.pairs("headers").map {
            (key: $0.name, value: $0.value.map { ByteSlice($0) })
        }
        let (now, count) = (client.cluster.loop.clock.wallMilliseconds, topic.partitions.count)
        let usual =
            key.map { Int(Partitioner.partition(of: $0, among: Int32(count))) }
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
        plan = ChangePlan(
            resource: "topic:\(topic.name)",
            summary: "Produce a record to \(topic.name), with "
                + (value.map { "a value of " + counted($0.count, "byte") } ?? "no value") + ".",
            warnings: deletesKey
                ? ["The topic is compacted: this tombstone deletes the records of its key."] : [],
            basis: deletesKey ? "\(topic.id)" : nil
        )
    }

    /// `part` is `key` or `value`; one that is not given is null.
    private static func bytes(
        of part: String,
        _ parameters: ConsoleParameters,
        topic: String,
        _ client: ConsoleClient
    ) async throws(ConsoleError) -> ByteSlice? {
        guard parameters.has(part) else { return nil }
        let text = Array(
            try parameters.text(part, maxBytes: ConsoleOperation.maxDocumentBytes).utf8
        )
        let format: Format = try parameters.choice("\(part)_format", default: .text)
        switch format {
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

    func apply(as client: ConsoleClient) async throws(ConsoleError) -> String {
        let result = try await client.produce(batch, to: partition, of: topic)
        try ConsoleError.check(result.errorCode, result.reason)
        return "Wrote offset \(result.baseOffset) of partition \(partition)."
    }
}

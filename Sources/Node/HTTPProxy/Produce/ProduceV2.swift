import Admin
import Bytes
import ClusterMetadata
import KafkaClient
import KafkaProtocol
import NodeCore
import Platform
import RecordMessages
import SchemaRegistry
import Schemas
import Security

/// A produce of Confluent's version 2: a list of records in the format of the `Content-Type`.
struct ProduceV2: Sendable {
    /// More than a chunk of Fluent Bit has.
    static let maxRecords = 200_000
    private static let members: [StaticString] = [
        "records", "key_schema", "key_schema_id", "value_schema", "value_schema_id",
    ]
    private static let recordMembers: [StaticString] = ["key", "value", "partition"]

    private let format: RecordFormat
    private let records: [RequestJSON]
    private var sources: [RecordPart: PartEncoder.SchemaSource] = [:]
    /// Known at once for a format without schemas.
    private var messages: [TopicProducer.Message]?

    init(_ body: RequestJSON, as format: RecordFormat) throws {
        try body.allow(Self.members)
        self.format = format
        records = try body.required("records").list(atMost: Self.maxRecords, of: "a record")
        guard !records.isEmpty else {
            throw try body.required("records").invalid("a list with at least one record")
        }
        for record in records {
            try record.allow(Self.recordMembers)
            guard !record.isEmpty else { throw record.invalid("an object with a key or a value") }
        }
        guard let type = format.schemaType else {
            messages = try encode(.plain(format, .key), .plain(format, .value))
            return
        }
        if records.contains(where: { $0["key"] != nil }) {
            sources[.key] = try Self.source(
                body["key_schema_id"],
                body["key_schema"],
                type,
                of: .key
            )
        }
        if records.contains(where: { $0["value"] != nil }) {
            sources[.value] = try Self.source(
                body["value_schema_id"],
                body["value_schema"],
                type,
                of: .value
            )
        }
    }

    private static func source(
        _ id: RequestJSON?,
        _ text: RequestJSON?,
        _ type: SchemaType,
        of part: RecordPart
    ) throws -> PartEncoder.SchemaSource {
        if let id { return .id(try id.int32()) }
        if let text { return .text(try text.text(), type) }
        let name = part.rawValue
        throw ProxyError(
            part == .key ? .noKeySchema : .noValueSchema,
            "the records have a \(name); add \(name)_schema or \(name)_schema_id"
        )
    }

    private func encode(
        _ keys: PartEncoder,
        _ values: PartEncoder
    ) throws -> [TopicProducer.Message] {
        var bytes = 0
        return try records.enumerated().map { index, record in
            do throws(ProxyError) {
                var message = TopicProducer.Message(
                    key: try keys.encode(record["key"]),
                    value: try values.encode(record["value"])
                )
                message.partition = try record["partition"]?.int32()
                // A schema's defaults can make a record larger than its JSON.
                bytes += (message.key?.count ?? 0) + (message.value?.count ?? 0)
                guard bytes <= ProxyLimits.bodyBytes else {
                    throw ProxyError(
                        .tooLarge,
                        "the records have more than \(ProxyLimits.bodyBytes) bytes; send fewer"
                    )
                }
                return message
            } catch {
                throw ProxyError(
                    error.code,
                    "nothing was written; record \(index): \(error.message)"
                )
            }
        }
    }

    static func respond(to call: ProxyCall, _ writer: RecordWriter) async throws -> AdminResponse {
        // Without a format, a text that happens to be Base64 would be stored as other bytes.
        guard let format = RecordFormat(mediaTypes: call.request.contentType) else {
            throw ProxyError(
                .unsupportedType,
                "set Content-Type to application/vnd.kafka.FORMAT.v2+json, where FORMAT is one of \(RecordFormat.names)"
            )
        }
        try call.require(.write, on: .topic(call.path.topic), for: .produce)
        var produce = try await call.body { try ProduceV2($0, as: format) }
        // Only a valid body may create its topic.
        let topic = try await call.topic(call.path.topic, for: .write)
        let partition =
            call.path.route == .produceToPartition ? try call.partition(of: topic).partition : nil
        let keys = try await produce.encoder(.key, topic, call)
        let values = try await produce.encoder(.value, topic, call)
        var messages =
            if let known = produce.messages.take() { known } else {
                try await call.work { [produce] in try produce.encode(keys, values) }
            }
        if partition != nil {
            for index in messages.indices where messages[index].partition == nil {
                messages[index].partition = partition
            }
        }
        var outcome = try await writer.write(messages, to: topic, for: call)
        let ids = (key: keys.schema?.id, value: values.schema?.id)
        // Fluent Bit reads 4 KiB of a response, and takes a longer one for a failure: it would send
        // the records again. It has no use for their offsets.
        if call.request.userAgent?.hasPrefix("Fluent-Bit") == true { outcome.places = [] }
        guard outcome.places.count > 500 else { return response(outcome, ids) }
        return try await call.work { [outcome] in response(outcome, ids) }
    }

    private func encoder(
        _ part: RecordPart,
        _ topic: MetadataImage.Topic,
        _ call: ProxyCall
    ) async throws -> PartEncoder {
        guard let source = sources[part] else { return .plain(format, part) }
        let encoder = try await PartEncoder(
            part,
            by: source,
            in: part.subject(of: topic.name),
            for: call
        )
        try encoder.require(format)
        return encoder
    }

    private static func response(
        _ outcome: RecordWriter.Outcome,
        _ ids: (key: Int32?, value: Int32?)
    ) -> AdminResponse {
        var text = "{\"offsets\":["
        text.reserveCapacity(outcome.places.count * 72 + 64)
        for (index, place) in outcome.places.enumerated() {
            if index > 0 { text += "," }
            if let offset = place.offset {
                text +=
                    "{\"partition\":\(place.partition),\"offset\":\(offset),\"error_code\":null,\"error\":null}"
            } else {
                // Confluent's 2 says that a retry may help, and its 1 that it will not.
                let code = outcome.failure?.isTransient == true ? 2 : 1
                text +=
                    "{\"partition\":null,\"offset\":null,\"error_code\":\(code),\"error\":\"not confirmed; see the message\"}"
            }
        }
        text +=
            "],\"key_schema_id\":\(JSONValue.optional(ids.key).text),\"value_schema_id\":\(JSONValue.optional(ids.value).text)"
        guard var response = outcome.failure?.response() else {
            return AdminResponse(
                status: 200,
                contentType: ProxyRoutes.contentType,
                body: text + "}"
            )
        }
        response.body = text + "," + response.body.dropFirst()
        return response
    }
}

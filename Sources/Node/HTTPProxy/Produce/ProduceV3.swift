import Admin
import Bytes
import ClusterMetadata
import KafkaClient
import KafkaWire
import NodeClient
import NodeCore
import Platform
import RecordMessages
import Registry
import SchemaRegistry
import Schemas
import Security

/// A produce of Confluent's version 3: one record, with headers and a format for each part.
struct ProduceV3: Sendable {
    private enum SubjectStrategy: String, CaseIterable {
        case topic = "topic_name", record = "record_name", topicAndRecord = "topic_record_name"
    }

    /// A key or a value.
    private struct Part: Sendable {
        let name: RecordPart
        let data: RequestJSON?
        let format: RecordFormat?
        /// `nil` for a format without schemas.
        let source: PartEncoder.SchemaSource?
        let subject: String?
        let strategy: SubjectStrategy

        init(_ name: RecordPart, _ json: RequestJSON) throws {
            try json.allow([
                "type", "data", "subject", "subject_name_strategy", "schema_id", "schema_version",
                "schema",
            ])
            (self.name, data, subject) = (name, json["data"], try json["subject"]?.text())
            format = try json["type"]?.choice()
            strategy = try json["subject_name_strategy"]?.choice() ?? .topic
            var sources: [PartEncoder.SchemaSource] = []
            if let id = json["schema_id"] { sources.append(.id(try id.int32())) }
            if let version = json["schema_version"] {
                sources.append(.version(try version.int32()))
            }
            if let text = json["schema"] {
                guard let type = format?.schemaType else {
                    throw json.invalid("of the type AVRO, PROTOBUF or JSONSCHEMA to have a schema")
                }
                sources.append(.text(try text.text(), type))
            }
            let isPlain = format != nil && format?.schemaType == nil
            guard sources.count <= (isPlain ? 0 : 1) else {
                throw json.invalid(
                    "an object with at most one of schema, schema_id and schema_version, and with none for a type without schemas"
                )
            }
            source = isPlain || data == nil ? nil : sources.first ?? .version(nil)
        }

        func encoder(_ topic: String, _ call: ProxyCall) async throws -> PartEncoder {
            guard let source else { return .plain(format ?? .binary, name) }
            let encoder = try await PartEncoder(
                name,
                by: source,
                in: try await subject(topic, call),
                for: call
            )
            if let format { try encoder.require(format) }
            return encoder
        }

        private func subject(_ topic: String, _ call: ProxyCall) async throws -> String {
            if let subject { return subject }
            guard strategy != .topic else { return name.subject(of: topic) }
            var record: String?
            switch source {
            case .text(let text, let type):
                record = try await call.work { try? Schema(type, text: text).recordName }
            case .id(let id):
                let caller = RegistryCaller(identity: call.caller.identity)
                record = try await call.registry.schema(.id(id), as: caller).schema.recordName
            default: break
            }
            guard let record else {
                throw ProxyError(
                    .badSchema,
                    "this subject_name_strategy needs a valid schema with a name; send one, or the subject"
                )
            }
            return strategy == .record ? record : "\(topic)-\(record)"
        }
    }

    private static let maxHeaders = 1_000

    private var message = TopicProducer.Message(key: nil, value: nil)
    private var parts: [Part] = []

    init(_ body: RequestJSON) throws {
        try body.allow(["partition_id", "headers", "key", "value", "timestamp"])
        guard !body.isEmpty else { throw body.invalid("an object with a key or a value") }
        message.partition = try body["partition_id"]?.int32()
        for header in try body["headers"]?.list(atMost: Self.maxHeaders, of: "a header") ?? [] {
            try header.allow(["name", "value"])
            message.headers.append(
                (try header.required("name").text().asWireString, try header["value"]?.base64())
            )
        }
        message.timestamp = try body["timestamp"]?.time()
        if let key = body["key"] { parts.append(try Part(.key, key)) }
        if let value = body["value"] { parts.append(try Part(.value, value)) }
    }

    static func respond(to call: ProxyCall, _ writer: RecordWriter) async throws -> AdminResponse {
        try call.requireClusterID()
        try call.require(.write, on: .topic(call.path.topic), for: .produce)
        let produce = try await call.body(ProduceV3.init)
        // Only a valid body may create its topic.
        let topic = try await call.topic(call.path.topic, for: .write)
        var message = produce.message
        var described: [(name: String, value: JSONValue)] = []
        for part in produce.parts {
            let encoder = try await part.encoder(topic.name, call)
            let isQuick = encoder.schema == nil && part.data?.bytes.count ?? 0 <= 16 << 10
            let bytes =
                isQuick
                ? try encoder.encode(part.data)
                : try await call.work { try encoder.encode(part.data) }
            if part.name == .key { message.key = bytes } else { message.value = bytes }
            described.append((part.name.rawValue, describe(part, encoder, size: bytes?.count ?? 0)))
        }
        let timestamp = message.timestamp ?? call.loop.clock.wall.rawValue
        message.timestamp = timestamp
        let outcome = try await writer.write([message], to: topic, for: call)
        if let failure = outcome.failure { throw failure }
        let place: [(name: String, value: JSONValue)] = [
            ("error_code", .integer(200)), ("cluster_id", .string(call.path.cluster)),
            ("topic_name", .string(topic.name)),
            ("partition_id", .integer(outcome.places[0].partition)),
            ("offset", .optional(outcome.places[0].offset)),
            (
                "timestamp",
                .string(
                    UTCText.iso8601(
                        milliseconds: outcome.appendTime ?? timestamp,
                        withFraction: true
                    )
                )
            ),
        ]
        return .json(.object(place + described))
    }

    private static func describe(_ part: Part, _ encoder: PartEncoder, size: Int) -> JSONValue {
        let format = encoder.schema.flatMap { found in
            RecordFormat.allCases.first { $0.schemaType == found.schema.type }
        }
        var members: [(name: String, value: JSONValue)] = [
            ("type", .optional((format ?? part.format)?.rawValue.uppercased())),
            ("size", .integer(size)),
        ]
        if let found = encoder.schema {
            members += [
                ("subject", .string(found.subject)), ("schema_id", .integer(found.id)),
                ("schema_version", .integer(found.version)),
            ]
        }
        return .object(members)
    }
}

import Bytes
import JSONParsing
import KafkaClient
import Platform
import Schemas

/// A record of the input, with the parts that are still JSON.
struct RecordDraft: Sendable {
    /// How a part is to be encoded.
    struct Encoding: Sendable, Hashable {
        let part: RecordPart
        let schema: SchemaName
        var messageName: String?
    }

    var message: TopicProducer.Message
    var encodings: [Encoding] = []
}

/// Encodes JSON by registered schemas, in Confluent's framing.
final class RecordEncoder {
    /// The records before the first one that fails, and that one's error.
    typealias Encoded = (messages: [TopicProducer.Message], failure: CommandError?)

    let schemas: SchemaCache
    /// Whether a schema that was not named by its GUID is put into a header too.
    private let usesHeaders: Bool
    private let output: Output
    private var warnings: Set<String> = []

    init(_ context: CommandContext, usesHeaders: Bool) {
        schemas = SchemaCache(context)
        self.usesHeaders = usesHeaders
        output = context.output
    }

    func encode(_ drafts: [RecordDraft]) async -> Encoded {
        guard drafts.contains(where: { !$0.encodings.isEmpty }) else {
            return (drafts.map(\.message), nil)
        }
        var entries: [SchemaName: Result<SchemaCache.Entry, CommandError>] = [:]
        for name in drafts.flatMap(\.encodings).map(\.schema).distinct {
            do {
                entries[name] = .success(try await schemas.entry(name))
            } catch {
                entries[name] = .failure(CommandError(error))
                break
            }
        }
        for encoding in drafts.flatMap(\.encodings).distinct {
            guard let schema = try? entries[encoding.schema]?.get().schema,
                let name = encoding.messageName,
                schema.ambiguousMessages.contains(where: { ".\($0)".hasSuffix(".\(name)") }),
                let warning = schema.warning, warnings.insert(warning).inserted
            else { continue }
            output.warn(warning)
        }
        return await schemas.worker.run { [entries, usesHeaders] in
            var messages: [TopicProducer.Message] = []
            do throws(CommandError) {
                for var draft in drafts {
                    for encoding in draft.encodings {
                        guard let entry = try entries[encoding.schema]?.get() else {
                            preconditionFailure("\(encoding.schema) comes after a failure")
                        }
                        try Self.encode(&draft.message, encoding, entry, usesHeaders: usesHeaders)
                    }
                    messages.append(draft.message)
                }
                return (messages, nil)
            } catch {
                return (messages, error)
            }
        }
    }

    private static func encode(
        _ message: inout TopicProducer.Message,
        _ encoding: RecordDraft.Encoding,
        _ entry: SchemaCache.Entry,
        usesHeaders: Bool
    ) throws(CommandError) {
        let part = encoding.part
        guard let json = message[part]?.array else { return }
        let payload: [UInt8]
        do {
            payload = try entry.schema.encode(json: json, messageName: encoding.messageName)
        } catch {
            let parsed = try? ExactJSON(parsing: json, maxDepth: SchemaLimits.standard.depth)
            let remedy = "write one JSON value per line, or one in all with --input whole"
            throw CommandError(
                "the \(part) does not fit \(encoding.schema): \(error)",
                remedy: parsed == nil ? remedy : nil
            )
        }
        // A header that came with the record would outrank the new identifier.
        message.headers.removeAll { $0.key == part.schemaHeader }
        let guid = entry.registered.guid.map(SchemaIdentifier.guid)
        let isNamedByGUID = if case .identifier(.guid, _) = encoding.schema { true } else { false }
        guard usesHeaders || isNamedByGUID else {
            let id = try RegistryClient.required(entry.registered.id, "id")
            return message[part] = ByteSlice(SchemaIdentifier.id(id).bytes + payload)
        }
        guard let guid else {
            throw CommandError("the registry has no GUIDs", remedy: "leave out --schema-in-header")
        }
        let indexes = entry.schema.type == .protobuf ? indexBytes(of: payload) : 0
        message.headers.append((part.schemaHeader, ByteSlice(guid.bytes + payload[..<indexes])))
        message[part] = ByteSlice(Array(payload[indexes...]))
    }

    /// The length of Protobuf's message indexes: a count and as many numbers, as zigzag varints.
    private static func indexBytes(of payload: [UInt8]) -> Int {
        let ends = payload.indices.lazy.filter { payload[$0] < 0x80 }
        guard let first = ends.first else { return 0 }
        let count = payload[...first].reversed().reduce(0) { $0 << 7 | Int($1 & 0x7f) } >> 1
        return ends.dropFirst(count).first.map { $0 + 1 } ?? payload.count
    }
}

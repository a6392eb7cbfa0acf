import Admin
import Bytes
import Platform
import RecordText
import SchemaRegistry
import Schemas

/// Decodes the keys and values of one scan, on the scan's worker.
///
/// A worker cannot wait for the registry, so an unknown schema is noted in ``wanted``, and the scan
/// continues once the schema has been looked up.
struct PayloadDecoder: Sendable {
    enum Outcome {
        /// The payload names no schema.
        case plain
        case decoded(DecodedPayload, ResolvedSchema)
        /// Converted to text by a format that needs no schema.
        case converted(String, PayloadFormat)
        case failed(reason: String)

        var decoding: ShownPart.Decoding {
            switch self {
            case .plain: .none
            case .decoded(let payload, let found): .schema(payload, found.schema.type)
            case .converted(let text, let format): format.isString ? .text(text) : .json(text)
            case .failed: .failed
            }
        }

        /// The size of the text that decoding has made.
        var byteCount: Int {
            switch self {
            case .decoded(let payload, _): payload.json.utf8.count
            case .converted(let text, _): text.utf8.count
            case .plain, .failed: 0
            }
        }
    }

    /// Identifies a schema per part, because the key's and the value's subjects may have the same
    /// id in different contexts.
    struct Name: Hashable, Sendable {
        let identifier: SchemaIdentifier
        let part: RecordPart
    }

    static let maxSchemas = 64

    private static let limits = {
        var limits = SchemaLimits.standard
        (limits.payloadBytes, limits.outputBytes) = (4 << 20, 4 << 20)
        return limits
    }()

    private var known: [Name: Result<ResolvedSchema, ConsoleError>] = [:]
    private(set) var wanted: [Name] = []
    var formats: (key: PayloadFormat, value: PayloadFormat) = (.auto, .auto)

    private func format(of part: RecordPart) -> PayloadFormat {
        part == .key ? formats.key : formats.value
    }

    /// The schema that a payload names; never id 0, with which every small big-endian number
    /// begins.
    private static func identifier(_ bytes: ByteSlice?, header: ByteSlice?) -> SchemaIdentifier? {
        guard let bytes, case let start = header ?? bytes, start.count >= 5, start[0] <= 1,
            let identifier = SchemaIdentifier(prefixOf: start.prefix(17).array)
        else { return nil }
        if case .id(...0) = identifier { return nil }
        return identifier
    }

    /// Notes the schema that these bytes need, unless it is known.
    mutating func prepare(_ part: RecordPart, _ bytes: ByteSlice?, header: ByteSlice?) {
        guard format(of: part).usesRegistry,
            let identifier = Self.identifier(bytes, header: header),
            case let name = Name(identifier: identifier, part: part), known[name] == nil,
            known.count + wanted.count < Self.maxSchemas, !wanted.contains(name)
        else { return }
        wanted.append(name)
    }

    mutating func learn(_ name: Name, _ result: Result<ResolvedSchema, ConsoleError>) {
        known[name] = result
        wanted.removeAll { $0 == name }
    }

    func decode(_ part: RecordPart, _ bytes: ByteSlice?, header: ByteSlice?) -> Outcome {
        guard let bytes else { return .plain }
        let format = format(of: part)
        if format.usesRegistry, let identifier = Self.identifier(bytes, header: header) {
            return decode(part, bytes, header: header, by: identifier)
        }
        guard format != .auto else { return .plain }
        guard bytes.count <= Self.limits.payloadBytes else {
            return .failed(reason: "it has more than \(Self.limits.payloadBytes) bytes")
        }
        do {
            return .converted(try format.text(of: bytes), format)
        } catch {
            return .failed(reason: error.reason)
        }
    }

    /// The text to show for a listed record, if it is neither the bytes nor a schema's JSON.
    func display(
        _ part: RecordPart,
        _ bytes: ByteSlice,
        _ outcome: Outcome
    ) -> (text: String, format: PayloadFormat)? {
        switch outcome {
        case .converted(let text, let format): return (text, format)
        case .decoded(let payload, _): return payload.jsonWithTimes.map { ($0, .schema) }
        case .plain, .failed:
            guard part == .key, formats.key == .auto,
                let format = PayloadFormat.integer(fitting: bytes),
                let number = try? format.text(of: bytes)
            else { return nil }
            return (number, format)
        }
    }

    private func decode(
        _ part: RecordPart,
        _ bytes: ByteSlice,
        header: ByteSlice?,
        by identifier: SchemaIdentifier
    ) -> Outcome {
        let name =
            switch identifier {
            case .id(let id): "schema \(id)"
            case .guid(let guid): "schema \(guid)"
            }
        switch known[Name(identifier: identifier, part: part)] {
        case nil:
            return .failed(reason: "\(name): one scan looks up at most \(Self.maxSchemas) schemas")
        case .failure(let error): return .failed(reason: "\(name): \(error.message)")
        case .success(let found):
            guard let framed = FramedPayload(bytes.array, header: header?.array) else {
                return .plain
            }
            do {
                return .decoded(try found.schema.decode(framed.payload, limits: Self.limits), found)
            } catch {
                return .failed(reason: "\(name): \(error.description)")
            }
        }
    }
}

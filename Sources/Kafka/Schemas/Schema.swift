import JSONParsing

/// A format of schemas.
///
/// The raw value is its name in the registry's API.
package enum SchemaType: String, Sendable, CaseIterable {
    case avro = "AVRO"
    case json = "JSON"
    case protobuf = "PROTOBUF"

    fileprivate var format: any SchemaFormat.Type {
        switch self {
        case .avro: AvroSchema.self
        case .json: JSONSchema.self
        case .protobuf: ProtobufSchema.self
        }
    }
}

/// A way to write a schema; a schema of a type that lacks it is written as it is stored.
///
/// The raw value is the `format` in the registry's API.
package enum TextFormat: String, Sendable, CaseIterable {
    /// Avro, with the types of its references written out.
    case resolved
    /// Protobuf's descriptor in Base64.
    case serialized
    /// Protobuf, without extensions and custom options.
    case ignoreExtensions = "ignore_extensions"
}

/// A schema that another uses, under the name by which that one knows it.
package struct SchemaReference: Sendable {
    /// An Avro type's full name, the target of a `$ref`, or the path of an `import`.
    package let name: String
    package let schema: ReferencedSchema

    package init(name: String, schema: Schema) { self.init(name: name, ReferencedSchema(schema)) }

    package init(name: String, _ schema: ReferencedSchema) {
        (self.name, self.schema) = (name, schema)
    }
}

/// The parts of a schema that the schemas referencing it need.
///
/// Avro and JSON Schema parse the text again. Their parsed forms include those of all references,
/// so keeping them would make the memory of a chain grow with the square of its length.
package final class ReferencedSchema: Sendable {
    let type: SchemaType
    let text: String
    let references: [SchemaReference]
    let needsLevel4: Bool
    /// Only for Protobuf.
    let parsed: (any SchemaFormat)?

    package init(_ schema: Schema) {
        (type, text, references) = (schema.type, schema.text, schema.references)
        needsLevel4 = schema.needsLevel4
        parsed = schema.type == .protobuf ? schema.parsed : nil
    }
}

/// A payload as JSON.
package struct DecodedPayload: Sendable, Equatable {
    /// On one line.
    package let json: String
    /// The full name of the Protobuf message that the payload's indexes select.
    package let messageName: String?
    /// The message that the indexes select for a writer that counts differently.
    package var otherMessageName: String?
    /// How many of the payload's Protobuf fields the schema lacks; `json` leaves them out.
    package var omittedFields = 0
    /// In the order of `json`.
    var times: [AvroTime] = []

    package init(json: String, messageName: String? = nil) {
        self.json = json
        self.messageName = messageName
    }

    /// `json` with Avro's dates and times as ISO 8601 strings; `nil` if it has none.
    package var jsonWithTimes: String? {
        guard !times.isEmpty else { return nil }
        let bytes = Array(json.utf8)
        var (output, copied) = ([UInt8](), 0)
        for time in times {
            guard let text = time.text else { continue }
            output += bytes[copied..<time.range.lowerBound]
            output += "\"\(text)\"".utf8
            copied = time.range.upperBound
        }
        return copied == 0 ? nil : String(decoding: output + bytes[copied...], as: UTF8.self)
    }
}

/// A valid schema with its references resolved.
///
/// It is immutable, so threads may share it. Its methods compute for as long as their limits allow:
/// call them on a worker, never on an event loop.
package final class Schema: Sendable {
    package let type: SchemaType
    package let references: [SchemaReference]
    let parsed: any SchemaFormat

    /// Parses `text`.
    ///
    /// Nothing is ever fetched: what it names must be among `references` or theirs.
    package init(
        _ type: SchemaType,
        text: String,
        references: [SchemaReference] = [],
        limits: SchemaLimits = .standard
    ) throws(SchemaError) {
        var bytes = text.utf8.count
        guard bytes <= limits.schemaBytes else {
            throw .limit("the schema has more than \(limits.schemaBytes) bytes")
        }
        if let other = references.first(where: { $0.schema.type != type }) {
            let reason = "a schema of type \(type.rawValue) cannot use one of type "
            throw .schema(reason + other.schema.type.rawValue, at: "reference \(other.name)")
        }
        for reference in references {
            try ExactJSON.string(reference.name).checkCombiningMarks(limits)
        }
        let all = try Self.closure(of: references, limits: limits)
        bytes += all.reduce(0) { $0 + $1.schema.text.utf8.count }
        guard bytes <= limits.bytesWithReferences else {
            throw .limit(
                "the schema and its references have more than \(limits.bytesWithReferences) bytes"
            )
        }
        self.type = type
        self.references = references
        parsed = try type.format.init(text: text, references: all, limits: limits)
        // What is stored must parse again.
        guard max(parsed.text.utf8.count, parsed.normalizedText.utf8.count) <= limits.schemaBytes
        else { throw .limit("the schema has more than \(limits.schemaBytes) bytes when printed") }
    }

    /// Direct and indirect references, each name once, and each after those that it uses.
    private static func closure(
        of references: [SchemaReference],
        limits: SchemaLimits
    ) throws(SchemaError) -> [SchemaReference] {
        var all: [SchemaReference] = []
        // Of two schemas under one name, the one that is named directly counts.
        var direct: [String: SchemaReference] = [:]
        for reference in references where direct[reference.name] == nil {
            direct[reference.name] = reference
        }
        var seen: Set<String> = []
        func visit(_ found: SchemaReference, depth: Int) throws(SchemaError) {
            guard seen.insert(found.name).inserted else { return }
            guard seen.count <= limits.references, depth <= limits.depth else {
                throw .limit(
                    "the schema has more than \(limits.references) direct and indirect "
                        + "references, or a chain of more than \(limits.depth)"
                )
            }
            let reference = direct[found.name] ?? found
            for inner in reference.schema.references { try visit(inner, depth: depth + 1) }
            all.append(reference)
        }
        for reference in references { try visit(reference, depth: 1) }
        return all
    }

    /// The text that a registry stores and returns.
    ///
    /// Parsing it gives the same schema.
    package var text: String { parsed.text }

    /// The text that a registry stores with `normalize=true`.
    package var normalizedText: String { parsed.normalizedText }

    /// Equal for schemas of one type that differ only in spelling.
    ///
    /// It says nothing of the references.
    /// It is ASCII, because Swift's `==` takes different spellings in Unicode as equal.
    package var canonicalForm: String { Self.ascii(parsed.canonicalForm) }

    /// Equal also for an Avro schema with references and the same one as a generated class holds it.
    ///
    /// That has the references written out, and Java's spelling of numbers and attributes.
    package func resolvedCanonicalForm(
        limits: SchemaLimits = .standard
    ) throws(SchemaError) -> String {
        guard let avro = parsed as? AvroSchema else { return canonicalForm }
        return Self.ascii(try avro.resolvedCanonicalForm(limits: limits))
    }

    static func ascii(_ form: String) -> String {
        guard form.utf8.contains(where: { $0 >= 0x80 }) else { return form }
        return form.unicodeScalars.reduce(into: "") {
            $0 += $1.isASCII ? String($1) : $1.escaped(asASCII: true)
        }
    }

    /// For subjects named after records: an Avro type's or the first message's full name, or the `title`.
    package var recordName: String? { parsed.recordName }

    /// Whether release 0.3.0 cannot parse `text`.
    package var needsLevel4: Bool { parsed.needsLevel4 }

    package func text(
        as format: TextFormat,
        limits: SchemaLimits = .standard
    ) throws(SchemaError) -> String {
        try parsed.text(as: format, limits: limits)
    }

    /// Refuses what a stored schema may have but a new one may not, such as a wrong Avro default.
    package func validate(limits: SchemaLimits = .standard) throws(SchemaError) {
        try parsed.validate(limits: limits)
    }

    /// For the names that metadata reserves.
    package func hasTopLevelField(_ name: String) -> Bool { parsed.hasTopLevelField(name) }

    /// The records and fields that have tags in the text.
    package func taggedEntities(
        limits: SchemaLimits = .standard
    ) throws(SchemaError) -> [TaggedEntity] {
        try parsed.taggedEntities(limits: limits)
    }

    /// The text with the changes made in order; it fails if one names no entity.
    package func text(
        after changes: [TagChange],
        limits: SchemaLimits = .standard
    ) throws(SchemaError) -> String {
        try parsed.text(after: changes, limits: limits)
    }

    /// Where this schema counts as compatible with `writer`, but may read wrong values or fail.
    package func risks(
        reading writer: Schema,
        limits: SchemaLimits = .standard
    ) throws(SchemaError) -> [Incompatibility] {
        func compare<Format: SchemaFormat>(
            _ reader: Format
        ) throws(SchemaError) -> [Incompatibility] {
            guard let same = writer.parsed as? Format else { return [] }
            return try reader.risks(reading: same, limits: limits)
        }
        return Array(try compare(parsed).prefix(limits.incompatibilities))
    }

    /// Why this schema cannot read all that `writer` allows; empty if it can.
    package func incompatibilities(
        reading writer: Schema,
        policy: CompatibilityPolicy = .strict,
        limits: SchemaLimits = .standard
    ) throws(SchemaError) -> [Incompatibility] {
        func compare<Format: SchemaFormat>(
            _ reader: Format
        ) throws(SchemaError) -> [Incompatibility] {
            guard let same = writer.parsed as? Format else {
                let reason = "the reader is \(type.rawValue) and the writer \(writer.type.rawValue)"
                return [Incompatibility(rule: "SCHEMA_TYPE_CHANGED", path: "/", reason: reason)]
            }
            return try reader.incompatibilities(reading: same, policy: policy, limits: limits)
        }
        return Array(try compare(parsed).prefix(limits.incompatibilities))
    }

    /// Decodes what follows the schema's id; for Protobuf that begins with the message indexes.
    package func decode(
        _ payload: ArraySlice<UInt8>,
        spelling: ProtobufSpelling = .declared,
        limits: SchemaLimits = .standard
    ) throws(SchemaError) -> DecodedPayload {
        guard payload.count <= limits.payloadBytes else {
            throw .limit("the payload has more than \(limits.payloadBytes) bytes")
        }
        let decoded =
            if let protobuf = parsed as? ProtobufSchema {
                try protobuf.decode(payload, spelling: spelling, limits: limits)
            } else {
                try parsed.decode(payload, limits: limits)
            }
        guard decoded.json.utf8.count <= limits.outputBytes else { throw limits.outputExceeded }
        return decoded
    }

    /// The inverse of `decode`.
    ///
    /// Without `messageName`, Protobuf takes the file's first message.
    package func encode(
        json: [UInt8],
        messageName: String? = nil,
        limits: SchemaLimits = .standard
    ) throws(SchemaError) -> [UInt8] {
        guard json.count <= limits.outputBytes else {
            throw .limit("the JSON has more than \(limits.outputBytes) bytes")
        }
        let payload = try parsed.encode(json: json, messageName: messageName, limits: limits)
        guard payload.count <= limits.payloadBytes else {
            throw .limit("the payload has more than \(limits.payloadBytes) bytes")
        }
        return payload
    }
}

import Bytes
import CProtobuf
import JSONParsing
import ProtobufWire

/// A `.proto` file.
///
/// libprotobuf parses, links and prints it; nothing of the library's is kept.
struct ProtobufSchema: SchemaFormat {
    /// Ends a text with two counts of its messages, unless release 0.3.0 stored it.
    ///
    /// That release counted every type, and its records must keep their meaning.
    static let countsWrittenMessages =
        "\n// Message indexes do not count the types that maps and groups declare.\n"

    let text: String
    let canonicalForm: String
    let isFromDescriptor: Bool
    let needsLevel4: Bool
    let wrongOption: SchemaError?
    /// The name of an option that is neither built in nor custom.
    let unknownOption: String?
    private let proto3Error: SchemaError?
    let indexes: ProtobufIndexes
    /// Empty, or `countsWrittenMessages`.
    let footer: String
    /// A `FileDescriptorProto`, with the messages in the order of their indexes.
    private let descriptor: [UInt8]
    private let references: [SchemaReference]
    let types: ProtobufTypes
    /// The fields of the top-level messages that are in no oneof.
    private let topLevelFields: Set<PropertyName>

    /// `text` is a `.proto` file, or its descriptor in Base64.
    init(text: String, references: [SchemaReference], limits: SchemaLimits) throws(SchemaError) {
        let digits = Array(
            text.utf8.filter { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") }
        )
        guard !digits.isEmpty else { throw .schema("the schema is empty") }
        let given = Base64.standard.decode(digits)
        let compiled = try ProtobufCompilation(
            given ?? Array(text.utf8),
            isDescriptor: given != nil,
            references: Self.descriptorSet(of: references),
            limits: limits
        )
        let countsAll =
            compiled.writtenFirst.isEmpty || given != nil
            || ProtobufLayout.isOfRelease03(text)
        footer = countsAll ? "" : Self.countsWrittenMessages
        self.text = compiled.text + footer
        self.references = references
        canonicalForm = compiled.normalizedText
        isFromDescriptor = given != nil
        needsLevel4 = compiled.isAdapted || references.contains { $0.schema.needsLevel4 }
        wrongOption = compiled.wrongOption
        (unknownOption, proto3Error) = (compiled.unknownOption, compiled.proto3Error)
        descriptor = countsAll ? compiled.descriptor : compiled.writtenFirst
        let other = countsAll ? compiled.writtenFirst : compiled.descriptor
        do {
            let file = try DescriptorElement(ByteSlice(descriptor))
            let imports = try DescriptorElement(ByteSlice(compiled.imports)).children(1)
            types = try ProtobufTypes(file: file, imports: imports)
            let name = file.soleExport
            let exported = name.flatMap { name in imports.first { $0.string(1) == name } }
            if let exported, let known = references.first(where: { $0.name == name }),
                let schema = known.schema.parsed as? Self, !exported.strings(4).isEmpty,
                schema.recordName.map(types.messages.keys.contains) == true
            {
                indexes = schema.indexes
            } else {
                indexes = try ProtobufIndexes(
                    exported ?? file,
                    otherCount: other.isEmpty ? nil : DescriptorElement(ByteSlice(other))
                )
            }
            var names: Set<PropertyName> = []
            for message in try (exported ?? file).children(4) {
                for field in try message.children(2)
                where field.number(9) == nil || field.number(17) == 1 {
                    names.insert(PropertyName(field.string(1)))
                }
            }
            topLevelFields = names
        } catch {
            throw .schema("its descriptor cannot be read: \(error)")
        }
    }

    private static func descriptorSet(of references: [SchemaReference]) -> [UInt8] {
        var set: [UInt8] = []
        for reference in references {
            guard var file = (reference.schema.parsed as? Self)?.descriptor else { continue }
            // If the name occurs twice, the last one wins.
            file.append(field: 1, bytes: Array(reference.name.utf8))
            set.append(field: 1, bytes: file)
        }
        return set
    }

    func compiled(
        with change: cprotobuf_change,
        tags: [String: [String]] = [:],
        limits: SchemaLimits
    ) throws(SchemaError) -> ProtobufCompilation {
        try ProtobufCompilation(
            Array(text.utf8),
            references: Self.descriptorSet(of: references),
            change: change,
            tags: tags,
            limits: limits
        )
    }

    var normalizedText: String { canonicalForm + footer }

    var recordName: String? { indexes.first }

    var hasMapBesideMessage: Bool {
        types.messages.values.contains { message in
            let areEntries = message.nested.map { types.messages[$0]?.isMapEntry }
            return message.indexes != nil && areEntries.contains(true) && areEntries.contains(false)
        }
    }

    func text(as format: TextFormat, limits: SchemaLimits) throws(SchemaError) -> String {
        switch format {
        case .resolved: text
        case .serialized: Base64.standard.encode(descriptor)
        case .ignoreExtensions:
            try compiled(with: CPROTOBUF_NO_EXTENSIONS, limits: limits).text + footer
        }
    }

    func validate(limits: SchemaLimits) throws(SchemaError) {
        if let error = wrongOption ?? proto3Error { throw error }
    }

    func hasTopLevelField(_ name: String) -> Bool { topLevelFields.contains(PropertyName(name)) }

    func taggedEntities(limits: SchemaLimits) throws(SchemaError) -> [TaggedEntity] {
        try ProtobufTags(descriptor: descriptor).tagged
    }

    func text(after changes: [TagChange], limits: SchemaLimits) throws(SchemaError) -> String {
        let tags = try ProtobufTags(descriptor: descriptor).tags(after: changes, limits: limits)
        let changed = try compiled(with: CPROTOBUF_UNCHANGED, tags: tags, limits: limits)
        // Tags that are kept only as text would not change.
        if let wrong = changed.wrongTagOption { throw wrong }
        return changed.text + footer
    }

    func incompatibilities(
        reading writer: Self,
        policy: CompatibilityPolicy,
        limits: SchemaLimits
    ) throws(SchemaError) -> [Incompatibility] {
        var comparison = ProtobufComparison(reader: types, writer: writer.types, limits: limits)
        return try comparison.run()
    }

    func risks(reading writer: Self, limits: SchemaLimits) throws(SchemaError) -> [Incompatibility]
    {
        var comparison = ProtobufComparison(reader: types, writer: writer.types, limits: limits)
        return try comparison.risks()
    }

    func decode(
        _ payload: ArraySlice<UInt8>,
        limits: SchemaLimits
    ) throws(SchemaError) -> DecodedPayload {
        try decode(payload, spelling: .declared, limits: limits)
    }

    /// Of two messages that the indexes may select, the second counts only if it alone fits.
    func decode(
        _ payload: ArraySlice<UInt8>,
        spelling: ProtobufSpelling,
        limits: SchemaLimits
    ) throws(SchemaError) -> DecodedPayload {
        var reader = ProtobufReader(payload.withUnsafeBytes { ByteSlice(copying: $0) })
        let messages = try indexes.messages(selectedBy: &reader).compactMap { types.messages[$0] }
        func decode(as message: ProtobufMessage) throws(SchemaError) -> DecodedPayload {
            var decoder = ProtobufDecoder(types: types, spelling: spelling, budget: Budget(limits))
            try decoder.write(message, from: [reader.rest], depth: 1)
            var decoded = DecodedPayload(json: decoder.json, messageName: message.name)
            decoded.omittedFields = decoder.omittedFields
            decoded.otherMessageName = messages.first { $0.name != message.name }?.name
            return decoded
        }
        guard let first = messages.first else {
            throw .data("the message indexes select no message of the schema")
        }
        for message in messages where messages.count > 1 {
            if let exact = try? decode(as: message), exact.omittedFields == 0 { return exact }
        }
        return try decode(as: first)
    }

    /// The message as which `decode` reads a payload.
    func messageName(of payload: UnsafeRawBufferPointer) throws(SchemaError) -> String {
        var reader = ProtobufReader(ByteSlice(borrowing: payload))
        let names = try indexes.messages(selectedBy: &reader)
        guard let first = names.first else {
            throw .data("the message indexes select no message of the schema")
        }
        guard names.count > 1 else { return first }
        return (try? decode(Array(payload)[...], limits: .standard))?.messageName ?? first
    }

    func encode(
        json: [UInt8],
        messageName: String?,
        limits: SchemaLimits
    ) throws(SchemaError) -> [UInt8] {
        guard let given = messageName ?? recordName else {
            throw .data("the schema has no message")
        }
        let (name, prefix) = try indexes.message(named: given)
        guard let message = types.messages[name] else {
            throw .schema("the type \(name) is not defined")
        }
        var encoder = ProtobufEncoder(types: types, limits: limits)
        let document = try ExactJSON(data: json, limits: limits)
        try document.checkCombiningMarks(limits)
        return try prefix + encoder.encode(document, as: message, depth: 1)
    }
}

import Bytes
import CProtobuf
import JSONParsing
import ProtobufWire

/// A `.proto` file.
///
/// libprotobuf parses, links and prints it; nothing of the library's is kept.
struct ProtobufSchema: SchemaFormat {
    let text: String
    let normalizedText: String
    /// A `FileDescriptorProto`.
    private let descriptor: [UInt8]
    private let types: ProtobufTypes

    /// `text` is a `.proto` file, or its descriptor in Base64.
    init(text: String, references: [SchemaReference], limits: SchemaLimits) throws(SchemaError) {
        let digits = Array(
            text.utf8.filter { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") }
        )
        guard !digits.isEmpty else { throw .schema("the schema is empty") }
        let given = Base64.standard.decode(digits)
        let source = given ?? Array(text.utf8)
        let files = Self.descriptorSet(of: references)
        guard
            let result = cprotobuf_compile(
                source,
                source.count,
                given != nil,
                files,
                files.count,
                limits.schemaBytes
            )
        else { throw .limit("there is not enough memory to parse the schema") }
        defer { cprotobuf_free(result) }
        func bytes(_ part: cprotobuf_part) -> [UInt8] {
            var count = 0
            let start = cprotobuf_part_of(result, part, &count)
            return Array(UnsafeRawBufferPointer(start: start, count: count))
        }
        func string(_ part: cprotobuf_part) -> String {
            String(decoding: bytes(part), as: UTF8.self)
        }
        guard cprotobuf_status_of(result) == CPROTOBUF_OK else {
            let reason = String(decoding: bytes(CPROTOBUF_ERROR_REASON).prefix(500), as: UTF8.self)
            if cprotobuf_status_of(result) == CPROTOBUF_TOO_LARGE { throw .limit(reason) }
            throw .schema(reason, at: excerpt(string(CPROTOBUF_ERROR_PLACE)))
        }
        self.text = string(CPROTOBUF_TEXT)
        normalizedText = string(CPROTOBUF_NORMALIZED_TEXT)
        descriptor = bytes(CPROTOBUF_DESCRIPTOR)
        do {
            types = try ProtobufTypes(
                file: ByteSlice(descriptor),
                imports: ByteSlice(bytes(CPROTOBUF_IMPORTS))
            )
        } catch {
            throw .schema("its descriptor cannot be read: \(error)")
        }
    }

    private static func descriptorSet(of references: [SchemaReference]) -> [UInt8] {
        var set: [UInt8] = []
        for reference in references {
            guard var file = (reference.schema.parsed as? Self)?.descriptor else { continue }
            // Of two names, the last counts.
            file.append(field: 1, bytes: Array(reference.name.utf8))
            set.append(field: 1, bytes: file)
        }
        return set
    }

    var serializedText: String { Base64.standard.encode(descriptor) }

    var recordName: String? { types.topLevel.first }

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
        let bytes = payload.withUnsafeBytes { ByteSlice(copying: $0) }
        let (message, body) = try selectedMessage(bytes)
        var decoder = ProtobufDecoder(types: types, limits: limits)
        try decoder.write(message, from: [body], depth: 1)
        return DecodedPayload(json: decoder.json, messageName: message.name)
    }

    /// The indexes are zigzag varints after their count; a count of 0 stands for the first message.
    private func selectedMessage(
        _ payload: ByteSlice
    ) throws(SchemaError) -> (ProtobufMessage, body: ByteSlice) {
        var reader = ProtobufReader(payload)
        func number() throws(SchemaError) -> UInt64 {
            guard let zigzag = try? reader.varint(), zigzag & 1 == 0 else {
                throw .data("the payload does not begin with message indexes")
            }
            return zigzag >> 1
        }
        var remaining = try number()
        var candidates = types.topLevel
        while true {
            let index = remaining == 0 ? 0 : try number()
            guard index < candidates.count, let message = types.messages[candidates[Int(index)]],
                !message.isMapEntry
            else { throw .data("the message indexes select no message of the schema") }
            guard remaining > 1 else { return (message, reader.rest) }
            remaining -= 1
            candidates = message.nested
        }
    }

    func encode(
        json: [UInt8],
        messageName: String?,
        limits: SchemaLimits
    ) throws(SchemaError) -> [UInt8] {
        guard let name = messageName ?? recordName else { throw .data("the schema has no message") }
        let named = [name, "\(types.package).\(name)"].compactMap { types.messages[$0] }
        guard let message = named.first(where: { $0.indexes != nil && !$0.isMapEntry }),
            let indexes = message.indexes
        else {
            let known = excerpt(types.topLevel.joined(separator: ", "))
            throw .data("the schema has no message \(excerpt(name)); it has \(known)")
        }
        var payload: [UInt8] = []
        for number in indexes == [0] ? [0] : [indexes.count] + indexes {
            payload.append(varint: UInt64(number) << 1)
        }
        var encoder = ProtobufEncoder(types: types, limits: limits)
        let document = try ExactJSON(data: json, limits: limits)
        try document.checkCombiningMarks(limits)
        return try payload + encoder.encode(document, as: message, depth: 1)
    }
}

import CProtobuf

/// The result of compiling a text or a descriptor with libprotobuf; `cprotobuf.h` describes the
/// parts.
struct ProtobufCompilation {
    let text: String
    let normalizedText: String
    let descriptor: [UInt8]
    let writtenFirst: [UInt8]
    let imports: [UInt8]
    let wrongOption: SchemaError?
    let unknownOption: String?
    let proto3Error: SchemaError?
    let isAdapted: Bool

    /// The wrong option, if it is one of Confluent's, which hold the tags.
    ///
    /// libprotobuf's errors have no code; their text names the option.
    var wrongTagOption: SchemaError? {
        wrongOption.flatMap { $0.reason.contains("confluent.") ? $0 : nil }
    }

    /// `references` is a `FileDescriptorSet`, and `tags` has the new tags by full name.
    init(
        _ source: [UInt8],
        isDescriptor: Bool = false,
        references: [UInt8],
        change: cprotobuf_change = CPROTOBUF_UNCHANGED,
        tags: [String: [String]] = [:],
        limits: SchemaLimits
    ) throws(SchemaError) {
        var list: [UInt8] = []
        for (name, tags) in tags {
            list.append(field: 1, bytes: Array(name.utf8))
            for tag in tags { list.append(field: 2, bytes: Array(tag.utf8)) }
        }
        guard
            let result = cprotobuf_compile(
                source,
                source.count,
                isDescriptor,
                references,
                references.count,
                change,
                list,
                list.count,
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
        let reason = String(decoding: bytes(CPROTOBUF_ERROR_REASON).prefix(500), as: UTF8.self)
        let error = SchemaError.schema(reason, at: excerpt(string(CPROTOBUF_ERROR_PLACE)))
        if cprotobuf_status_of(result) == CPROTOBUF_TOO_LARGE { throw .limit(reason) }
        guard cprotobuf_status_of(result) == CPROTOBUF_OK else { throw error }
        text = string(CPROTOBUF_TEXT)
        normalizedText = string(CPROTOBUF_NORMALIZED_TEXT)
        descriptor = bytes(CPROTOBUF_DESCRIPTOR)
        writtenFirst = bytes(CPROTOBUF_WRITTEN_FIRST)
        imports = bytes(CPROTOBUF_IMPORTS)
        wrongOption = reason.isEmpty ? nil : error
        let (option, rule) = (string(CPROTOBUF_UNKNOWN_OPTION), bytes(CPROTOBUF_PROTO3_ERROR))
        unknownOption = option.isEmpty ? nil : excerpt(option)
        proto3Error =
            rule.isEmpty ? nil : .schema(String(decoding: rule.prefix(1000), as: UTF8.self))
        isAdapted = cprotobuf_is_adapted(result)
    }
}

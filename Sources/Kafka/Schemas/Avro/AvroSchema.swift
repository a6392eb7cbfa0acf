import JSONParsing

struct AvroSchema: SchemaFormat {
    let root: AvroType
    /// Those of the references come first.
    let definitions: [AvroDefinition]
    let text: String
    let normalizedText: String

    init(text: String, references: [SchemaReference], limits: SchemaLimits) throws(SchemaError) {
        var parser = AvroParser(limits: limits)
        for reference in references {
            do {
                _ = try parser.parse(reference.schema.text)
            } catch {
                throw error.within("reference \(reference.name)")
            }
        }
        let imported = parser.definitions.count
        root = try parser.parse(text)
        definitions = parser.definitions
        var stored = AvroPrinter(definitions, imported: imported, normalizes: false)
        var normalized = AvroPrinter(definitions, imported: imported, normalizes: true)
        self.text = stored.json(of: root, in: "").text
        normalizedText = normalized.json(of: root, in: "").text
    }

    var recordName: String? {
        if case .named = root { root.label(in: definitions) } else { nil }
    }

    func incompatibilities(
        reading writer: AvroSchema,
        policy: CompatibilityPolicy,
        limits: SchemaLimits
    ) throws(SchemaError) -> [Incompatibility] {
        var resolution = AvroResolution(
            readers: definitions,
            writers: writer.definitions,
            limits: limits
        )
        return try resolution.compare(root, writer.root, depth: 0)
    }

    func decode(
        _ payload: ArraySlice<UInt8>,
        limits: SchemaLimits
    ) throws(SchemaError) -> DecodedPayload {
        var decoder = AvroDecoder(payload, definitions: definitions, limits: limits)
        return DecodedPayload(json: try decoder.decodeAll(root))
    }

    func encode(
        json: [UInt8],
        messageName: String?,
        limits: SchemaLimits
    ) throws(SchemaError) -> [UInt8] {
        var encoder = AvroEncoder(definitions: definitions, budget: Budget(limits))
        let document = try ExactJSON(data: json, limits: limits)
        try document.checkCombiningMarks(limits)
        try encoder.encode(document, as: root, from: .document, depth: 0)
        return encoder.output
    }
}

import JSONParsing

struct AvroSchema: SchemaFormat {
    let root: AvroType
    /// The definitions of the references come first.
    let definitions: [AvroDefinition]
    private let imported: Int
    let text: String
    let normalizedText: String
    /// Release 0.3.0 cannot parse `text` with these references.
    let needsLevel4: Bool

    init(text: String, references: [SchemaReference], limits: SchemaLimits) throws(SchemaError) {
        var parser = AvroParser(limits: limits)
        for reference in references {
            do {
                _ = try parser.parse(reference.schema.text)
            } catch {
                throw error.within("reference \(reference.name)")
            }
        }
        imported = parser.definitions.count
        let referencesDiffer = parser.hasRespelledDefinitions
        root = try parser.parse(text)
        definitions = parser.definitions
        needsLevel4 = referencesDiffer || definitions.contains(where: Self.hasNameOfLevel4)
        var stored = AvroPrinter(definitions, imported: imported, limits: limits)
        var normalized = AvroPrinter(definitions, imported: imported, .sorted, limits: limits)
        self.text = try stored.text(of: root)
        normalizedText = try normalized.text(of: root)
        // A definition moves to its first use, where it may be nested too deeply to parse again.
        if parser.hasForwardReferences { _ = try ExactJSON(schema: self.text, limits: limits) }
    }

    /// A name such as `a.int`, or one with a digit beyond ASCII.
    private static func hasNameOfLevel4(_ definition: AvroDefinition) -> Bool {
        var names = [definition.name.simple] + definition.fields.map(\.name)
        if case .enumeration(let symbols, _, _) = definition.shape { names += symbols }
        return AvroType.Primitive(rawValue: definition.name.simple) != nil
            || names.contains {
                $0.unicodeScalars.contains { !$0.isASCII && !$0.properties.isAlphabetic }
            }
    }

    func text(as format: TextFormat, limits: SchemaLimits) throws(SchemaError) -> String {
        guard format == .resolved else { return text }
        var printer = AvroPrinter(definitions, imported: 0, .java, limits: limits)
        return try printer.text(of: root)
    }

    func resolvedCanonicalForm(limits: SchemaLimits) throws(SchemaError) -> String {
        var printer = AvroPrinter(definitions, imported: 0, [.java, .sorted], limits: limits)
        return try printer.text(of: root)
    }

    func validate(limits: SchemaLimits) throws(SchemaError) {
        var defaults = AvroDefaults(definitions: definitions, budget: Budget(limits))
        try defaults.validate()
    }

    func hasTopLevelField(_ name: String) -> Bool {
        guard case .named(let index) = root else { return false }
        return definitions[index].fields.contains { $0.name == name }
    }

    func taggedEntities(limits: SchemaLimits) throws(SchemaError) -> [TaggedEntity] {
        var budget = Budget(limits)
        return try AvroTags(definitions, root: root).entities(&budget)
    }

    func text(after changes: [TagChange], limits: SchemaLimits) throws(SchemaError) -> String {
        var (tags, budget) = (AvroTags(definitions, root: root), Budget(limits))
        for change in changes { try tags.apply(change, imported: imported, &budget) }
        var printer = AvroPrinter(tags.definitions, imported: imported, limits: limits)
        return try printer.text(of: root)
    }

    func risks(
        reading writer: AvroSchema,
        limits: SchemaLimits
    ) throws(SchemaError) -> [Incompatibility] {
        var risks = AvroRisks(readers: definitions, writers: writer.definitions, limits: limits)
        return try risks.compare(root, writer.root, depth: 0)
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
        try payload.withUnsafeBytes { bytes in
            Result { () throws(SchemaError) -> DecodedPayload in
                var decoder = AvroDecoder(
                    AvroInput(bytes),
                    definitions: definitions,
                    budget: Budget(limits)
                )
                var decoded = DecodedPayload(json: try decoder.json(of: root))
                try decoder.input.expectEnd()
                decoded.times = decoder.times
                return decoded
            }
        }.get()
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

import JSONParsing

struct JSONSchema: SchemaFormat {
    /// The subschemas of the document and its references.
    ///
    /// They name each other by index.
    let nodes: [Subschema]
    let root: Int
    let text: String
    let normalizedText: String
    let recordName: String?

    init(text: String, references: [SchemaReference], limits: SchemaLimits) throws(SchemaError) {
        let document = try ExactJSON(schema: text, limits: limits)
        var compiler = JSONSchemaCompiler(limits: limits)
        root = try compiler.compile(document, references: references)
        nodes = compiler.nodes
        self.text = document.text
        normalizedText = document.sorted.text
        recordName = document["title"]?.stringValue
    }

    func incompatibilities(
        reading writer: JSONSchema,
        policy: CompatibilityPolicy,
        limits: SchemaLimits
    ) throws(SchemaError) -> [Incompatibility] {
        let comparison = JSONSchemaComparison(readers: nodes, writers: writer.nodes, limits: limits)
        return try comparison.compare(root, with: [writer.root])
    }

    func decode(
        _ payload: ArraySlice<UInt8>,
        limits: SchemaLimits
    ) throws(SchemaError) -> DecodedPayload {
        DecodedPayload(json: try validated(Array(payload), limits: limits))
    }

    func encode(
        json: [UInt8],
        messageName: String?,
        limits: SchemaLimits
    ) throws(SchemaError) -> [UInt8] {
        Array(try validated(json, limits: limits).utf8)
    }

    private func validated(_ bytes: [UInt8], limits: SchemaLimits) throws(SchemaError) -> String {
        let document = try ExactJSON(data: bytes, limits: limits)
        var validator = JSONValidator(nodes: nodes, budget: Budget(limits))
        try validator.validate(document, against: root)
        return document.text
    }
}

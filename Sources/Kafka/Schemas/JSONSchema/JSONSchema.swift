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
    /// Whether release 0.3.0 refuses the text.
    let needsLevel4: Bool
    private let fields: Set<PropertyName>
    /// Why the subschemas could not be linked; such a schema can still be stored and served.
    private let linkError: SchemaError?
    private let tagError: SchemaError?

    init(text: String, references: [SchemaReference], limits: SchemaLimits) throws(SchemaError) {
        let document = try ExactJSON(jsonSchema: text, limits: limits)
        var compiler = JSONSchemaCompiler(limits: limits)
        var root = try compiler.compile(document, references: references)
        var (nodes, linkError) = (compiler.nodes, SchemaError?.none)
        do {
            (nodes, root) = try compiler.linker.link(nodes, from: root, limits: limits)
        } catch {
            guard error.kind == .limitExceeded else { throw error }
            linkError = error
        }
        (self.nodes, self.root, self.linkError) = (nodes, root, linkError)
        self.text = document.text
        normalizedText = document.sorted.text
        recordName = document["title"]?.stringValue
        needsLevel4 = compiler.needsLevel4
        fields = Set((document["properties"]?.members ?? []).map { PropertyName($0.name) })
        tagError = compiler.tagError
    }

    func validate(limits: SchemaLimits) throws(SchemaError) {
        if let error = linkError ?? tagError { throw error }
    }

    func text(as format: TextFormat, limits: SchemaLimits) -> String { text }

    func hasTopLevelField(_ name: String) -> Bool { fields.contains(PropertyName(name)) }

    func taggedEntities(limits: SchemaLimits) throws(SchemaError) -> [TaggedEntity] {
        var budget = Budget(limits)
        return try JSONSchemaOutline(ExactJSON(schema: text, limits: limits), &budget).entities
    }

    func text(after changes: [TagChange], limits: SchemaLimits) throws(SchemaError) -> String {
        var editor = try JSONSchemaTagEditor(
            ExactJSON(schema: text, limits: limits),
            limits: limits
        )
        for change in changes { try editor.apply(change) }
        return editor.document.text
    }

    func incompatibilities(
        reading writer: JSONSchema,
        policy: CompatibilityPolicy,
        limits: SchemaLimits
    ) throws(SchemaError) -> [Incompatibility] {
        try compare(with: writer, policy == .lenient ? .lenient : .strict, limits)
    }

    func risks(
        reading writer: JSONSchema,
        limits: SchemaLimits
    ) throws(SchemaError) -> [Incompatibility] {
        let all = try compare(with: writer, .exact, limits)
        let incompatible = all.isEmpty ? [] : try compare(with: writer, .lenient, limits)
        return all.filter { !incompatible.contains($0) }
    }

    private func compare(
        with writer: JSONSchema,
        _ tolerance: JSONSchemaComparison.Tolerance,
        _ limits: SchemaLimits
    ) throws(SchemaError) -> [Incompatibility] {
        if let error = linkError ?? writer.linkError { throw error }
        return try JSONSchemaComparison(
            readers: nodes,
            writers: writer.nodes,
            tolerance: tolerance,
            limits: limits
        ).compare(root, with: [writer.root])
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
        if let linkError { throw linkError }
        let document = try ExactJSON(data: bytes, limits: limits)
        var validator = JSONValidator(nodes: nodes, budget: Budget(limits))
        try validator.validate(document, against: root)
        return document.text
    }
}

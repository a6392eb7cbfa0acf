import Schemas

/// The queries that decisions make on parsed schemas.
///
/// A call whose result is not among the request's findings requests a job, and throws.
extension SchemaIndex {
    /// The text that would be stored, and the fingerprints of it and of the text as it is.
    func form(
        of content: SchemaContent,
        normalized: Bool,
        in state: RegistryState
    ) throws(RegistryError) -> (text: String, fingerprints: [[UInt8]]) {
        try result(normalized ? "normalized form" : "form", about: source(of: content, in: state)) {
            source,
            parser in
            var stored = content
            let fingerprint: [UInt8]
            do {
                let schema = try parser.parse(source)
                stored.text = normalized ? schema.normalizedText : schema.text
                fingerprint = content.fingerprint(of: schema)
            }
            // The index knows a version by what its stored text parses to.
            let printed = SchemaSource(stored, references: source.references)
            guard printed != source else { return (stored.text, [fingerprint]) }
            return (stored.text, [fingerprint, stored.fingerprint(of: try parser.parse(printed))])
        }
    }

    /// The result of `body` on the parsed schema, computed on another thread.
    ///
    /// Within one request, `name` and `content` must determine the result.
    func derive<Value: Sendable>(
        _ name: String,
        from content: SchemaContent,
        in state: RegistryState,
        _ body: @escaping @Sendable (Schema) throws -> Value
    ) throws(RegistryError) -> Value {
        try result(name, about: source(of: content, in: state)) { try body($1.parse($0)) }
    }

    private func result<Value: Sendable>(
        _ name: String,
        about source: SchemaSource,
        _ body: @escaping @Sendable (SchemaSource, inout SchemaParser) throws -> Value
    ) throws(RegistryError) -> Value {
        let question = SchemaFindings.Question(name: name, source: source)
        if let known = try findings.values[question]?.get() {
            guard let value = known as? Value else {
                preconditionFailure("'\(name)' names both \(type(of: known)) and \(Value.self)")
            }
            return value
        }
        throw need(
            SchemaJob(kind: source.isSmall ? .smallParse : .largeParse) { [cache, findings] in
                guard findings.values[question] == nil else { return }
                var parser = SchemaParser(cache: cache, spentBytes: findings.spentBytes)
                findings.values[question] = Result { try body(source, &parser) }.mapError {
                    $0 as? RegistryError ?? RegistryError(.invalidSchema, "Invalid schema: \($0)")
                }
                findings.spentBytes = parser.spentBytes
            }
        )
    }
}

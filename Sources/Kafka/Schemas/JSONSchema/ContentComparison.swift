/// Compares what one subschema of a reader says about properties and items with what a writer may write.
///
/// A class, because copies of `reader` would fill the stack of the recursion.
final class ContentComparison {
    private let comparison: JSONSchemaComparison
    private let reader: Subschema
    private let written: WrittenValues

    init(comparison: JSONSchemaComparison, reader: Subschema, written: WrittenValues) {
        self.comparison = comparison
        self.reader = reader
        self.written = written
    }

    private var unevaluated: UnevaluatedComparison { .init(comparison: comparison) }

    func compareProperties() throws(SchemaError) -> [Incompatibility] {
        var found = try compareNamedProperties()
        try found.add(compareRequired(), &comparison.budget)
        try found.add(compareDependenciesAndNames(), &comparison.budget)
        try found.add(compareOtherProperties(), within: "*", &comparison.budget)
        try found.add(unevaluated.compareProperties(reader, written), &comparison.budget)
        return found
    }

    private func compareNamedProperties() throws(SchemaError) -> [Incompatibility] {
        var found: [Incompatibility] = []
        var declared = PropertyTable<Void>()
        for (name, _) in written.parts.flatMap(\.properties.entries) {
            try comparison.budget.spend(reading: name)
            declared.add(name, ())
        }
        let added = reader.properties.entries.map(\.name)
        for name in declared.entries.map(\.name) + added.filter({ declared[$0] == nil }) {
            try found.add(
                compare(property: name, isDeclared: declared[name] != nil),
                within: name,
                &comparison.budget
            )
        }
        return found
    }

    private func compareRequired() throws(SchemaError) -> [Incompatibility] {
        var found: [Incompatibility] = []
        for (name, _) in reader.required.entries {
            try comparison.budget.spend((1 + written.parts.count) * (1 + name.utf8.count / 64))
            if written.parts.contains(where: { $0.required[name] != nil }) { continue }
            let hasDefault =
                reader.properties[name].map { comparison.readers[$0].hasDefault } == true
            if hasDefault, comparison.tolerance != .exact { continue }
            try found.add(
                hasDefault ? Self.requiredWithDefault : Self.required,
                within: name,
                &comparison.budget
            )
        }
        return found
    }

    private static let required = [Incompatibility](
        "REQUIRED_ATTRIBUTE_ADDED",
        "the reader requires it and has no default, and the writer may leave it out"
    )

    private static let requiredWithDefault = [Incompatibility](
        "REQUIRED_ATTRIBUTE_WITH_DEFAULT_ADDED",
        "the writer may leave it out, and a reader that validates without filling in defaults then fails"
    )

    private func compareDependenciesAndNames() throws(SchemaError) -> [Incompatibility] {
        var found: [Incompatibility] = []
        for (name, schema) in reader.dependencies.entries
        where try !written.schemas(ofProperty: name, &comparison.budget).contains(Subschema.nothing)
        {
            var objects = written
            objects.types = .object
            let theirs = written.parts.compactMap { $0.dependencies[name] }
            try found.add(
                comparison.compare(schema, with: theirs, and: objects),
                &comparison.budget
            )
        }
        if let schema = reader.propertyNames {
            var strings = WrittenValues()
            strings.types = .string
            let theirs = written.parts.compactMap(\.propertyNames)
            try found.add(
                comparison.compare(schema, with: theirs, and: strings),
                within: "(names)",
                &comparison.budget
            )
        }
        return found
    }

    private func compare(
        property name: String,
        isDeclared: Bool
    ) throws(SchemaError) -> [Incompatibility] {
        var found: [Incompatibility] = []
        for schema in try reader.schemas(ofProperty: name, &comparison.budget) {
            let theirs = try written.schemas(ofProperty: name, &comparison.budget)
            let reasons = try comparison.compare(schema, with: theirs)
            guard !reasons.isEmpty else { continue }
            let isRemoved = schema == Subschema.nothing && reader.properties[name] == nil
            let isAdded = !isDeclared && theirs.allSatisfy { $0 == Subschema.anything }
            if isRemoved || isAdded, comparison.isLenient(toward: written) { continue }
            if isRemoved { return Self.removed }
            if isAdded {
                return .init(
                    "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL",
                    "the reader constrains it, and the writer allows any value there; properties can be "
                        + "added where the writer has \"additionalProperties\": false"
                )
            }
            try found.add(reasons, &comparison.budget)
        }
        return found
    }

    static let removed = [Incompatibility](
        "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
        "the writer has this property, and the reader allows no others than its own"
    )

    /// The properties that neither schema names.
    private func compareOtherProperties() throws(SchemaError) -> [Incompatibility] {
        var found: [Incompatibility] = []
        let patterns = written.parts.flatMap(\.patternProperties)
        let cost = patterns.reduce(0) { $0 + $1.pattern.comparisonSteps }
        try comparison.budget.spend(cost * (1 + reader.patternProperties.count))
        for (pattern, schema) in reader.patternProperties {
            let same = patterns.filter { $0.pattern.isSame(as: pattern) }.map(\.schema)
            let reasons =
                try same.isEmpty
                ? compareUnnamed(schema, except: []) : comparison.compare(schema, with: same)
            try found.add(reasons, &comparison.budget)
        }
        guard let additional = reader.additionalProperties else { return found }
        let reasons = try compareUnnamed(
            additional,
            except: reader.patternProperties.map(\.pattern)
        )
        guard additional == Subschema.nothing, !reasons.isEmpty else { return found + reasons }
        return found + Self.closed
    }

    static let closed = [Incompatibility](
        "ADDITIONAL_PROPERTIES_REMOVED",
        "the writer allows properties that it does not name, and the reader does not"
    )

    /// One part of the writer suffices, if `schema` allows all that it does for properties without a name.
    private func compareUnnamed(
        _ schema: Int,
        except handled: [SchemaPattern]
    ) throws(SchemaError) -> [Incompatibility] {
        var choices = written.parts.compactMap { part in
            part.additionalProperties.map { (rest: $0, patterns: part.patternProperties) }
        }
        if choices.isEmpty {
            let rest =
                written.isUnconditional
                ? written.parts.compactMap(\.unevaluatedProperties).first : nil
            choices = [(rest ?? Subschema.anything, written.parts.flatMap(\.patternProperties))]
        }
        if comparison.isLenient(toward: written),
            schema == Subschema.nothing || choices.allSatisfy({ $0.rest == Subschema.anything })
        {
            return []
        }
        var found: [Incompatibility] = []
        for (rest, patterns) in choices {
            found = try comparison.compare(schema, with: [rest])
            for (pattern, theirs) in patterns
            where found.isEmpty && !handled.contains(where: pattern.isSame) {
                found = try comparison.compare(schema, with: [theirs])
            }
            if found.isEmpty { break }
        }
        return found
    }

    func compareItems() throws(SchemaError) -> [Incompatibility] {
        var found: [Incompatibility] = []
        let most = written.counts(\.itemCount).maximum
        let prefix = (written.parts + [reader]).map(\.prefixItems.count).max() ?? 0
        for position in 0...prefix where position < most {
            guard let schema = reader.item(at: position) else { break }
            try comparison.budget.spend(written.parts.count)
            let reasons = try comparison.compare(schema, with: written.schemas(ofItem: position))
            try found.add(
                reasons,
                within: position == prefix ? "*" : "\(position)",
                &comparison.budget
            )
        }
        try found.add(unevaluated.compareItems(reader, written), within: "*", &comparison.budget)
        guard let (schema, count) = reader.contains else { return found }
        for theirs in written.parts.compactMap(\.contains)
        where theirs.count.minimum >= count.minimum && theirs.count.maximum <= count.maximum {
            guard try comparison.compare(schema, with: [theirs.schema]).isEmpty else { continue }
            if count.maximum == .max { return found }
            if try comparison.isCovered(schema, by: theirs.schema) { return found }
        }
        return found
            + .init(
                "CONTAINS_NARROWED",
                "the reader's \"contains\" refuses arrays that the writer allows"
            )
    }

}

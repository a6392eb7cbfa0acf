/// Compares a reader's `unevaluatedProperties` and `unevaluatedItems` with what a writer may write.
///
/// A property or an item counts as evaluated if any subschema of the same value names it, whatever
/// the condition. One part of the writer that bounds the others suffices.
struct UnevaluatedComparison {
    let comparison: JSONSchemaComparison
    /// If false, only `allOf` and `$ref` lead to the subschemas of the same value.
    private var followsConditions = true

    init(comparison: JSONSchemaComparison) { self.comparison = comparison }

    func compareProperties(
        _ reader: Subschema,
        _ written: WrittenValues
    ) throws(SchemaError) -> [Incompatibility] {
        try withRisks { way throws(SchemaError) in try way.compareOtherProperties(reader, written) }
    }

    func compareItems(
        _ reader: Subschema,
        _ written: WrittenValues
    ) throws(SchemaError) -> [Incompatibility] {
        try withRisks { way throws(SchemaError) in try way.compareOtherItems(reader, written) }
    }

    /// The reader may evaluate only conditionally what the writer always evaluates.
    private func withRisks(
        _ compare: (UnevaluatedComparison) throws(SchemaError) -> [Incompatibility]
    ) throws(SchemaError) -> [Incompatibility] {
        let found = try compare(self)
        guard found.isEmpty, comparison.tolerance == .exact else { return found }
        var unconditional = self
        unconditional.followsConditions = false
        return try compare(unconditional).map {
            Incompatibility(
                rule: "EVALUATED_UNDER_CONDITION",
                path: $0.path,
                reason:
                    "the reader allows it only where a branch or a condition that names it holds"
            )
        }
    }

    private func compareOtherProperties(
        _ reader: Subschema,
        _ written: WrittenValues
    ) throws(SchemaError) -> [Incompatibility] {
        guard let schema = reader.unevaluatedProperties else { return [] }
        let mine = try applying(with: reader, of: comparison.readers)
        guard reader.additionalProperties == nil,
            mine.dropFirst().allSatisfy({ Self.otherProperties($0) == nil })
        else { return [] }
        let bounding = written.parts.filter { Self.otherProperties($0) != nil }
        if comparison.isLenient(toward: written),
            schema == Subschema.nothing
                || bounding.allSatisfy({ Self.otherProperties($0) == Subschema.anything })
        {
            return []
        }
        var found: [Incompatibility] = []
        for part in bounding.isEmpty
            ? [Subschema(additionalProperties: Subschema.anything)] : bounding
        {
            found = try compare(schema, evaluatedBy: mine, propertiesOf: part)
            if found.isEmpty { break }
        }
        return found
    }

    private static func otherProperties(_ node: Subschema) -> Int? {
        node.additionalProperties ?? node.unevaluatedProperties
    }

    private func compare(
        _ schema: Int,
        evaluatedBy mine: [Subschema],
        propertiesOf writer: Subschema
    ) throws(SchemaError) -> [Incompatibility] {
        var found: [Incompatibility] = []
        var unnamed: [Int] = []
        let patterns = mine.flatMap(\.patternProperties).map(\.pattern)
        try comparison.budget.spend(mine.count + patterns.count)
        for part in try applying(with: writer, of: comparison.writers) {
            for (name, theirs) in part.properties.entries where try !isEvaluated(name, by: mine) {
                let reasons = try comparison.compare(schema, with: [theirs])
                let isRemoved = schema == Subschema.nothing && !reasons.isEmpty
                try found.add(
                    isRemoved ? ContentComparison.removed : reasons,
                    within: name,
                    &comparison.budget
                )
            }
            for (pattern, theirs) in part.patternProperties {
                try comparison.budget.spend(patterns.count * pattern.comparisonSteps)
                if !patterns.contains(where: pattern.isSame) { unnamed.append(theirs) }
            }
            if let others = Self.otherProperties(part) { unnamed.append(others) }
            if let uri = part.metaSchema {
                try comparison.budget.spend(mine.count * (1 + uri.utf8.count / 64))
                if !mine.contains(where: { $0.metaSchema == uri }) {
                    unnamed.append(Subschema.anything)
                }
            }
        }
        for theirs in unnamed {
            let reasons = try comparison.compare(schema, with: [theirs])
            let isClosed = schema == Subschema.nothing && !reasons.isEmpty
            try found.add(
                isClosed ? ContentComparison.closed : reasons,
                within: "*",
                &comparison.budget
            )
        }
        return found
    }

    private func isEvaluated(_ name: String, by mine: [Subschema]) throws(SchemaError) -> Bool {
        for own in mine where try !own.schemas(ofProperty: name, &comparison.budget).isEmpty {
            return true
        }
        return false
    }

    private func compareOtherItems(
        _ reader: Subschema,
        _ written: WrittenValues
    ) throws(SchemaError) -> [Incompatibility] {
        guard let schema = reader.unevaluatedItems else { return [] }
        let mine = try applying(with: reader, of: comparison.readers)
        guard reader.items == nil, mine.dropFirst().allSatisfy({ Self.otherItems($0) == nil })
        else { return [] }
        let evaluated = mine.map(\.prefixItems.count).max() ?? 0
        let readsContained = mine.contains { $0.contains != nil }
        let bounding = written.parts.filter { Self.otherItems($0) != nil }
        var found: [Incompatibility] = []
        for writer in bounding.isEmpty ? [Subschema(items: Subschema.anything)] : bounding {
            found = []
            for part in try applying(with: writer, of: comparison.writers) {
                try comparison.budget.spend(part.prefixItems.count)
                let others = [Self.otherItems(part), readsContained ? nil : part.contains?.schema]
                for theirs in part.prefixItems.dropFirst(evaluated) + others.compactMap({ $0 })
                where found.isEmpty {
                    found = try comparison.compare(schema, with: [theirs])
                }
            }
            if found.isEmpty { break }
        }
        return found
    }

    private static func otherItems(_ node: Subschema) -> Int? {
        node.items ?? node.unevaluatedItems
    }

    /// `start`, then all subschemas that may apply to the same value.
    private func applying(
        with start: Subschema,
        of nodes: [Subschema]
    ) throws(SchemaError) -> [Subschema] {
        var (all, seen, next) = ([start], Set<Int>(), 0)
        while next < all.count {
            let node = all[next]
            next += 1
            var inner = node.allOf
            if followsConditions {
                inner +=
                    (node.alternatives?.branches ?? []) + node.dependencies.entries.map(\.value)
                if let (test, then, otherwise) = node.conditional {
                    inner += [test, then, otherwise]
                }
            }
            try comparison.budget.spend(1 + inner.count + node.patternProperties.count)
            for index in inner where seen.insert(index).inserted { all.append(nodes[index]) }
        }
        return all
    }
}

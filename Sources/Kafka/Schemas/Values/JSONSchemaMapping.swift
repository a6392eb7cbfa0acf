import JSONParsing

/// The `ValueType`s of JSON Schema's subschemas.
///
/// The reader checks each value against its type, so a type that is too narrow loses nothing.
struct JSONSchemaMapping: ValueMapping {
    /// Subschemas that all apply.
    typealias Source = [Int]

    enum Step: Sendable {
        case boolean, long, double, string, list, map, json
        /// With the position of each property.
        case record(PropertyTable<Int>)
    }

    /// What the subschemas of a `Source` say together.
    private struct Summary {
        var types = JSONTypes.all
        /// The subschemas that describe properties or items.
        var containers: [Int] = []
        /// Whether alternatives describe properties or items in several ways.
        var hasVariants = false
        var visited: Set<Int> = []
    }

    let nodes: [Subschema]

    func textStep(for source: Source) -> Step { .json }

    func outline(of source: Source, _ budget: inout Budget) throws(SchemaError) -> Outline? {
        var summary = Summary()
        for index in source { try add(index, to: &summary, depth: 0, &budget) }
        let containers = summary.containers.map { nodes[$0] }
        var types = summary.types.subtracting(.null)
        // Many schemas have `properties` or `items`, and leave out the `type` that they mean.
        if summary.types == .all, let first = containers.first {
            types = first.items == nil ? .object : .array
        }
        var outline: Outline?
        switch types {
        case .boolean: return Outline(.boolean, .leaf(.boolean))
        case .integer: return Outline(.long, .leaf(.long))
        case .number, .fraction: return Outline(.double, .leaf(.double))
        case .string, []: return Outline(.string, .leaf(.string))
        case .array where containers.allSatisfy(\.prefixItems.isEmpty):
            let items = containers.compactMap(\.items)
            outline = items.isEmpty ? nil : Outline(.list, .list(items))
        case .object: outline = try object(containers, &budget)
        default: break
        }
        outline?.identity = Set(summary.containers)
        return summary.hasVariants ? nil : outline
    }

    private func object(
        _ containers: [Subschema],
        _ budget: inout Budget
    ) throws(SchemaError) -> Outline? {
        var (positions, sources) = (PropertyTable<Int>(), [Source]())
        for (name, schema) in containers.lazy.flatMap(\.properties.entries) {
            try budget.spend(reading: name)
            if let position = positions[name] {
                sources[position].append(schema)
            } else {
                positions.add(name, sources.count)
                sources.append([schema])
            }
        }
        guard sources.isEmpty else {
            let fields = zip(positions.entries, sources).map {
                Outline.Field(name: $0.name, source: $1)
            }
            return Outline(.record(positions), .record(fields))
        }
        let values = containers.compactMap(\.additionalProperties)
            .filter { $0 != Subschema.anything && $0 != Subschema.nothing }
        guard !values.isEmpty, containers.allSatisfy(\.patternProperties.isEmpty) else {
            return nil
        }
        // No type at all gives a string.
        return Outline(.map, .map(key: [Subschema.nothing], value: values))
    }

    private func add(
        _ index: Int,
        to summary: inout Summary,
        depth: Int,
        _ budget: inout Budget
    ) throws(SchemaError) {
        try budget.spend(depth: depth)
        guard summary.visited.insert(index).inserted else { return }
        let node = nodes[index]
        summary.types.formIntersection(node.types)
        if let allowed = node.values {
            try budget.spend(allowed.comparisonSteps)
            summary.types.formIntersection(JSONTypes(allowed.values.map(JSONTypes.of)))
        }
        if !node.properties.entries.isEmpty || !node.patternProperties.isEmpty
            || !node.prefixItems.isEmpty || node.items != nil || node.additionalProperties != nil
        {
            summary.containers.append(index)
        }
        for part in node.allOf { try add(part, to: &summary, depth: depth + 1, &budget) }
        guard let branches = node.alternatives?.branches else { return }
        var (types, others) = (JSONTypes(), [Summary]())
        for branch in branches {
            var inner = Summary()
            try add(branch, to: &inner, depth: depth + 1, &budget)
            types.formUnion(inner.types)
            if !inner.types.isSubset(of: .null) { others.append(inner) }
        }
        summary.types.formIntersection(types)
        if others.count == 1 {
            summary.containers += others[0].containers
            summary.hasVariants = summary.hasVariants || others[0].hasVariants
        } else if others.contains(where: { $0.hasVariants || !$0.containers.isEmpty }) {
            summary.hasVariants = true
        }
    }
}

/// Resolves the references that depend on the path from the root to a subschema.
///
/// A dynamic reference means the anchor of the outermost resource on that path. Each subschema is
/// copied for each such meaning, so that validation and comparison see only static references.
struct JSONSchemaLinker {
    /// The subschemas of dynamic anchors, by name.
    typealias Anchors = [PropertyName: Int]

    private struct Copy: Hashable {
        let node: Int
        /// An index into the list of the different `Anchors` that are in force.
        let scope: Int
    }

    /// For each resource.
    var anchors: [Int: Anchors] = [:]
    /// The resource of each subschema that is written as an object.
    var resources: [Int: Int] = [:]
    /// For each subschema, whose `allOf` has the static target at `position`.
    var dynamicReferences: [Int: (anchor: PropertyName, position: Int)] = [:]
    /// Invalid definitions, which do no harm while nothing uses them.
    var errors: [Int: SchemaError] = [:]

    func link(
        _ nodes: [Subschema],
        from root: Int,
        limits: SchemaLimits
    ) throws(SchemaError) -> (nodes: [Subschema], root: Int) {
        guard !dynamicReferences.isEmpty || !errors.isEmpty else { return (nodes, root) }
        let names = Set(dynamicReferences.values.map(\.anchor))
        var budget = Budget(limits)
        var (scopes, scopeIndexes) = ([Anchors()], [Anchors(): 0])
        var copies = [Subschema.anything, Subschema.nothing].map { Copy(node: $0, scope: 0) }
        var indexes: [Copy: Int] = [:]

        func enter(_ node: Int, from outer: Copy?) throws(SchemaError) -> Int {
            try budget.spend()
            guard node > Subschema.nothing else { return node }
            var scope = outer?.scope ?? 0
            if let resource = resources[node], resource != outer.flatMap({ resources[$0.node] }),
                let own = anchors[resource]
            {
                try budget.spend(own.keys.reduce(0) { $0 + 1 + $1.text.utf8.count / 64 })
                try budget.spend(scopes[scope].keys.reduce(0) { $0 + 1 + $1.text.utf8.count / 64 })
                let merged = scopes[scope].merging(own.filter { names.contains($0.key) }) {
                    outer,
                    _ in outer
                }
                scope = scopeIndexes[merged] ?? scopes.count
                if scopeIndexes.updateValue(scope, forKey: merged) == nil { scopes.append(merged) }
            }
            let copy = Copy(node: node, scope: scope)
            if let known = indexes[copy] { return known }
            guard copies.count < limits.subschemas else {
                throw .limit(
                    "the schema has more than \(limits.subschemas) subschemas once its dynamic "
                        + "references are resolved"
                )
            }
            indexes[copy] = copies.count
            copies.append(copy)
            return copies.count - 1
        }

        let linkedRoot = try enter(root, from: nil)
        var linked: [Subschema] = []
        while linked.count < copies.count {
            let copy = copies[linked.count]
            if let error = errors[copy.node] { throw error }
            var node = nodes[copy.node]
            if let (anchor, position) = dynamicReferences[copy.node] {
                try budget.spend(reading: anchor.text)
                node.allOf[position] = scopes[copy.scope][anchor] ?? node.allOf[position]
            }
            try node.replaceSubschemas { inner throws(SchemaError) in try enter(inner, from: copy) }
            linked.append(node)
        }
        return (linked, linkedRoot)
    }
}

extension Subschema {
    fileprivate mutating func replaceSubschemas(
        _ replace: (Int) throws(SchemaError) -> Int
    ) throws(SchemaError) {
        let lists: [WritableKeyPath<Subschema, [Int]>] = [\.allOf, \.prefixItems]
        for list in lists { self[keyPath: list] = try self[keyPath: list].map(replace) }
        let singles: [WritableKeyPath<Subschema, Int?>] = [
            \.not, \.items, \.unevaluatedItems, \.additionalProperties, \.unevaluatedProperties,
            \.propertyNames,
        ]
        for single in singles { self[keyPath: single] = try self[keyPath: single].map(replace) }
        if let (branches, isExclusive) = alternatives {
            alternatives = (try branches.map(replace), isExclusive)
        }
        if let (test, then, otherwise) = conditional {
            conditional = try (replace(test), replace(then), replace(otherwise))
        }
        if let (schema, count) = contains { contains = (try replace(schema), count) }
        for index in patternProperties.indices {
            patternProperties[index].schema = try replace(patternProperties[index].schema)
        }
        try properties.replaceValues(replace)
        try dependencies.replaceValues(replace)
    }
}

import JSONParsing

/// Checks a document against a JSON Schema, and throws at the first violation.
///
/// `format` is not checked.
struct JSONValidator {
    /// The positions of the items or members that a subschema has looked at, for `unevaluated*`.
    private typealias Evaluated = [Int]

    /// Nested subschemas for each level of the limit: a recursive schema takes one for its `$ref`.
    private static let perLevel = 2

    private let nodes: [Subschema]
    var budget: Budget
    private var depth: Int

    init(nodes: [Subschema], budget: Budget, depth: Int = 0) {
        self.depth = depth * Self.perLevel
        self.nodes = nodes
        self.budget = budget
    }

    mutating func validate(_ json: ExactJSON, against index: Int) throws(SchemaError) {
        _ = try check(json, index)
    }

    /// `nil` if the value does not fit.
    ///
    /// A limit is no verdict, and is thrown.
    private mutating func attempt(_ json: ExactJSON, _ index: Int) throws(SchemaError) -> Evaluated?
    {
        do { return try check(json, index) } catch {
            guard error.kind == .invalidData else { throw error }
            return nil
        }
    }

    private mutating func check(_ json: ExactJSON, _ index: Int) throws(SchemaError) -> Evaluated {
        depth += 1
        defer { depth -= 1 }
        try budget.spend(depth: depth / Self.perLevel)
        guard index != Subschema.anything else { return [] }
        if case .number(let digits) = json { try budget.spend(digits.utf8.count / 16) }
        let node = nodes[index]
        if let uri = node.metaSchema {
            throw .limit(
                "a value of the meta-schema json-schema.org/\(excerpt(uri)) cannot be checked; "
                    + "register the meta-schema and add it as a reference"
            )
        }
        guard node.types.contains(.of(json)) else {
            throw .data(
                node.types.isEmpty
                    ? "no value is allowed here" : "expected \(node.types), found \(json.summary)"
            )
        }
        if let values = node.values, !values.keys.contains(try ValueSet.key(of: json, &budget)) {
            throw .data("\(json.summary) is not among the allowed values")
        }
        var evaluated = try checkCombinations(json, node)
        switch json {
        case .number(let digits): try check(number: digits, node)
        case .string(let text): try check(string: text, node)
        case .array(let items): try check(items: items, node, &evaluated)
        case .object(let members): try check(members: members, node, &evaluated)
        case .null, .bool: break
        }
        try budget.spend(evaluated.count / 16)
        return evaluated
    }

    private mutating func checkCombinations(
        _ json: ExactJSON,
        _ node: Subschema
    ) throws(SchemaError) -> Evaluated {
        var evaluated: Evaluated = []
        for part in node.allOf { evaluated += try check(json, part) }
        if let (branches, isExclusive) = node.alternatives {
            var matches = 0
            for branch in branches {
                guard let positions = try attempt(json, branch) else { continue }
                matches += 1
                evaluated += positions
            }
            guard isExclusive ? matches == 1 : matches > 0 else {
                throw .data(
                    "\(json.summary) fits \(matches) of the schemas of \(isExclusive ? "oneOf" : "anyOf")"
                )
            }
        }
        if let not = node.not, try attempt(json, not) != nil {
            throw .data("\(json.summary) fits the schema of \"not\"")
        }
        if let (test, then, otherwise) = node.conditional {
            let passed = try attempt(json, test)
            evaluated += try (passed ?? []) + check(json, passed == nil ? otherwise : then)
        }
        return evaluated
    }

    private mutating func check(number digits: String, _ node: Subschema) throws(SchemaError) {
        guard node.minimum != nil || node.maximum != nil || node.multipleOf != nil else { return }
        let number = DecimalNumber(digits)
        if let bound = node.minimum,
            bound.isExclusive ? number <= bound.value : number < bound.value
        {
            throw try refusal(digits, bound.isExclusive ? "not above" : "below", bound.value)
        }
        if let bound = node.maximum,
            bound.isExclusive ? number >= bound.value : number > bound.value
        {
            throw try refusal(digits, bound.isExclusive ? "not below" : "above", bound.value)
        }
        if let divisor = node.multipleOf, !number.isMultiple(of: divisor) {
            throw try refusal(digits, "not a multiple of", divisor)
        }
    }

    private mutating func refusal(
        _ digits: String,
        _ relation: String,
        _ bound: DecimalNumber
    ) throws(SchemaError) -> SchemaError {
        try budget.spend(bound.digits.count / 16)
        return .data("\(excerpt(digits)) is \(relation) \(excerpt(bound.description))")
    }

    private mutating func check(string text: String, _ node: Subschema) throws(SchemaError) {
        if node.length.minimum > 0 || node.length.maximum < text.utf8.count {
            try budget.spend(reading: text)
            try Self.check(text.unicodeScalars.count, "characters", node.length)
        }
        if let pattern = node.pattern, try !pattern.matches(text, &budget) {
            throw .data("\(ExactJSON.string(text).summary) does not match \(excerpt(pattern.text))")
        }
    }

    private mutating func check(
        items: [ExactJSON],
        _ node: Subschema,
        _ evaluated: inout Evaluated
    ) throws(SchemaError) {
        try Self.check(items.count, "items", node.itemCount)
        if node.uniqueItems, try ValueSet(items, &budget).keys.count < items.count {
            throw .data("the items are not unique")
        }
        if let (schema, count) = node.contains {
            let before = evaluated.count
            for position in items.indices where try attempt(items[position], schema) != nil {
                evaluated.append(position)
            }
            try Self.check(evaluated.count - before, "items that fit \"contains\"", count)
        }
        let done = node.unevaluatedItems == nil ? [] : Set(evaluated)
        for (position, item) in items.enumerated() {
            guard let schema = node.item(at: position) ?? node.unevaluatedItems else { break }
            if node.item(at: position) == nil, done.contains(position) { continue }
            do { try validate(item, against: schema) } catch { throw error.within(position) }
            evaluated.append(position)
        }
    }

    private mutating func check(
        members: [(name: String, value: ExactJSON)],
        _ node: Subschema,
        _ evaluated: inout Evaluated
    ) throws(SchemaError) {
        try Self.check(members.count, "properties", node.propertyCount)
        var required = 0
        for (name, _) in members {
            try budget.spend(name.utf8.count / 64 + 1)
            if node.required[name] != nil { required += 1 }
            if let schema = node.dependencies[name] {
                evaluated += try check(.object(members), schema)
            }
        }
        if required < node.required.entries.count {
            let present = Set(members.map { PropertyName($0.name) })
            for (name, _) in node.required.entries where !present.contains(PropertyName(name)) {
                try budget.spend(reading: name)
                throw SchemaError.data("the property is required").within(name)
            }
        }
        let done = node.unevaluatedProperties == nil ? [] : Set(evaluated)
        for (position, (name, value)) in members.enumerated() {
            do {
                if let schema = node.propertyNames { try validate(.string(name), against: schema) }
                var schemas = try node.schemas(ofProperty: name, &budget)
                if schemas.isEmpty, let rest = node.unevaluatedProperties, !done.contains(position)
                {
                    schemas = [rest]
                }
                for schema in schemas { try validate(value, against: schema) }
                if !schemas.isEmpty { evaluated.append(position) }
            } catch {
                throw error.within(name)
            }
        }
    }

    private static func check(
        _ count: Int,
        _ what: String,
        _ allowed: Subschema.Counts
    ) throws(SchemaError) {
        if count < allowed.minimum {
            throw .data("expected at least \(allowed.minimum) \(what), found \(count)")
        }
        if count > allowed.maximum {
            throw .data("expected at most \(allowed.maximum) \(what), found \(count)")
        }
    }
}

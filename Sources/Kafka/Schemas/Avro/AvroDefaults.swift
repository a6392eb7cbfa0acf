import JSONParsing

/// Checks defaults as Avro's Java library does when it parses: by the kind of JSON value alone.
///
/// So a string passes for any enum or fixed. `AvroEncoder` finds out whether a default can be used.
struct AvroDefaults {
    let definitions: [AvroDefinition]
    var budget: Budget

    mutating func validate() throws(SchemaError) {
        for definition in definitions {
            for field in definition.fields {
                guard let value = field.defaultValue, try !fitsDefault(of: field, depth: 0)
                else { continue }
                let remedy = value.isNull ? #", or make the type a union with "null""# : ""
                throw SchemaError.schema(
                    "the default of this field of \(excerpt(definition.name.full)) is "
                        + "\(value.summary), which is no value of its type "
                        + "\(excerpt(field.type.label(in: definitions))); change it\(remedy)"
                ).within(field.name)
            }
        }
    }

    private mutating func fitsDefault(of field: AvroField, depth: Int) throws(SchemaError) -> Bool {
        guard let value = field.effectiveDefault else { return false }
        // Only here is a number without a JSON form allowed, not within a union or an array.
        switch (field.type, value.stringValue) {
        case (.primitive(.float, _, _), let text?), (.primitive(.double, _, _), let text?):
            try budget.spend()
            return ["NaN", "Infinity", "-Infinity"].contains(text)
        default: return try fits(value, field.type, depth: depth)
        }
    }

    private mutating func fits(
        _ value: ExactJSON,
        _ type: AvroType,
        depth: Int
    ) throws(SchemaError) -> Bool {
        try budget.spend(depth: depth)
        if case .number(let digits) = value { try budget.spend(digits.utf8.count / 64) }
        switch (type, value) {
        case (.primitive(.null, _, _), .null), (.primitive(.boolean, _, _), .bool),
            (.primitive(.float, _, _), .number), (.primitive(.double, _, _), .number),
            (.primitive(.string, _, _), .string), (.primitive(.bytes, _, _), .string):
            return true
        case (.primitive(.int, _, _), .number(let digits)): return Int32(digits) != nil
        case (.primitive(.long, _, _), .number(let digits)): return Int64(digits) != nil
        case (.array(let type, _), .array(let items)):
            for item in items where try !fits(item, type, depth: depth + 1) { return false }
            return true
        case (.map(let type, _), .object(let members)):
            for (_, item) in members where try !fits(item, type, depth: depth + 1) { return false }
            return true
        case (.union(let branches), _):
            for branch in branches where try fits(value, branch, depth: depth) { return true }
            return false
        case (.named(let index), _):
            guard case .record(let fields, let positions) = definitions[index].shape else {
                return value.stringValue != nil
            }
            guard let members = value.members else { return false }
            try budget.spend(members.count)
            var given: [Int: ExactJSON] = [:]
            for (name, item) in members {
                if let position = positions.position(of: name) { given[position] = item }
            }
            for (position, field) in fields.enumerated() {
                let isValid =
                    if let item = given[position] {
                        try fits(item, field.type, depth: depth + 1)
                    } else {
                        try fitsDefault(of: field, depth: depth + 1)
                    }
                guard isValid else { return false }
            }
            return true
        default: return false
        }
    }
}

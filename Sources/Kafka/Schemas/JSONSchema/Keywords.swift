import JSONParsing

/// Reads the keywords of a JSON Schema whose values are not schemas.
struct Keywords {
    private let location: SchemaLocation

    init(_ location: SchemaLocation) { self.location = location }

    func read(into node: inout Subschema, scope: SchemaLocation.Scope) throws(SchemaError) {
        node.types = try types()
        node.minimum = try bound("minimum", "exclusiveMinimum", in: scope, isTighter: >)
        node.maximum = try bound("maximum", "exclusiveMaximum", in: scope, isTighter: <)
        let digits = DecimalNumber.maxDivisorDigits
        node.multipleOf = try value("multipleOf", "a number above 0 with at most \(digits) digits")
        {
            Self.number($0).flatMap { $0 > .zero && $0.digits.count <= digits ? $0 : nil }
        }
        node.length = try counts("Length")
        node.itemCount = try counts("Items")
        node.propertyCount = try counts("Properties")
        node.uniqueItems = try value("uniqueItems", "a boolean", \.boolValue) ?? false
        let required = try array("required") ?? []
        do { node.required = try Self.names(required) } catch { throw error.within("required") }
    }

    /// Whether `exclusiveMinimum` or `exclusiveMaximum` is written as in draft 4.
    func hasBooleanBound(_ keyword: String) -> Bool { location[keyword]?.json.boolValue != nil }

    /// Equal for subschemas that constrain a simple type alike; `nil` for any other.
    var simpleForm: PropertyName? {
        guard location["type"] != nil else { return nil }
        var form = ""
        for (name, value) in location.json.members ?? [] {
            switch name {
            case "title", "description", "format", "examples", "$comment", "connect.index",
                "connect.type":
                continue
            case "default": form += "default,"
            case "type", "minLength", "maxLength", "pattern", "minimum", "maximum", "multipleOf":
                form += name + value.text + ","
            default: return nil
            }
        }
        return PropertyName(form)
    }

    func string(_ keyword: String) throws(SchemaError) -> String? {
        try value(keyword, "a string", \.stringValue)
    }

    func array(_ keyword: String) throws(SchemaError) -> [ExactJSON]? {
        try value(keyword, "an array", \.arrayValue)
    }

    /// A pair such as `minItems` and `maxItems`.
    func counts(_ suffix: String, atLeast: Int = 0) throws(SchemaError) -> Subschema.Counts {
        func count(_ keyword: String) throws(SchemaError) -> Int? {
            try value(keyword, "an integer from 0") {
                guard let number = Self.number($0), number.isInteger, !number.isNegative else {
                    return nil
                }
                return Int(clamping: number.scaled(by: 0) ?? .max)
            }
        }
        return try .init(
            minimum: count("min" + suffix) ?? atLeast,
            maximum: count("max" + suffix) ?? .max
        )
    }

    static func names(_ list: [ExactJSON]) throws(SchemaError) -> PropertyTable<Void> {
        var names = PropertyTable<Void>()
        for item in list {
            guard let name = item.stringValue else {
                throw .schema("expected a name, found \(item.summary)")
            }
            names.add(name, ())
        }
        return names
    }

    private func types() throws(SchemaError) -> JSONTypes {
        try value("type", "one or more of " + JSONTypes.named.map(\.name).joined(separator: ", ")) {
            json in
            var types: JSONTypes = []
            for name in json.arrayValue ?? [json] {
                guard let known = JSONTypes.named.first(where: { $0.name == name.stringValue })
                else { return nil }
                types.formUnion(known.types)
            }
            return types
        } ?? .all
    }

    private func bound(
        _ keyword: String,
        _ exclusiveKeyword: String,
        in scope: SchemaLocation.Scope,
        isTighter: (DecimalNumber, DecimalNumber) -> Bool
    ) throws(SchemaError) -> Subschema.Bound? {
        let plain = try value(keyword, "a number", Self.number)
        if scope.draft == .draft4 || scope.isUnversioned && hasBooleanBound(exclusiveKeyword) {
            let isExclusive = try value(exclusiveKeyword, "a boolean", \.boolValue) ?? false
            return plain.map { .init(value: $0, isExclusive: isExclusive) }
        }
        let exclusive = try value(exclusiveKeyword, "a number", Self.number)
        if let plain, exclusive.map({ isTighter(plain, $0) }) ?? true {
            return .init(value: plain, isExclusive: false)
        }
        return exclusive.map { .init(value: $0, isExclusive: true) }
    }

    private func value<Value>(
        _ keyword: String,
        _ expected: @autoclosure () -> String,
        _ convert: (ExactJSON) -> Value?
    ) throws(SchemaError) -> Value? {
        guard let json = location[keyword]?.json else { return nil }
        guard let value = convert(json) else {
            throw .schema("expected \(expected()), found \(json.summary)", at: "/\(keyword)")
        }
        return value
    }

    private static func number(_ json: ExactJSON) -> DecimalNumber? {
        if case .number(let digits) = json { DecimalNumber(digits) } else { nil }
    }
}

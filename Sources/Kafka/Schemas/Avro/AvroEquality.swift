// The parts of a text that Avro's Java library keeps, and so which texts it treats as one type.
import JSONParsing

extension AvroProperties {
    /// A type loses the attributes that belong to another kind of type, such as a string's `doc`.
    var keptByJava: AvroProperties {
        let reserved = [
            "doc", "fields", "items", "name", "namespace", "size", "symbols", "values", "aliases",
        ]
        return filter { !reserved.contains($0.name) }
    }
}

extension ExactJSON {
    /// A number with a fraction or an exponent becomes a `Double`, written as in `1.0` or `1.0E-4`.
    var withJavaNumbers: ExactJSON {
        switch self {
        case .array(let items): return .array(items.map(\.withJavaNumbers))
        case .object(let members):
            return .object(members.map { ($0.name, $0.value.withJavaNumbers) })
        case .number("-0"): return .number("0")
        case .number(let literal) where literal.utf8.contains(where: ".eE".utf8.contains):
            guard let value = Double(literal), value.isFinite else { return self }
            if value.isZero || (1e-3..<1e7).contains(abs(value)) {
                return .number(value.description)
            }
            let number = DecimalNumber(value.description)
            let digits = number.digits.map { "\($0)" }.joined()
            let fraction = digits.count > 1 ? digits.dropFirst() : "0"
            let exponent = number.exponent + digits.count - 1
            return .number("\(value < 0 ? "-" : "")\(digits.prefix(1)).\(fraction)E\(exponent)")
        default: return self
        }
    }
}

extension AvroDefinition {
    /// Whether a second definition of this name is allowed.
    ///
    /// Docs, aliases and an enum's default may differ; those of the first definition count.
    func isRepeated(by other: AvroDefinition, _ budget: inout Budget) throws(SchemaError) -> Bool {
        let (first, second) = (identity, other.identity)
        try budget.spend(reading: first)
        return first.utf8.elementsEqual(second.utf8)
    }

    private var identity: String {
        let content: ExactJSON =
            switch shape {
            case .record(let fields, _): .object([("fields", .array(fields.map(\.identity)))])
            case .enumeration(let symbols, _, _): .array(symbols.map { .string($0) })
            case .fixed(let size, _): .number("\(size)")
            }
        return ExactJSON.array([content, .object(properties.keptByJava)]).withJavaNumbers.sorted
            .text
    }
}

extension AvroField {
    fileprivate var identity: ExactJSON {
        let parts: [ExactJSON] = [
            .string(name), type.identity, .string(order ?? ""), .object(properties),
        ]
        return .array(parts + [effectiveDefault].compactMap { $0 })
    }
}

extension AvroType {
    /// Named types are their indexes: each was compared where it was defined again.
    fileprivate var identity: ExactJSON {
        switch self {
        case .primitive(let primitive, _, let properties):
            .object([("type", .string(primitive.rawValue))] + properties.keptByJava)
        case .array(let items, let properties):
            .object([("items", items.identity)] + properties.keptByJava)
        case .map(let values, let properties):
            .object([("values", values.identity)] + properties.keptByJava)
        case .union(let branches): .array(branches.map(\.identity))
        case .named(let index): .number("\(index)")
        }
    }
}

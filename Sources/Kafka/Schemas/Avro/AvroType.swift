import JSONParsing

/// Attributes that the specification does not define for a type or a field, in their order.
typealias AvroProperties = [(name: String, value: ExactJSON)]

indirect enum AvroType: Sendable {
    enum Primitive: String, Sendable {
        case null, boolean, int, long, float, double, bytes, string
    }

    case primitive(Primitive, AvroLogicalType?, AvroProperties)
    case array(AvroType, AvroProperties)
    case map(AvroType, AvroProperties)
    case union([AvroType])
    /// An index into the schema's definitions, so that recursion makes no cycle of references.
    case named(Int)

    var isNull: Bool { if case .primitive(.null, _, _) = self { true } else { false } }

    /// The name that distinguishes the branches of a union, also in JSON.
    func label(in definitions: [AvroDefinition]) -> String {
        switch self {
        case .primitive(let primitive, _, _): primitive.rawValue
        case .array: "array"
        case .map: "map"
        case .union: "union"
        case .named(let index): definitions[index].name.full
        }
    }
}

struct AvroName: Sendable, Hashable {
    /// Empty for none.
    let namespace: String
    let simple: String
    let full: String

    /// A name with a dot brings its own namespace.
    init(_ text: String, in enclosing: String) {
        let scalars = text.unicodeScalars
        let dot = scalars.lastIndex(of: ".")
        namespace = dot.map { String(scalars[..<$0]) } ?? enclosing
        simple = dot.map { String(scalars[$0...].dropFirst()) } ?? text
        full = namespace.isEmpty ? simple : "\(namespace).\(simple)"
    }
}

/// A record, an enum or a fixed.
struct AvroDefinition: Sendable {
    enum Shape: Sendable {
        case record([AvroField], positions: [String: Int])
        case enumeration([String], positions: [String: Int], fallback: String?)
        case fixed(size: Int, AvroLogicalType?)
    }

    let name: AvroName
    /// `record`, `error`, `enum` or `fixed`.
    let keyword: String
    let doc: String?
    let aliases: [AvroName]
    var properties: AvroProperties
    var shape: Shape

    /// Empty for an enum or a fixed.
    var fields: [AvroField] { if case .record(let fields, _) = shape { fields } else { [] } }

    var isRecord: Bool { if case .record = shape { true } else { false } }
}

struct AvroField: Sendable {
    let name: String
    let type: AvroType
    let doc: String?
    let defaultValue: ExactJSON?
    /// `nil` for ascending.
    let order: String?
    let aliases: [String]
    var properties: AvroProperties
    /// The logical type of the field's `bytes` or `fixed`, if only the field or its record declares
    /// it.
    let meaning: AvroLogicalType?

    /// The positions of the writer's fields that this one names, itself or by an alias.
    func sources(in positions: [String: Int]) -> Set<Int> {
        Set(([name] + aliases).compactMap { positions[$0] })
    }

    /// The default as Java's library takes it, where that of a float or a double may be in quotes.
    var effectiveDefault: ExactJSON? {
        guard case .primitive(let primitive, _, _) = type, [.float, .double].contains(primitive),
            let quoted = defaultValue?.stringValue, quoted.utf8.count <= 400
        else { return defaultValue }
        var text = quoted.utf8.drop { $0 <= 0x20 }
        while let last = text.last, last <= 0x20 { text = text.dropLast() }
        if let last = text.last, "fFdD".utf8.contains(last) { text = text.dropLast() }
        let literal = String(decoding: text, as: UTF8.self)
        let isNumber =
            text.allSatisfy("0123456789+-.eE".utf8.contains)
            || ["NaN", "Infinity", "+Infinity", "-Infinity"].contains(literal)
        guard isNumber, let value = Double(literal) else { return defaultValue }
        return value.isFinite
            ? .number(value.description)
            : .string(value.isNaN ? "NaN" : value < 0 ? "-Infinity" : "Infinity")
    }
}

extension [String: Int] {
    /// The position of a field or a symbol; a name that is too long to be one is not hashed.
    func position(of name: String) -> Int? {
        name.utf8.count <= AvroParser.maxNameBytes ? self[name] : nil
    }
}

import Glibc
import JSONParsing
import Patterns

/// The name of a property.
///
/// Unlike `String`, it distinguishes canonically equivalent Unicode spellings.
struct PropertyName: Sendable, Hashable {
    let text: String

    init(_ text: String) { self.text = text }

    static func == (a: PropertyName, b: PropertyName) -> Bool {
        var (left, right) = (a.text, b.text)
        return left.withUTF8 { mine in
            right.withUTF8 { theirs in
                guard let start = mine.baseAddress, let other = theirs.baseAddress,
                    mine.count == theirs.count
                else { return mine.count == theirs.count }
                return memcmp(start, other, mine.count) == 0
            }
        }
    }

    /// `String`'s hash is the same for all spellings, and quadratic in a run of combining marks.
    func hash(into hasher: inout Hasher) {
        var bytes = text
        bytes.withUTF8 { hasher.combine(bytes: UnsafeRawBufferPointer($0)) }
    }
}

/// A dictionary that is walked in the order of the document, so that results do not depend on hashes.
struct PropertyTable<Value: Sendable>: Sendable {
    private(set) var entries: [(name: String, value: Value)] = []
    private var positions: [PropertyName: Int] = [:]

    subscript(name: String) -> Value? {
        entries.isEmpty ? nil : positions[PropertyName(name)].map { entries[$0].value }
    }

    /// The first value of a name stays.
    mutating func add(_ name: String, _ value: Value) {
        guard self[name] == nil else { return }
        positions[PropertyName(name)] = entries.count
        entries.append((name, value))
    }

    mutating func replaceValues(_ replace: (Value) throws(SchemaError) -> Value) throws(SchemaError)
    {
        for index in entries.indices { entries[index].value = try replace(entries[index].value) }
    }
}

struct JSONTypes: OptionSet, Sendable, Hashable, CustomStringConvertible {
    let rawValue: UInt8

    static let null = JSONTypes(rawValue: 1)
    static let boolean = JSONTypes(rawValue: 2)
    static let object = JSONTypes(rawValue: 4)
    static let array = JSONTypes(rawValue: 8)
    static let string = JSONTypes(rawValue: 16)
    static let integer = JSONTypes(rawValue: 32)
    /// The numbers that are not integers.
    static let fraction = JSONTypes(rawValue: 64)
    static let number: JSONTypes = [.integer, .fraction]
    static let all = JSONTypes(rawValue: 127)

    static let named: [(name: String, types: JSONTypes)] = [
        ("null", .null), ("boolean", .boolean), ("object", .object), ("array", .array),
        ("string", .string), ("number", .number), ("integer", .integer),
    ]

    static func of(_ json: ExactJSON) -> JSONTypes {
        switch json {
        case .null: .null
        case .bool: .boolean
        case .object: .object
        case .array: .array
        case .string: .string
        case .number(let digits):
            Int64(digits) != nil || DecimalNumber(digits).isInteger ? .integer : .fraction
        }
    }

    var members: [JSONTypes] {
        (0..<7).map { JSONTypes(rawValue: 1 << $0) }.filter { contains($0) }
    }

    var description: String {
        let hidden: JSONTypes = contains(.fraction) ? .integer : .number
        let names = Self.named.filter { $0.types != hidden && !isDisjoint(with: $0.types) }
        return names.isEmpty ? "nothing" : names.map(\.name).joined(separator: " or ")
    }
}

/// The values of `enum` or `const`.
struct ValueSet: Sendable {
    let values: [ExactJSON]
    let keys: Set<[UInt8]>
    let comparisonSteps: Int

    init(_ values: [ExactJSON], _ budget: inout Budget) throws(SchemaError) {
        self.values = values
        var keys: Set<[UInt8]> = []
        for value in values { keys.insert(try Self.key(of: value, &budget)) }
        self.keys = keys
        comparisonSteps = keys.reduce(0) { $0 + 1 + $1.count / 64 }
    }

    /// Equal for equal values: the order of members and the spelling of numbers do not count.
    static func key(of value: ExactJSON, _ budget: inout Budget) throws(SchemaError) -> [UInt8] {
        func respelled(_ value: ExactJSON) -> ExactJSON {
            switch value {
            case .number(let digits): .number(DecimalNumber(digits).description)
            case .array(let items): .array(items.map(respelled))
            case .object(let members): .object(members.map { ($0.name, respelled($0.value)) })
            default: value
            }
        }
        let text = value.text
        try budget.spend(1 + text.utf8.count / 16)
        return Array(respelled(value).sorted.text.utf8)
    }
}

/// A regular expression of a schema.
struct SchemaPattern: Sendable {
    let text: String
    /// RE2 lacks lookarounds and backreferences.
    ///
    /// A schema with one is valid, but cannot check a text.
    private let compiled: Pattern?

    init(_ text: String) throws(SchemaError) {
        self.text = text
        do {
            compiled = try Pattern(Self.translated(text))
        } catch {
            let malformed = ["missing", "unexpected", "trailing", "no argument"]
            if case .syntax(let message) = error, malformed.contains(where: message.hasPrefix) {
                throw .schema("the pattern is not a regular expression: \(excerpt(message))")
            }
            compiled = nil
        }
    }

    /// ECMAScript's `\u00e9` is RE2's `\x{00e9}`.
    private static func translated(_ text: String) -> String {
        var (rest, out) = (Array(text.utf8)[...], [UInt8]())
        while let byte = rest.popFirst() {
            out.append(byte)
            guard byte == UInt8(ascii: "\\"), let escaped = rest.popFirst() else { continue }
            let digits = String(decoding: rest.prefix(4), as: UTF8.self)
            if escaped == UInt8(ascii: "u"), rest.count >= 4, UInt16(digits, radix: 16) != nil {
                out += "x{\(digits)}".utf8
                rest = rest.dropFirst(4)
            } else {
                out.append(escaped)
            }
        }
        return String(decoding: out, as: UTF8.self)
    }

    var comparisonSteps: Int { 1 + text.utf8.count / 64 }

    func isSame(as other: SchemaPattern) -> Bool { text.utf8.elementsEqual(other.text.utf8) }

    func matches(_ subject: String, _ budget: inout Budget) throws(SchemaError) -> Bool {
        guard let compiled else {
            throw .limit(
                "the pattern \(excerpt(text)) cannot be checked: RE2 lacks its syntax, or it is too large"
            )
        }
        try budget.spend(1 + subject.utf8.count * compiled.programSize / 256)
        return compiled.firstMatch(in: subject, from: 0) != nil
    }
}

/// One JSON Schema, in the same form for all drafts.
///
/// An `Int` that is not a count is another subschema.
struct Subschema: Sendable {
    /// The indexes of `true` and `false`.
    static let anything = 0
    static let nothing = 1

    struct Bound: Sendable {
        let value: DecimalNumber
        let isExclusive: Bool
    }

    struct Counts: Sendable {
        var minimum = 0
        var maximum = Int.max
    }

    var types = JSONTypes.all
    var values: ValueSet?
    var hasDefault = false
    /// The URI of a draft's meta-schema, or of a part of one; a subschema with it has no other keyword.
    var metaSchema: String?

    /// Also the target of `$ref`, and a subschema each for `const`, `anyOf` and `oneOf`.
    var allOf: [Int] = []
    /// A subschema with alternatives has no other keyword.
    var alternatives: (branches: [Int], isExclusive: Bool)?
    var not: Int?
    var conditional: (test: Int, then: Int, otherwise: Int)?

    var minimum: Bound?
    var maximum: Bound?
    var multipleOf: DecimalNumber?

    var length = Counts()
    var pattern: SchemaPattern?

    var itemCount = Counts()
    var prefixItems: [Int] = []
    /// For the items after the prefix.
    var items: Int?
    var uniqueItems = false
    var contains: (schema: Int, count: Counts)?
    var unevaluatedItems: Int?

    var propertyCount = Counts()
    var properties = PropertyTable<Int>()
    var patternProperties: [(pattern: SchemaPattern, schema: Int)] = []
    var additionalProperties: Int?
    var unevaluatedProperties: Int?
    var propertyNames: Int?
    var required = PropertyTable<Void>()
    /// A list of required names is a subschema too.
    var dependencies = PropertyTable<Int>()

    func item(at position: Int) -> Int? {
        position < prefixItems.count ? prefixItems[position] : items
    }

    /// All subschemas that apply to a property, except for `unevaluatedProperties`.
    func schemas(ofProperty name: String, _ budget: inout Budget) throws(SchemaError) -> [Int] {
        try budget.spend(reading: name)
        var found = properties[name].map { [$0] } ?? []
        for (pattern, schema) in patternProperties where try pattern.matches(name, &budget) {
            found.append(schema)
        }
        return found.isEmpty ? additionalProperties.map { [$0] } ?? [] : found
    }
}

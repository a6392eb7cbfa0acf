import JSONParsing

/// Why a part of a request or of a record does not have the shape that clients expect.
struct ShapeError: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// Text that is compared and ordered as in Java: a GUID depends on the order of keys and tags.
struct OrderedText: Hashable, Comparable {
    private let units: [UInt16]

    init(_ text: String) { units = Array(text.utf16) }

    var string: String { String(decoding: units, as: UTF16.self) }

    static func < (a: Self, b: Self) -> Bool { a.units.lexicographicallyPrecedes(b.units) }
}

/// Reads the members of a JSON object by their types; one that is null counts as absent.
struct JSONShape {
    private let json: ExactJSON
    private let path: String

    /// Refuses other members than `names`, since a mistyped one would have no effect.
    init(_ json: ExactJSON, at path: String, names: [String]) throws(ShapeError) {
        guard let members = json.members else { throw ShapeError("\(path) must be an object") }
        for (name, value) in members where !names.contains(name) {
            if case .null = value { continue }
            throw ShapeError(
                "\(path) has no member '\(name.excerpt)'; use \(names.joined(separator: ", "))"
            )
        }
        (self.json, self.path) = (json, path)
    }

    /// An empty text counts as absent.
    func text(_ name: String) throws(ShapeError) -> String? {
        guard let value = json.given(name) else { return nil }
        let text = try Self.text(value, at: "\(path).\(name)")
        return text.isEmpty ? nil : text
    }

    func flag(_ name: String) throws(ShapeError) -> Bool? {
        guard let value = json.given(name) else { return nil }
        guard let flag = value.boolValue ?? value.stringValue.flatMap(Bool.init) else {
            throw ShapeError("\(path).\(name) must be true or false")
        }
        return flag
    }

    func choice<Choice: RawRepresentable<String> & CaseIterable>(
        _ name: String
    ) throws(ShapeError) -> Choice? {
        guard let value = json.given(name) else { return nil }
        guard let choice = value.stringValue.flatMap(Choice.init) else {
            let names = Choice.allCases.map(\.rawValue).joined(separator: ", ")
            throw ShapeError("\(path).\(name) is \(value.text.excerpt); use \(names)")
        }
        return choice
    }

    func list<Item>(
        _ name: String,
        of item: (ExactJSON, String) throws(ShapeError) -> Item
    ) throws(ShapeError) -> [Item] {
        try Self.list(json.given(name) ?? .array([]), at: "\(path).\(name)", of: item)
    }

    func set(_ name: String) throws(ShapeError) -> Set<OrderedText> {
        try Self.set(json.given(name) ?? .array([]), at: "\(path).\(name)")
    }

    func map<Value>(
        _ name: String,
        of value: (ExactJSON, String) throws(ShapeError) -> Value
    ) throws(ShapeError) -> [OrderedText: Value] {
        guard let members = (json.given(name) ?? .object([])).members else {
            throw ShapeError("\(path).\(name) must be an object")
        }
        var map: [OrderedText: Value] = [:]
        for (key, item) in members {
            map[OrderedText(key)] = try value(item, "\(path).\(name).\(key.excerpt)")
        }
        return map
    }

    static func list<Item>(
        _ json: ExactJSON,
        at path: String,
        of item: (ExactJSON, String) throws(ShapeError) -> Item
    ) throws(ShapeError) -> [Item] {
        guard let values = json.arrayValue else { throw ShapeError("\(path) must be an array") }
        var items: [Item] = []
        for value in values { items.append(try item(value, "\(path)[\(items.count)]")) }
        return items
    }

    static func set(_ json: ExactJSON, at path: String) throws(ShapeError) -> Set<OrderedText> {
        Set(try list(json, at: path, of: text).map(OrderedText.init))
    }

    /// Numbers and Booleans count as their text, as in Confluent's registry.
    static func text(_ json: ExactJSON, at path: String) throws(ShapeError) -> String {
        switch json {
        case .string(let text), .number(let text): return text
        case .bool(let flag): return String(flag)
        default: throw ShapeError("\(path) must be a string")
        }
    }
}

extension ExactJSON {
    init(_ set: Set<OrderedText>) { self = .array(set.sorted().map { .string($0.string) }) }

    init(_ map: [OrderedText: ExactJSON]) {
        self = .object(map.sorted { $0.key < $1.key }.map { ($0.key.string, $0.value) })
    }

    /// An object of the members that are neither absent nor an empty array or object.
    init(omittingEmpty members: KeyValuePairs<String, ExactJSON?>) {
        self = .object(
            members.compactMap { name, value in
                guard let value, (value.members?.count ?? value.arrayValue?.count) != 0 else {
                    return nil
                }
                return (name, value)
            }
        )
    }
}

extension String {
    /// The beginning of a user's text, for a message.
    var excerpt: String { String(unicodeScalars.prefix(64)) }
}

import JSONParsing
import Platform

/// The named values of a request's path and query, or of its JSON body.
package struct ConsoleParameters: Sendable {
    private var values: [String: JSONValue] = [:]
    /// A query has only strings, so its numbers and flags are read from those.
    private let isQuery: Bool

    init(query: [AdminRequest.Argument], allowed: [String]) throws(ConsoleError) {
        isQuery = true
        for argument in query { try add(argument.name, .string(argument.value), allowed) }
    }

    init(body: [UInt8], allowed: [String]) throws(ConsoleError) {
        isQuery = false
        guard let text = String(validating: body, as: UTF8.self),
            case .object(let members)? = try? JSONReader.parse(text[...])
        else { throw ConsoleError(400, "the body is not a JSON object, or a name is given twice") }
        for (name, value) in members { try add(name, value, allowed) }
    }

    mutating func add(_ name: String, _ value: JSONValue, _ allowed: [String]) throws(ConsoleError)
    {
        guard allowed.contains(name) else {
            let expected = allowed.isEmpty ? "none" : allowed.joined(separator: ", ")
            throw ConsoleError(400, "unknown parameter '\(name.prefix(64))'; expected \(expected)")
        }
        guard values.updateValue(value, forKey: name) == nil else {
            throw ConsoleError(400, "\(name) is given twice")
        }
    }

    package func has(_ name: String) -> Bool { values[name] != nil }

    package func text(
        _ name: String,
        default standard: String? = nil,
        maxBytes: Int = 16 << 10
    ) throws(ConsoleError) -> String {
        try read(name, standard, "a text of at most \(maxBytes) bytes") {
            if case .string(let text) = $0, text.utf8.count <= maxBytes { text } else { nil }
        }
    }

    package func integer(
        _ name: String,
        in range: ClosedRange<Int> = 0...Int.max,
        default standard: Int? = nil
    ) throws(ConsoleError) -> Int {
        let expected = "a whole number from \(range.lowerBound) to \(range.upperBound)"
        return try read(name, standard, expected) { Self.integer($0, in: range) }
    }

    package func partitions(_ name: String) throws(ConsoleError) -> [Int32] {
        try read(name, nil, "a list of one or more partition numbers") { value in
            guard case .array(let items) = value, !items.isEmpty else { return nil }
            let numbers = items.compactMap { Self.integer($0, in: 0...Int(Int32.max)) }
            return numbers.count == items.count ? Set(numbers).sorted().map(Int32.init) : nil
        }
    }

    package func list<Element>(
        _ name: String,
        of elements: String,
        default standard: [Element]? = nil,
        _ convert: (JSONValue) -> Element?
    ) throws(ConsoleError) -> [Element] {
        try read(name, standard, "a list of \(elements)") { value in
            guard case .array(let items) = value else { return nil }
            let converted = items.compactMap(convert)
            return converted.count == items.count ? converted : nil
        }
    }

    /// Reads a list of objects with a `name` and a `value` that may be null; empty if it is not
    /// given.
    package func pairs(_ name: String) throws(ConsoleError) -> [(name: String, value: String?)] {
        try list(name, of: "objects with a name and a value", default: []) { item in
            guard item.members?.count == 2, let name = item["name"]?.stringValue else { return nil }
            switch item["value"] {
            case .string(let text)?: return (name, text)
            case .null?: return (name, nil)
            default: return nil
            }
        }
    }

    /// The element of `cases` whose description equals the parameter's text.
    package func word<Case>(_ name: String, of cases: [Case]) throws(ConsoleError) -> Case {
        let expected = "one of " + cases.map { "\($0)" }.joined(separator: ", ")
        return try read(name, nil, expected) { value in cases.first { value.equals("\($0)") } }
    }

    package func flag(_ name: String, default standard: Bool? = nil) throws(ConsoleError) -> Bool {
        try read(name, standard, "true or false") { value in
            switch value {
            case .bool(let flag): flag
            case .string(let text) where isQuery: Bool(text)
            default: nil
            }
        }
    }

    package func choice<Choice: RawRepresentable<String> & CaseIterable>(
        _ name: String,
        default standard: Choice? = nil
    ) throws(ConsoleError) -> Choice {
        let expected = "one of " + Choice.allCases.map(\.rawValue).joined(separator: ", ")
        return try read(name, standard, expected) {
            if case .string(let text) = $0 { Choice(rawValue: text) } else { nil }
        }
    }

    /// Accepts strings as well, because offsets are strings even in a body.
    private static func integer(_ value: JSONValue, in range: ClosedRange<Int>) -> Int? {
        let number: Int? =
            switch value {
            case .integer(let number): Int(number)
            case .string(let text): Int(text)
            default: nil
            }
        return number.flatMap { range.contains($0) ? $0 : nil }
    }

    private func read<Value>(
        _ name: String,
        _ standard: Value?,
        _ expected: String,
        _ convert: (JSONValue) -> Value?
    ) throws(ConsoleError) -> Value {
        if let value = values[name].map(convert) ?? standard { return value }
        let failure = has(name) ? "is not valid" : "is missing"
        throw ConsoleError(400, "\(name) \(failure); expected \(expected)")
    }
}

import KafkaWire
import Platform
import YAML

/// A value of a document, with the place that errors name; an absent one is like null.
///
/// Errors never quote a value, since it may be a password in the wrong place.
struct ManifestField {
    private let value: YAMLNode.Value
    private let file: String
    private let line: Int
    /// As in `spec.partitions`; empty for a document.
    let path: String

    var place: String { "\(file):\(line)" }
    var exists: Bool { if case .null = value { false } else { true } }
    var isList: Bool { if case .sequence = value { true } else { false } }
    var asDocument: Self { Self(value: value, file: file, line: line, path: "") }

    subscript(key: String) -> Self {
        guard case .mapping(let members) = value,
            let member = members.first(where: { $0.key == key })
        else { return child(key, .null, line: line) }
        return child(key, member.node.value, line: member.line)
    }

    private func child(_ key: String, _ value: YAMLNode.Value, line: Int) -> Self {
        // Without the space in `password:text`, the value is part of the key, and must not be shown.
        let key = key.firstIndex { ":=".contains($0) }.map { String(key[...$0]) + "…" } ?? key
        return Self(
            value: value,
            file: file,
            line: line,
            path: path.isEmpty ? key : "\(path).\(key)"
        )
    }

    func error(_ predicate: String, _ remedy: String) -> CommandError {
        let subject = path.isEmpty ? "the document" : String(path.prefix(200))
        return CommandError("\(place): \(subject) \(predicate)", remedy: remedy)
    }

    func members() throws(CommandError) -> [(key: String, field: Self)] {
        guard exists else { return [] }
        guard case .mapping(let members) = value else {
            throw error(
                "is not a mapping",
                "write lines of `key: value`, with a space after the colon"
            )
        }
        return members.map { ($0.key, child($0.key, $0.node.value, line: $0.line)) }
    }

    /// Refuses other keys: a misspelt one would remove what it was meant to set.
    func allow(_ keys: [String]) throws(CommandError) {
        guard let (key, field) = try members().first(where: { !keys.contains($0.key) }) else {
            return
        }
        throw field.error(
            "is not a known field" + Spelling.suggestion(for: String(key.prefix(50)), among: keys),
            "check its indentation; the fields here are " + keys.joined(separator: ", ")
        )
    }

    func items() throws(CommandError) -> [Self] {
        guard exists else { return [] }
        guard case .sequence(let items) = value else {
            throw error("is not a list", "begin each item with a dash, or write [one, two]")
        }
        return items.map { Self(value: $0.value, file: file, line: $0.line, path: path) }
    }

    func text() throws(CommandError) -> String {
        guard exists else { throw error("is missing", "give it a value") }
        guard case .scalar(let text, _) = value else {
            throw error("is not a single value", "quote it, or check the indentation below it")
        }
        return text
    }

    /// In the form of the strings in responses.
    func name() throws(CommandError) -> String {
        let text = try text()
        guard !text.isEmpty else { throw error("is empty", "give it a value") }
        return String(wireBytes: text.utf8)
    }

    /// The text of what may be a number.
    func numeral() throws(CommandError) -> String {
        let text = try text()
        let digits = text.utf8.drop { "+-".utf8.contains($0) }
        if case .scalar(_, isPlain: true) = value, digits.first == UInt8(ascii: "0"),
            digits.count > 1, Int64(text) != nil
        {
            throw error("begins with 0, which is octal in YAML 1.1", "remove the 0, or quote it")
        }
        return text
    }

    func count<Number: FixedWidthInteger>() throws(CommandError) -> Number? {
        guard exists else { return nil }
        guard let number = Number(try numeral()), number > 0 else {
            throw error("is not a whole number from 1 to \(Number.max)", "write it in plain digits")
        }
        return number
    }

    func choice<Value>(_ choices: [(word: String, value: Value)]) throws(CommandError) -> Value {
        let text = exists ? try text() : nil
        if let choice = choices.first(where: { $0.word == text }) { return choice.value }
        let words = choices.map(\.word).joined(separator: ", ")
        throw error(exists ? "has an unknown value" : "is missing", "write one of \(words)")
    }
}

extension ManifestField {
    init(_ document: YAMLNode, in file: String) {
        self.init(value: document.value, file: file, line: document.line, path: "")
    }
}

/// What the files say without effect, with one line for all places of a remark.
struct ManifestNotes {
    private var places: [String: [String]] = [:]

    mutating func add(_ remark: String, at place: String) {
        places[remark, default: []].append(place)
    }

    mutating func ignore(_ field: ManifestField, _ reason: String = "without Kubernetes") {
        if field.exists { add("\(field.path) has no effect \(reason)", at: field.place) }
    }

    func print(on output: Output) {
        for (remark, places) in places.sorted(by: { $0.key < $1.key }) {
            output.note("note: \(remark) (\(abridged(places.distinct)))")
        }
    }
}

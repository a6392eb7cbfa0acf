import Platform

/// Writes YAML in block style, and only in ASCII, so that no text can control a terminal.
package enum YAMLWriter {
    /// The words that YAML 1.1 reads as a boolean or as null.
    private static let reserved: Set = [
        "y", "n", "yes", "no", "on", "off", "true", "false", "null",
    ]

    package static func document(_ value: JSONValue) -> String {
        (["---"] + lines(value)).joined(separator: "\n") + "\n"
    }

    private static func lines(_ value: JSONValue) -> [String] {
        switch value {
        case .object(let members) where !members.isEmpty:
            members.flatMap { name, value in
                if let text = inline(value) { return ["\(scalar(name)): \(text)"] }
                return ["\(scalar(name)):"] + lines(value).map { "  " + $0 }
            }
        case .array(let items) where !items.isEmpty:
            items.flatMap { lines($0).enumerated().map { ($0 == 0 ? "- " : "  ") + $1 } }
        case .string(let text): [scalar(text)]
        default: [value.text]
        }
    }

    /// `nil` for a value that needs lines of its own.
    private static func inline(_ value: JSONValue) -> String? {
        if let items = value.arrayValue {
            let texts = items.compactMap(\.stringValue).map(scalar)
            return texts.count == items.count ? "[\(texts.joined(separator: ", "))]" : nil
        }
        return value.members?.isEmpty == false ? nil : lines(value)[0]
    }

    private static func scalar(_ text: String) -> String {
        let isWord = text.allSatisfy {
            $0.isASCII && ($0.isLetter || $0.isNumber || "._-/".contains($0))
        }
        if isWord, text.first?.isLetter == true, !reserved.contains(text.lowercased()) {
            return text
        }
        let escaped = text.unicodeScalars.map { scalar in
            switch scalar {
            case "\"", "\\": "\\\(scalar)"
            case " "..."~": String(scalar)
            case ..."\u{FFFF}": "\\u" + String(0x1_0000 + scalar.value, radix: 16).dropFirst()
            default: "\\U00" + String(0x100_0000 + scalar.value, radix: 16).dropFirst()
            }
        }
        return "\"\(escaped.joined())\""
    }
}

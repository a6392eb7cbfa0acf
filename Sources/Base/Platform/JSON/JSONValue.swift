/// A JSON document: members keep the order they are given in.
package enum JSONValue: Sendable {
    case null
    case bool(Bool)
    case integer(Int64)
    /// Written with three decimals, or as `null` if it is not finite.
    case number(Double)
    /// JSON text that is written unchanged, such as a number that the other cases would round.
    case literal(String)
    case string(String)
    case array([JSONValue])
    case object([(name: String, value: JSONValue)])

    package static func object(_ members: KeyValuePairs<String, JSONValue>) -> JSONValue {
        .object(members.map { ($0.key, $0.value) })
    }

    package static func integer(_ number: some BinaryInteger) -> JSONValue {
        .integer(Int64(clamping: number))
    }

    /// `null` for `nil`.
    package static func optional(_ number: (some BinaryInteger)?) -> JSONValue {
        number.map { .integer($0) } ?? .null
    }

    package static func optional(_ text: String?) -> JSONValue {
        text.map(JSONValue.string) ?? .null
    }

    /// The first member of that name, if this is an object.
    package subscript(name: String) -> JSONValue? {
        members?.first { $0.name.utf8.elementsEqual(name.utf8) }?.value
    }

    /// Compares bytes: Swift's `==` would also accept another spelling in Unicode.
    package func equals(_ text: String) -> Bool {
        stringValue?.utf8.elementsEqual(text.utf8) ?? false
    }

    package var members: [(name: String, value: JSONValue)]? {
        if case .object(let members) = self { members } else { nil }
    }

    package var arrayValue: [JSONValue]? {
        if case .array(let values) = self { values } else { nil }
    }

    package var stringValue: String? { if case .string(let text) = self { text } else { nil } }

    package var integerValue: Int64? { if case .integer(let number) = self { number } else { nil } }

    package var boolValue: Bool? { if case .bool(let flag) = self { flag } else { nil } }

    /// On one line, without spaces.
    package var text: String {
        var out = ""
        write(to: &out)
        return out
    }

    private func write(to out: inout String) {
        switch self {
        case .null: out += "null"
        case .bool(let flag): out += flag ? "true" : "false"
        case .integer(let number): out += "\(number)"
        case .number(let number): out += number.isFinite ? Decimals.text(number, 3) : "null"
        case .literal(let text): out += text
        case .string(let text): out += JSONText.quoted(text)
        case .array(let values):
            out += "["
            for (index, value) in values.enumerated() {
                if index > 0 { out += "," }
                value.write(to: &out)
            }
            out += "]"
        case .object(let members):
            out += "{"
            for (index, member) in members.enumerated() {
                if index > 0 { out += "," }
                out += JSONText.quoted(member.name) + ":"
                member.value.write(to: &out)
            }
            out += "}"
        }
    }
}

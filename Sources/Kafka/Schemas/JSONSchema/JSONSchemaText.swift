import JSONParsing

extension ExactJSON {
    /// Also reads what Confluent's parser tolerates, as far as no intended keyword is lost.
    ///
    /// Of a repeated key the last value counts, and stray punctuation may follow the document.
    init(jsonSchema text: String, limits: SchemaLimits) throws(SchemaError) {
        do { try self.init(schema: text, limits: limits) } catch {
            guard error.kind == .invalidSchema,
                let numbered = try? ExactJSON(schema: Self.numberingKeys(of: text), limits: limits)
            else { throw error }
            self = numbered.withoutKeyNumbers
        }
    }

    /// Makes each key unique by a prefix such as `7:`, and drops the punctuation at the end.
    private static func numberingKeys(of text: String) -> String {
        var (rest, out) = (Array(text.utf8)[...], [UInt8]())
        var (brackets, isAtKey, keys) = ([Unicode.Scalar](), false, 0)
        while let byte = rest.popFirst() {
            out.append(byte)
            switch Unicode.Scalar(byte) {
            case "{", "[":
                brackets.append(Unicode.Scalar(byte))
                isAtKey = brackets.last == "{"
            case ",": isAtKey = brackets.last == "{"
            case "}", "]":
                _ = brackets.popLast()
                if brackets.isEmpty {
                    if !rest.allSatisfy("}],; \t\r\n".utf8.contains) { out += rest }
                    rest = []
                }
            case "\"":
                if isAtKey { out += "\(keys):".utf8 }
                (isAtKey, keys) = (false, keys + 1)
                while let inner = rest.popFirst() {
                    out.append(inner)
                    if inner == UInt8(ascii: "\"") { break }
                    if inner == UInt8(ascii: "\\"), let next = rest.popFirst() { out.append(next) }
                }
            default: break
            }
        }
        return String(decoding: out, as: UTF8.self)
    }

    private var withoutKeyNumbers: ExactJSON {
        guard let members else {
            return arrayValue.map { .array($0.map(\.withoutKeyNumbers)) } ?? self
        }
        var unique: [(name: String, value: ExactJSON)] = []
        var positions: [PropertyName: Int] = [:]
        for (key, value) in members {
            let bytes = key.utf8.drop { $0 != UInt8(ascii: ":") }.dropFirst()
            let name = String(decoding: bytes, as: UTF8.self)
            if let position = positions[PropertyName(name)] {
                unique[position].value = value.withoutKeyNumbers
            } else {
                positions[PropertyName(name)] = unique.count
                unique.append((name, value.withoutKeyNumbers))
            }
        }
        return .object(unique)
    }
}

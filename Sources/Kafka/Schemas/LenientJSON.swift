import JSONParsing

extension ExactJSON {
    /// JSON as Avro's Java library reads it: with comments, and the last of repeated keys counts.
    init(avroSchema text: String, limits: SchemaLimits) throws(SchemaError) {
        try self.init(lenient: Self.blankingComments(in: Array(text.utf8)), limits: limits)
    }

    /// JSON as Confluent's parser reads it, as far as no intended keyword is lost.
    ///
    /// The last of repeated keys counts, and stray punctuation may follow the document.
    init(jsonSchema text: String, limits: SchemaLimits) throws(SchemaError) {
        try self.init(lenient: Self.droppingPunctuation(after: Array(text.utf8)), limits: limits)
    }

    private init(lenient bytes: [UInt8], limits: SchemaLimits) throws(SchemaError) {
        do {
            try self.init(schema: String(decoding: bytes, as: UTF8.self), limits: limits)
        } catch {
            guard error.kind == .invalidSchema,
                let all = ExactJSON(keepingFaults: bytes, limits: limits),
                let merged = try? ExactJSON(schema: all.mergingRepeatedKeys.text, limits: limits)
            else { throw error }
            self = merged
        }
    }

    private static func droppingPunctuation(after bytes: [UInt8]) -> [UInt8] {
        var (at, depth) = (0, 0)
        while at < bytes.count {
            let byte = Unicode.Scalar(bytes[at])
            at = byte == "\"" ? endOfString(at: at, in: bytes) : at + 1
            if byte == "{" || byte == "[" { depth += 1 }
            guard byte == "}" || byte == "]" else { continue }
            depth -= 1
            if depth <= 0 { break }
        }
        return bytes[at...].allSatisfy("}],; \t\r\n".utf8.contains) ? Array(bytes[..<at]) : bytes
    }

    /// Spaces take the place of comments and of a byte order mark, so errors name the right line.
    private static func blankingComments(in text: [UInt8]) throws(SchemaError) -> [UInt8] {
        var bytes = text.starts(with: [0xef, 0xbb, 0xbf]) ? Array(text[3...]) : text
        let (slash, star) = (UInt8(ascii: "/"), UInt8(ascii: "*"))
        let isLineEnd = { (byte: UInt8) in byte == 0x0a || byte == 0x0d }
        var at = 0
        while at + 1 < bytes.count {
            let end: Int
            switch (bytes[at], bytes[at + 1]) {
            case (UInt8(ascii: "\""), _):
                at = endOfString(at: at, in: bytes)
                continue
            case (slash, slash): end = bytes[at...].firstIndex(where: isLineEnd) ?? bytes.count
            case (slash, star):
                let last = bytes.indices.dropFirst(at + 3).first {
                    bytes[$0 - 1] == star && bytes[$0] == slash
                }
                guard let last else { throw .schema("a comment does not end; close it with */") }
                end = last + 1
            default:
                at += 1
                continue
            }
            for index in at..<end where !isLineEnd(bytes[index]) { bytes[index] = 0x20 }
            at = end
        }
        return bytes
    }

    private static func endOfString(at start: Int, in bytes: [UInt8]) -> Int {
        var at = start + 1
        while at < bytes.count, bytes[at] != UInt8(ascii: "\"") {
            at += bytes[at] == UInt8(ascii: "\\") ? 2 : 1
        }
        return min(at + 1, bytes.count)
    }

    /// Also with repeated keys and numbers beyond a `Double`; `nil` for any other fault.
    ///
    /// The parser refuses both, so each key gets its offset as a prefix, and each such number is
    /// wrapped in an object with an empty key.
    init?(keepingFaults bytes: [UInt8], limits: SchemaLimits) {
        var marked: [UInt8] = []
        var (at, keys) = (0, 0)
        while at < bytes.count {
            var end = at + 1
            switch Unicode.Scalar(bytes[at]) {
            case "\"":
                end = Self.endOfString(at: at, in: bytes)
                let isKey = bytes[end...].first { $0 > 0x20 } == UInt8(ascii: ":")
                keys += isKey ? 1 : 0
                guard keys <= limits.steps else { return nil }
                marked += (isKey ? "\"\(at):" : "\"").utf8
                marked += bytes[(at + 1)..<end]
            case "-", "0"..."9":
                end =
                    bytes[at...].firstIndex { !"0123456789+-.eE".utf8.contains($0) } ?? bytes.count
                let number = String(decoding: bytes[at..<end], as: UTF8.self)
                let digits = Double(number)?.isInfinite == true ? #"{"":"\#(number)"}"# : number
                marked += digits.utf8
            default: marked.append(bytes[at])
            }
            at = end
        }
        guard
            let json = try? ExactJSON(
                parsing: marked,
                maxDepth: limits.depth,
                maxValues: limits.steps
            )
        else { return nil }
        self = json.unmarked
    }

    private var unmarked: ExactJSON {
        if let digits = self[""]?.stringValue { return .number(digits) }
        switch self {
        case .array(let items): return .array(items.map(\.unmarked))
        case .object(let members):
            return .object(
                members.map {
                    let name = $0.name.utf8.drop { $0 != UInt8(ascii: ":") }.dropFirst()
                    return (String(decoding: name, as: UTF8.self), $0.value.unmarked)
                }
            )
        default: return self
        }
    }

    /// The last value of a key takes the place of the first.
    private var mergingRepeatedKeys: ExactJSON {
        switch self {
        case .array(let items): return .array(items.map(\.mergingRepeatedKeys))
        case .object(let members):
            var merged: [(name: String, value: ExactJSON)] = []
            var indices: [[UInt8]: Int] = [:]
            for (name, value) in members {
                if let index = indices[Array(name.utf8)] {
                    merged[index].value = value.mergingRepeatedKeys
                } else {
                    indices[Array(name.utf8)] = merged.count
                    merged.append((name, value.mergingRepeatedKeys))
                }
            }
            return .object(merged)
        default: return self
        }
    }

    /// Throws the first fault that `init(keepingFaults:)` kept, with its path.
    func checkFaults() throws(SchemaError) {
        switch self {
        case .number(let digits) where Double(digits)?.isInfinite == true:
            throw .data("too large a number")
        case .array(let items):
            for (position, item) in items.enumerated() {
                do { try item.checkFaults() } catch { throw error.within(position) }
            }
        case .object(let members):
            var names: Set<[UInt8]> = []
            for (name, value) in members {
                guard names.insert(Array(name.utf8)).inserted else {
                    throw SchemaError.data("a repeated key").within(name)
                }
                do { try value.checkFaults() } catch { throw error.within(name) }
            }
        default: break
        }
    }
}

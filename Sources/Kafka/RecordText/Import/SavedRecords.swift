import Bytes
import JSONParsing

/// Reads records that the console or `kcat -J` saved, into the form of `consume --format json`.
///
/// It refuses a record of which a byte is missing.
package struct SavedRecords {
    package struct Refusal: Error {
        /// Worded to follow "line N".
        package let reason: String
        package let remedy: String
    }

    private typealias Member = (name: String, value: ExactJSON)

    private static let copyRemedy = "copy that record with `chronik consume --format json`"

    package let json: ExactJSON
    /// Each character of a string stands for one byte.
    private var isLatin1 = false

    package init(parsing bytes: ByteSlice, maxDepth: Int) throws(JSONReader.Failure) {
        do {
            json = try ExactJSON(parsing: bytes.array, maxDepth: maxDepth)
        } catch {
            // kcat puts binary data into its strings as it is, which no JSON parser takes.
            let latin1 = bytes.withUnsafeBytes {
                JSONEscapes.letters.replacing(in: $0) { $0.flatMap { Unicode.Scalar($0).utf8 } }
            }
            guard let found = try? ExactJSON(parsing: latin1, maxDepth: maxDepth),
                found["payload"] != nil
            else { throw error }
            (json, isLatin1) = (found, true)
        }
    }

    /// Whether a record is in one of the two foreign forms.
    package static func isForeign(_ record: ExactJSON) -> Bool {
        record["header_count"] ?? record["payload"] != nil
    }

    /// Translates ``json`` or one of its items; anything that is not foreign stays as it is.
    package func translate(_ record: ExactJSON) throws(Refusal) -> ExactJSON {
        guard Self.isForeign(record), let members = record.members else { return record }
        let isKcat = record["payload"] != nil
        guard !isKcat || record["value"] ?? record["value_decoded"] == nil else {
            throw Refusal(reason: "has both a payload and a value", remedy: "remove one of them")
        }
        var result: [Member] = []
        for (name, value) in members {
            switch (name, isKcat) {
            case ("tstype", true), ("broker", true), ("header_count", false): break
            case ("ts", true), ("timestamp_ms", false): result.append(("timestamp", value))
            case ("key", _), ("payload", true), ("value", false):
                let bytes = try isKcat ? kcatBytes(value) : Self.consoleBytes(value, name)
                result += Self.members(name == "key" ? "key" : "value", bytes)
            case ("headers", _):
                let headers = try isKcat ? kcatHeaders(value) : Self.consoleHeaders(value)
                result.append((name, .array(headers)))
            case ("key_schema_id", true), ("value_schema_id", true), ("key_error", true),
                ("payload_error", true):
                throw Refusal(reason: "was decoded by kcat", remedy: "run kcat -J without -s")
            // The caller refuses the members that it does not know.
            default: result.append((name, value))
            }
        }
        let headerCount = Int64(record["headers"]?.arrayValue?.count ?? 0)
        guard isKcat || record["header_count"]?.integerValue == headerCount else {
            let reason = "has \(headerCount) headers, which is not its header_count"
            throw Refusal(reason: reason, remedy: Self.copyRemedy)
        }
        return .object(result)
    }

    private func kcatBytes(_ json: ExactJSON) throws(Refusal) -> [UInt8]? {
        switch json {
        case .null: return nil
        case .string(let text) where isLatin1:
            return text.unicodeScalars.map { UInt8(truncatingIfNeeded: $0.value) }
        case _ where isLatin1:
            throw Refusal(reason: "has invalid UTF-8", remedy: "give kcat's lines unchanged")
        default: return Array((json.stringValue ?? json.text).utf8)
        }
    }

    private func kcatHeaders(_ json: ExactJSON) throws(Refusal) -> [ExactJSON] {
        guard let items = json.arrayValue, items.count.isMultiple(of: 2) else {
            throw Refusal(reason: "has no list of headers", remedy: #"write ["name","value"]"#)
        }
        var headers: [ExactJSON] = []
        for at in stride(from: 0, to: items.count, by: 2) {
            headers.append(try Self.header(kcatBytes(items[at]), kcatBytes(items[at + 1])))
        }
        return headers
    }

    private static func consoleBytes(_ json: ExactJSON?, _ name: String) throws(Refusal) -> [UInt8]?
    {
        guard let json else { return nil }
        if case .null = json { return nil }
        guard json["truncated"]?.boolValue != true else {
            throw Refusal(reason: "has a truncated \(name)", remedy: copyRemedy)
        }
        let data = json["data"]?.stringValue.map { Array($0.utf8) }
        let encoding = json["encoding"]?.stringValue
        guard let data, encoding == "utf8" || encoding == "base64",
            let bytes = encoding == "utf8" ? data : Base64.standard.decode(data)
        else {
            let reason = "has a \(name) without data in utf8 or base64"
            throw Refusal(reason: reason, remedy: "download it again")
        }
        guard json["size"] == nil || json["size"]?.integerValue == Int64(bytes.count) else {
            throw Refusal(
                reason: "has a \(name) of \(bytes.count) bytes, which is not its size",
                remedy: "if you have edited its data, remove its size"
            )
        }
        return bytes
    }

    private static func consoleHeaders(_ json: ExactJSON) throws(Refusal) -> [ExactJSON] {
        guard let items = json.arrayValue else {
            throw Refusal(reason: "has no list of headers", remedy: "download it again")
        }
        return try items.map { item throws(Refusal) in
            try header(consoleBytes(item["key"], "header"), consoleBytes(item["value"], "header"))
        }
    }

    private static func header(_ name: [UInt8]?, _ value: [UInt8]?) throws(Refusal) -> ExactJSON {
        guard let name = name.flatMap({ String(validating: $0, as: UTF8.self) }) else {
            throw Refusal(reason: "has a header without a name in UTF-8", remedy: "rename it")
        }
        return .object([("key", .string(name))] + members("value", value))
    }

    private static func members(_ name: String, _ bytes: [UInt8]?) -> [Member] {
        guard let bytes else { return [(name, .null)] }
        if let text = String(validating: bytes, as: UTF8.self) { return [(name, .string(text))] }
        let encoded = Base64.standard.encode(bytes)
        return [(name, .string(encoded)), (name + "_encoding", .string("base64"))]
    }
}

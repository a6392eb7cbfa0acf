import Arguments
import Authentication
import Bytes
import JSONParsing
import KafkaClient
import KafkaProtocol
import Platform
import RecordText
import Schemas

/// Turns the lines of `produce` into records.
struct RecordInput {
    enum Form: String, CaseIterable {
        case lines, json, base64, hex, whole
    }

    /// The fields of a JSON line that the new record need not keep.
    enum Field: String, CaseIterable {
        case partition, timestamp
    }

    private static let members: Set<String> = Set(
        ["topic", "partition", "offset", "timestamp", "headers"]
            + [
                "", "_encoding", "_decoded", "_schema_id", "_schema_guid", "_schema_context",
                "_message", "_error", "_warning",
            ]
            .flatMap { ["key\($0)", "value\($0)"] }
    )

    let form: Form
    /// The parts that the options set for every record; they override a line.
    let common: RecordDraft
    let separator: [UInt8]?
    let sendsTombstones: Bool
    let ignored: Set<Field>

    /// Whether a line looks like one of `consume --format json`, the console or `kcat -J`.
    static func isEnvelope(_ line: ByteSlice) -> Bool {
        let starts = [#"{"topic":"#, #"{"partition":"#]
        guard starts.contains(where: { line.firstIndex(of: Array($0.utf8)) == 0 }),
            let json = try? SavedRecords(parsing: line, maxDepth: 8).json,
            json["partition"] != nil, json["offset"] != nil
        else { return false }
        return SavedRecords.isForeign(json) || json["value"] != nil && json["headers"] != nil
    }

    /// Whether a line is blank in a form where that is no record, as at the end of a file of JSON
    /// lines.
    func skips(_ line: ByteSlice) -> Bool {
        let isBlank = line.withUnsafeBytes { $0.allSatisfy { $0 == 0x20 || $0 == 9 || $0 == 13 } }
        guard isBlank, form != .whole else { return false }
        if let separator { return line.firstIndex(of: separator) == nil }
        let isTombstone = sendsTombstones && line.isEmpty
        return form == .json || !isTombstone && common.encodings.contains { $0.part == .value }
    }

    /// Parses a line or a JSON document; an error's message is worded to follow "line N".
    func records(of text: ByteSlice) throws(CommandError) -> [RecordDraft] {
        var drafts = try form == .json ? records(ofJSON: text) : [record(of: text)]
        for index in drafts.indices where sendsTombstones {
            if drafts[index].message.value?.isEmpty == true { drafts[index].message.value = nil }
        }
        return drafts
    }

    private func record(of line: ByteSlice) throws(CommandError) -> RecordDraft {
        var (draft, value) = (common, line)
        if let separator {
            guard let end = line.firstIndex(of: separator) else {
                throw CommandError("has no key separator")
            }
            draft.message.key = try bytes(of: line.prefix(end))
            value = line.dropFirst(end + separator.count)
        }
        draft.message.value = try bytes(of: value)
        return draft
    }

    private func bytes(of text: ByteSlice) throws(CommandError) -> ByteSlice {
        guard form == .base64 || form == .hex else { return text }
        let bytes =
            form == .hex ? [UInt8](hexadecimal: text.array) : Base64.standard.decode(text.array)
        guard let bytes else { throw CommandError("is not \(form)") }
        return ByteSlice(bytes)
    }

    // MARK: JSON

    /// A document is a record or a list of them.
    private func records(ofJSON text: ByteSlice) throws(CommandError) -> [RecordDraft] {
        guard text.count <= LineSplitter.maxLineBytes else {
            throw CommandError(
                "begins JSON of more than \(LineSplitter.maxLineBytes >> 20) MiB",
                remedy: "close its brackets, or split a list with jq -c '.[]'"
            )
        }
        let saved: SavedRecords
        do {
            saved = try SavedRecords(parsing: text, maxDepth: SchemaLimits.standard.depth + 1)
        } catch {
            throw CommandError(
                "has \(error.reason)",
                remedy: "begin each record on a new line; a position counts from that line"
            )
        }
        let list = saved.json.arrayValue ?? []
        var drafts: [RecordDraft] = []
        for json in list.isEmpty ? [saved.json] : list {
            var draft = common
            do {
                try read(json: saved.translate(json), into: &draft)
            } catch {
                let error = CommandError(error)
                let place = list.isEmpty ? "" : "begins a list whose record \(drafts.count + 1) "
                throw CommandError(place + (error.message ?? ""), remedy: error.remedy)
            }
            drafts.append(draft)
        }
        return drafts
    }

    private func read(json: ExactJSON, into draft: inout RecordDraft) throws(CommandError) {
        try Self.check(json, allows: Self.members)
        guard json["value"] ?? json["value_decoded"] != nil else {
            throw CommandError("has no value", remedy: #"a tombstone has "value":null"#)
        }
        for part in RecordPart.allCases where draft.message[part] == nil {
            try read(part, of: json, into: &draft)
        }
        if !ignored.contains(.partition), draft.message.partition == nil {
            draft.message.partition = try Self.number("partition", of: json, from: 0)
        }
        if !ignored.contains(.timestamp) {
            draft.message.timestamp = try Self.number("timestamp", of: json, from: -1)
        }
        guard let list = json["headers"] else { return }
        guard let headers = list.arrayValue else { throw CommandError("has no list of headers") }
        draft.message.headers = []
        for header in headers {
            try Self.check(header, allows: ["key", "value", "value_encoding"])
            guard let key = header["key"]?.stringValue else {
                throw CommandError("has a header without a key")
            }
            draft.message.headers.append((key, try Self.bytes(.value, of: header)))
        }
        draft.message.headers += common.message.headers
    }

    /// Uses a part's bytes, unless they are missing or an option names a schema.
    private func read(
        _ part: RecordPart,
        of json: ExactJSON,
        into draft: inout RecordDraft
    ) throws(CommandError) {
        let chosen = draft.encodings.firstIndex { $0.part == part }
        guard let decoded = json["\(part)_decoded"], chosen != nil || json[part.rawValue] == nil
        else { return draft.message[part] = try Self.bytes(part, of: json) }
        if let warning = json["\(part)_warning"]?.stringValue {
            throw CommandError(
                "has a \(part)_warning, so \(part)_decoded may not be the original: "
                    + warning.prefix(300),
                remedy: "keep \(part) and leave out --\(part)-schema to copy the bytes, "
                    + "or remove \(part)_warning to encode the JSON as it is"
            )
        }
        draft.message[part] = ByteSlice(decoded.text)
        let messageName = json["\(part)_message"]?.stringValue
        if let chosen {
            let given = draft.encodings[chosen].messageName
            return draft.encodings[chosen].messageName = given ?? messageName
        }
        let id: Int32? = try Self.number("\(part)_schema_id", of: json, from: 0)
        let guid = json["\(part)_schema_guid"]?.stringValue.flatMap { SchemaGUID($0) }
        guard let identifier = id.map(SchemaIdentifier.id) ?? guid.map(SchemaIdentifier.guid) else {
            throw CommandError(
                "names no schema for \(part)_decoded",
                remedy: "add \(part)_schema_id to it, or give --\(part)-schema"
            )
        }
        let given = json["\(part)_schema_context"]
        let context = given?.stringValue.flatMap(ContextSearch.kind.parse)
        guard given == nil || context != nil else {
            throw CommandError("has a \(part)_schema_context that is no context, such as .plant")
        }
        let schema = SchemaName(identifier, in: context)
        draft.encodings.append(.init(part: part, schema: schema, messageName: messageName))
    }

    /// Anything but a string or null stands for its own text.
    private static func bytes(
        _ part: RecordPart,
        of json: ExactJSON
    ) throws(CommandError) -> ByteSlice? {
        let value = json[part.rawValue] ?? .null
        if case .null = value { return nil }
        let text = value.stringValue ?? value.text
        guard let encoding = json["\(part)_encoding"] else { return ByteSlice(text) }
        guard encoding.stringValue == "base64", let bytes = Base64.standard.decode(Array(text.utf8))
        else { throw CommandError("has a \(part)_encoding, and its \(part) is not base64") }
        return ByteSlice(bytes)
    }

    private static func number<Number: FixedWidthInteger>(
        _ name: String,
        of json: ExactJSON,
        from least: Number
    ) throws(CommandError) -> Number? {
        let value = json[name] ?? .null
        if case .null = value { return nil }
        guard let number = value.integerValue.flatMap({ Number(exactly: $0) }), number >= least
        else {
            throw CommandError("has a \(name) that is no number from \(least) to \(Number.max)")
        }
        return number
    }

    private static func check(_ json: ExactJSON, allows known: Set<String>) throws(CommandError) {
        let remedy = "write records as `chronik consume --format json` prints them"
        guard let members = json.members else {
            throw CommandError("lacks an object where one belongs", remedy: remedy)
        }
        guard let name = members.first(where: { !known.contains($0.name) })?.name else { return }
        let shown = String(name.prefix(100))
        let suggestion = Spelling.suggestion(for: shown, among: known.sorted())
        throw CommandError("has the unknown member \(shown)\(suggestion)", remedy: remedy)
    }
}

extension SavedRecords.Refusal: CommandErrorConvertible {
    var commandError: CommandError { CommandError(reason, remedy: remedy) }
}

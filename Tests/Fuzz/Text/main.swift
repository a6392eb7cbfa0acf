// An input is a filter, a line feed, and as the rest a record's bytes or a file of saved records.
import Bytes
import FuzzDriver
import JSONParsing
import Schemas

@testable import RecordText

/// The tokens must describe the same document that jansson reads.
func compare(_ json: ExactJSON, with document: FieldCondition.Document, at index: Int) {
    let text = document.withText(at: index) { Array($0) }
    let children =
        json.arrayValue ?? json.members?.flatMap { [ExactJSON.string($0.name), $0.value] }
    guard let children else {
        return require(
            text == Array((json.stringValue ?? json.text).utf8),
            "\(text) is not \(json)"
        )
    }
    var next = index + 1
    for child in children {
        compare(child, with: document, at: next)
        next = document.tokens[next].next
    }
    require(next == document.tokens[index].next, "\(json) has other items")
}

func checkTokens(of payload: ByteSlice) {
    var tokens = JSONTokens()
    payload.withUnsafeBytes { bytes in
        try? tokens.read(bytes)
        guard let json = try? ExactJSON(parsing: payload.array, maxDepth: JSONTokens.maxDepth)
        else { return }
        require(!tokens.all.isEmpty, "\(json) is refused")
        compare(json, with: .init(bytes: bytes, tokens: tokens.all, syntax: .json), at: 0)
    }
}

func checkFilters(_ text: String, on payload: ByteSlice) {
    let json = String(decoding: payload.array, as: UTF8.self)
    let decodings: [ShownPart.Decoding] = [
        .none, .failed, .text(json), .schema(.init(json: json), .avro),
    ]
    for filter in [(text, ""), ("", text)].map({ try? RecordFilter(text: $0, conditions: $1) }) {
        guard var filter else { continue }
        for part in decodings.map({ ShownPart(payload, $0) }) {
            _ = filter.test(key: part, value: part) { visit in
                ByteSlice("h").withUnsafeBytes { visit($0, payload) }
            }
        }
    }
}

func checkSavedRecords(_ payload: ByteSlice) {
    var buffer = JSONLineBuffer(maxBytes: 4_096)
    let lines = payload.array.split(separator: 10).map { ByteSlice(Array($0)) }
    let documents = (lines.map { buffer.add($0) } + [buffer.finish()]).compactMap { $0 }
    let (given, kept) = (lines.flatMap(\.array), documents.flatMap(\.array).filter { $0 != 10 })
    require(given == kept, "joining lines changed bytes")
    for document in documents {
        guard let saved = try? SavedRecords(parsing: document, maxDepth: 64),
            let record = try? saved.translate(saved.json)
        else { continue }
        require(record["payload"] == nil, "\(record.text) is not translated")
    }
}

let seeds: [(name: String, filter: String, payload: String)] = [
    ("fields", "value.a.0 >= 1 and key ~ 'b c' or header.h != [2]", #"{"a":[2,-0.5e+3,null]}"#),
    ("patterns", "not (value.'a b' matches ^(x|y)+ or key<1)", #"{"a b":[{"string":"xy"}]}"#),
    ("escapes", "Müller\": 1", #"{"M\u00fcller":1,"b":"\ud83d\ude00\n\\\/","c":[true,{}]}"#),
    ("number", "key = 42 or value ~ '00 2a'", "\0\0\0*"),
    ("indented", "", "{\n  \"value\": {\n    \"a\": \"}\"\n  }\n}\n[{\"value\":1}]"),
    ("kcat", "", #"{"tstype":"create","ts":1,"headers":["a",null],"key":"\u0000é","payload":"p"}"#),
    (
        "download", "",
        #"{"timestamp_ms":1,"key":null,"value":{"encoding":"base64","data":"/w==","size":1},"#
            + #""headers":[{"key":{"encoding":"utf8","data":"a"},"value":null}],"header_count":1}"#
    ),
]

FuzzProgram.run(seeds: { seeds.map { ($0.name, Array("\($0.filter)\n\($0.payload)".utf8)) } }) {
    let parts = $0.array.split(separator: 10, maxSplits: 1, omittingEmptySubsequences: false)
    guard parts.count == 2, $0.count < 100_000 else { return }
    let payload = ByteSlice(Array(parts[1]))
    checkTokens(of: payload)
    checkFilters(String(decoding: parts[0], as: UTF8.self), on: payload)
    checkSavedRecords(payload)
}

import Bytes
import Schemas
import TestSupport
import Testing

@testable import RecordText

struct RecordFilterTests {
    private func verdict(
        text: String = "",
        _ conditions: String = "",
        key: ShownPart = ShownPart(nil),
        value: ShownPart = ShownPart(nil),
        headers: [(String, String)] = []
    ) throws -> RecordFilter.Verdict {
        var filter = try unwrap(RecordFilter(text: text, conditions: conditions))
        return filter.test(key: key, value: value) { visit in
            for (name, value) in headers {
                ByteSlice(name).withUnsafeBytes { visit($0, ByteSlice(value)) }
            }
        }
    }

    private func stored(_ text: String) -> ShownPart { ShownPart(ByteSlice(text)) }

    private func expect(
        _ cases: [String: Bool],
        key: ShownPart? = nil,
        value: ShownPart? = nil
    ) throws {
        for (conditions, isMet) in cases {
            let found = try verdict(
                conditions,
                key: key ?? stored("k"),
                value: value ?? stored("v")
            )
            expectEqual(found, isMet ? .matches : .differs, "\(conditions)")
        }
    }

    @Test(arguments: [
        "Müller", #"M\u00fcller"#, #"Müller \"Z\""#, #"Müller "Z""#, "😀", "a/b", #""név": 1"#,
    ])
    func `escaped JSON is found as it is stored, listed and indented`(text: String) throws {
        let json = #"{"name":"M\u00fcller \"Z\" \ud83d\ude00 a\/b","n\u00e9v":1}"#
        try expectEqual(verdict(text: text, key: stored(json)), .matches)
        try expectEqual(verdict(text: text, value: stored(json)), .matches)
        try expectEqual(verdict(text: text, headers: [("h", json)]), .matches)
        try expectEqual(verdict(text: text, value: ShownPart(ByteSlice(), .json(json))), .matches)
        try expectEqual(verdict(text: text, value: stored(#"{"name":"Muller"}"#)), .differs)
    }

    @Test func `a backslash is no escape outside JSON, or after another one`() throws {
        try expectEqual(verdict(text: "ü", value: stored(#"C:\u00fc"#)), .differs)
        try expectEqual(verdict(text: "ü", value: stored(#"["\\u00fc", "\u+0fc"]"#)), .differs)
    }

    @Test func `a JSON key, value or object is also a whole text`() throws {
        let json = stored(#"{"customer": "c-17", "at":{"city":"K\u00f6ln"}, "tags":[]}"#)
        try expect(
            [
                "key ~ c-17": true, "key matches c-17": true, "key ~ c-16": false,
                "value matches Köln": true, "value.at ~ köln": true, "value.at ~ c-17": false,
                #"value.at = '{"city":"Köln"}'"#: true, #"value.at != '{"city":"Köln"}'"#: false,
                "value != null": true, "value.at != null": true, "value = null": false,
                "value.tags = []": true, "value.tags != a": false, "value.absent != 1": false,
            ],
            key: json,
            value: json
        )
    }

    @Test func `digits equal only themselves in a key or in quotes`() throws {
        let keys = ["0042", "42", "1e3", "1000"]
        for key in keys {
            for other in keys {
                let isSame = key == other
                try expect(
                    [
                        "key = \"\(other)\"": isSame, "key = \(other)": isSame,
                        "key != \(other)": !isSame,
                    ],
                    key: stored(key)
                )
            }
        }
        try expect(["key > 9": true], key: stored("42"))
        try expect(
            ["value.n = 42": true, "value.n = '42'": false, "value.n = '42.0'": true],
            value: stored(#"{"n":42.0}"#)
        )
    }

    @Test func `fields are found in JSON that strict parsers refuse`() throws {
        try expect(
            ["value.a = 1": true, "value.a = 2": true, "value.b = NaN": true, "value.c > 1": true],
            value: stored("\u{feff}" + #"{"a":1,"a":2,"b":NaN,"c":1e999}"#)
        )
    }

    @Test func `a union of Avro is its value, not its wrapper`() throws {
        let payload = DecodedPayload(json: #"{"id":1,"note":{"string":"a"}}"#)
        try expect(
            ["value.note = a": true, "value.note != a": false, "value.note ~ string": false],
            value: ShownPart(ByteSlice(), .schema(payload, .avro))
        )
    }

    @Test func `binary data is found by its digits, and a key by its number`() throws {
        let key = ShownPart(ByteSlice([0, 0, 1, 0x2a]))
        try expect(
            ["key = 298": true, "key != 298": false, "key > 99": true, "key = 0000012a": true],
            key: key
        )
        try expectEqual(verdict(text: "298", key: key), .matches)
        try expectEqual(verdict(text: "01 2A", value: key), .matches)
        try expectEqual(verdict(text: "2a", value: stored("*")), .differs)
    }

    @Test func `the last header of a name counts, however many come before it`() throws {
        let headers = (0..<100).map { ("h", String($0)) }
        try expectEqual(verdict("header.h = 99", headers: headers), .matches)
        try expectEqual(verdict("header.h = 31", headers: headers), .differs)
    }

    @Test func `a record that could not be looked into is not said to differ`() throws {
        let (failed, unknown) = (ShownPart(ByteSlice("ab"), .failed), RecordFilter.Verdict.unknown)
        try expectEqual(verdict(text: "x", value: failed), unknown(.notDecoded))
        try expectEqual(verdict("value.a = 1", value: failed), unknown(.notDecoded))
        try expectEqual(verdict("value.a = 1", value: stored("\u{8}\u{1}")), unknown(.notDecoded))
        try expectEqual(verdict(text: "ab", value: failed), .matches)
        try expectEqual(verdict(text: "x", "key = b", key: stored("a"), value: failed), .differs)
        let deep = String(repeating: "[", count: 201) + String(repeating: "]", count: 201)
        try expectEqual(verdict("value.a = 1", value: stored(deep)), unknown(.tooLarge))
    }
}

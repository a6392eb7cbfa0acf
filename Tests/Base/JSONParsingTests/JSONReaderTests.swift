import JSONParsing
import Platform
import TestSupport
import Testing

struct JSONReaderTests {
    @Test func `members keep their order, and numbers are rounded down`() throws {
        let value = try JSONReader.parse(#"{"b":[9223372036854775807,-1.5,2e0],"a":[true,null]}"#)
        expectEqual(value.text, #"{"b":[9223372036854775807,-2,2],"a":[true,null]}"#)
    }

    @Test(arguments: ["", "{", "1 2", "1e30", #"{"a":1,"a":2}"#])
    func `invalid or ambiguous text is refused`(_ text: String) {
        #expect(throws: JSONReader.Failure.self) { try JSONReader.parse(text[...]) }
    }

    @Test(arguments: [64, 65, 100_000])
    func `nesting is limited`(_ depth: Int) {
        let text = String(repeating: "[", count: depth) + String(repeating: "]", count: depth)
        let parsed = try? JSONReader.parse(text[...])
        expectEqual(parsed?.text, (depth == 64 ? text : nil))
    }

    @Test func `only JOSE refuses a zero byte`() throws {
        let text = #"{"a":"x\u0000y"}"#
        try expectEqual(JSONReader.parse(text[...])["a"]?.stringValue, "x\0y")
        expectNil(JSONReader.joseObject(Array(text.utf8))?.text)
    }
}

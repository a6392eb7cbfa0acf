import Bytes
import Platform
import TestSupport
import Testing

@testable import RecordText

struct FieldFilterTests {
    private func matches(_ text: String, key: String = "k", value: String = "{}") throws -> Bool? {
        var filter = try unwrap(RecordFilter(text: "", conditions: text))
        let verdict = filter.test(key: .init(ByteSlice(key)), value: .init(ByteSlice(value))) { _ in
        }
        return verdict == .unknown(.tooLong) ? nil : verdict == .matches
    }

    private func failure(_ text: String) -> String {
        do {
            _ = try FieldFilter.parse(text)
            return ""
        } catch {
            return error.message
        }
    }

    /// A filter over the fields `a` to `d`, and whether it holds where `ones` are 1.
    private func expression(
        depth: Int,
        ones: [Bool],
        _ random: inout SeededGenerator
    ) -> (text: String, holds: Bool) {
        var (alternatives, anyHolds) = ([String](), false)
        for _ in 0..<Int.random(in: 1...2, using: &random) {
            var (operands, allHold) = ([String](), true)
            for _ in 0..<Int.random(in: 1...2, using: &random) {
                let field = Int.random(in: 0..<4, using: &random)
                let name = ["a", "'b b'", "\"c.c\"", "d"][field]
                let test = ["=1", " > 0", " ~ '1'"][Int.random(in: 0..<3, using: &random)]
                var (text, holds) = ("value.\(name)\(test)", ones[field])
                if depth > 0, Bool.random(using: &random) {
                    (text, holds) = expression(depth: depth - 1, ones: ones, &random)
                    text = "(\(text))"
                }
                if Bool.random(using: &random) { (text, holds) = ("not \(text)", !holds) }
                operands.append(text)
                allHold = allHold && holds
            }
            alternatives.append(operands.joined(separator: " and "))
            anyHolds = anyHolds || allHold
        }
        return (alternatives.joined(separator: " OR "), anyHolds)
    }

    @Test func `random filters follow Boolean logic, with and before or`() throws {
        for seed: UInt64 in 0..<sized(150, full: 500) {
            var random = SeededGenerator(seed: seed)
            let ones = (0..<4).map { _ in Bool.random(using: &random) }
            let bits = ones.map { $0 ? 1 : 0 }
            let value = #"{"a":\#(bits[0]),"b b":\#(bits[1]),"c.c":\#(bits[2]),"d":\#(bits[3])}"#
            let (text, holds) = expression(depth: 1, ones: ones, &random)
            try expectEqual(matches(text, value: value), holds, "seed \(seed): \(text) on \(value)")
        }
    }

    @Test(arguments: ["or", "not", "matches", "(a", "a)", "f(x)", "~a", "a~b", ")", "it's"])
    func `an unquoted value keeps its words and parentheses`(key: String) throws {
        try expectEqual(matches("key = \(key)", key: key), true)
        try expectEqual(matches("key =\(key) and key != b", key: key), true)
        try expectEqual(matches("key = \(key)", key: "a"), false)
    }

    @Test func `quotes that are part of a name still find it`() throws {
        try expectEqual(matches(#"value."a" = 1"#, value: #"{"\"a\"":1}"#), true)
        try expectEqual(matches("value.'a = 1", value: #"{"'a":1}"#), true)
        try expectEqual(matches("value.f(x) = 1", value: #"{"f(x)":1}"#), true)
    }

    @Test func `a pattern keeps its own parentheses within those of the filter`() throws {
        try expectEqual(matches("(key = x or key matches ^(eu|us))", key: "us-1"), true)
        try expectEqual(matches("(key = x or key matches ^(eu|us))", key: "aus"), false)
    }

    @Test func `a pattern that would take too long gives no result`() throws {
        let long = String(repeating: "a", count: 1 << 20)
        try expectNil(matches("not value matches [ab]{500}c", value: long))
        try expectEqual(matches("value matches ^a", value: long), true)
    }

    @Test func `an error names its position`() {
        let cases = [
            ("key = a b", "9: expected 'and' or 'or'"), ("key = a or", "11: expected a field"),
            ("key = a and (key = b", "13: this ( is not closed"),
            ("(key = a))", "10: this ) closes nothing"), ("key = 'a", "7: this quote"),
            ("key matches [", "13: the pattern is not"), ("value.a b = 1", "9: expected one of"),
        ]
        for (text, expected) in cases {
            expectContains(failure(text), "at character \(expected)", "\(failure(text))")
        }
    }

    @Test func `depth, conditions and patterns are limited`() {
        func nested(_ depth: Int) -> String {
            String(repeating: "(", count: depth) + "key = a" + String(repeating: ")", count: depth)
        }
        func joined(_ count: Int, _ condition: String) -> String {
            Array(repeating: condition, count: count).joined(separator: " or ")
        }
        #expect(failure(nested(16)).isEmpty)
        expectContains(failure(nested(17)), "more than 16 levels")
        #expect(failure(joined(32, "key = a")).isEmpty)
        expectContains(failure(joined(33, "key = a")), "more than 32 conditions")
        expectContains(failure(joined(5, "key matches a")), "more than 4 patterns")
    }
}

import Patterns
import TestSupport
import Testing

struct PatternTests {
    @Test(arguments: [
        ("orders", "orders", true), ("orders", "orders-eu", false), ("ders", "orders", false),
        ("orders-.*", "orders-eu", true), ("^orders-.*$", "orders-", true),
        ("a|ab", "ab", true), ("a|b", "ab", false), ("(^a.*)|(^b.*)", "bar", true),
        ("(?i)ORDERS", "orders", true), (#"t\d{2}"#, "t12", true), (#"t\d{2}"#, "t123", false),
        (#"\Qa.b\E"#, "a.b", true), (#"\Qa.b\E"#, "axb", false), ("[[:alpha:]_]+", "a_b", true),
        ("", "", true), ("", "a", false), (".", "é", true), ("a", "a\n", false),
    ])
    func `a pattern matches whole names`(text: String, name: String, matches: Bool) throws {
        try expectEqual(Pattern(text).matchesWhole(name), matches)
    }

    @Test func `a zero byte ends neither a pattern nor a name`() throws {
        expectTrue(try Pattern("a\0b").matchesWhole("a\0b"))
        expectTrue(try !Pattern("a\0b").matchesWhole("a"))
        expectTrue(try !Pattern("a").matchesWhole("a\0b"))
    }

    @Test(arguments: ["(", "a)", "[a", "*", "a**", #"(a)\1"#, "(?!a).*", "a{1001}", "\\", "[z-a]"])
    func `a text outside RE2's syntax is refused with the reason`(text: String) {
        let error = #expect(throws: InvalidPattern.self) { try Pattern(text) }
        guard case .syntax(let message) = error else {
            Issue.record("not a syntax error: \(String(describing: error))")
            return
        }
        #expect(!message.isEmpty)
    }

    @Test func `the length is limited in bytes`() throws {
        let longest = String(repeating: "a", count: Pattern.maxLength)
        expectTrue(try Pattern(longest).matchesWhole(longest))
        #expect(throws: InvalidPattern.tooLong(length: Pattern.maxLength + 1)) {
            try Pattern(longest.dropLast() + "é")
        }
    }

    @Test(arguments: [String(repeating: "[ab]{1000}x", count: 6), #"\pL{1000}"#])
    func `a short text with a large program is refused`(text: String) {
        #expect(throws: InvalidPattern.tooComplex) { try Pattern(text) }
    }

    @Test func `a repetition as long as the longest topic name is within the limit`() throws {
        expectTrue(try Pattern(".{1,249}").matchesWhole(String(repeating: "a", count: 249)))
    }

    @Test func `a pattern that would backtrack exponentially returns a result`() throws {
        let pattern = try Pattern("(a*)*(a|aa)+b")
        expectTrue(!pattern.matchesWhole(String(repeating: "a", count: 249)))
    }

    @Test func `the deepest nesting that fits the length is compiled`() throws {
        let depth = (Pattern.maxLength - 1) / 3
        let text =
            String(repeating: "(", count: depth) + "a" + String(repeating: ")+", count: depth)
        expectTrue(try Pattern(text).matchesWhole("aaa"))
    }
}

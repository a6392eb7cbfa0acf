import TestSupport
import Testing

/// Most other tests could not fail if these functions recorded nothing.
struct ExpectationTests {
    /// Fails unless `check` records an issue at the caller's line, whose text has all of `words`.
    private func expectIssue(naming words: [String], line: Int = #line, _ check: () -> Void) {
        withKnownIssue {
            check()
        } matching: { issue in
            issue.sourceLocation?.fileName == "ExpectationTests.swift"
                && issue.sourceLocation?.line == line && words.allSatisfy("\(issue)".contains)
        }
    }

    @Test func `different values fail the test, and both are shown`() {
        expectEqual(41, 41)
        expectIssue(naming: ["41", "42", "seed 7"]) { expectEqual(41, 42, "seed 7") }
    }

    @Test func `a false condition fails the test`() {
        expectTrue(true)
        expectIssue(naming: ["seed 7"]) { expectTrue(false, "seed 7") }
    }

    @Test func `a false condition is shown as it was written`() {
        let (apples, pears) = (1, 2)
        expectIssue(naming: ["apples > " + "pears"]) { expectTrue(apples > pears) }
        expectIssue(naming: ["expectTrue(\n    apples " + "== pears,\n"], line: #line + 1) {
            expectTrue(
                apples == pears,
                "a comment that is long enough for the formatter to keep this call on several lines"
            )
        }
    }

    @Test func `a missing text or element fails the test, and is shown with the whole`() {
        let (text, numbers) = ("a haystack", [40, 41])
        expectContains(text, "hay")
        expectContains(text.dropFirst(), "h")
        expectContains(numbers, 41)
        expectIssue(naming: ["a haystack", "needle"]) { expectContains(text, "needle") }
        expectIssue(naming: ["[40, 41]", "42", "seed 7"]) { expectContains(numbers, 42, "seed 7") }
    }

    @Test func `a value in place of nil fails the test, and is shown`() {
        expectNil(Int?.none)
        expectIssue(naming: ["41", "seed 7"]) { expectNil(41, "seed 7") }
    }

    @Test func `unwrapping nil fails the test, even if the error is dropped`() throws {
        #expect(try unwrap(Int?.some(41)) == 41)
        expectIssue(naming: ["seed 7"]) { _ = try? unwrap(Int?.none, "seed 7") }
    }
}

import TestSupport
import Testing

struct `Generated documents` {
    @Test func `a manual page does not take text for a request`() throws {
        let page = try Sample.text("--generate man")
        expectTrue(page.hasPrefix(#".TH TOOL 1 "" "tool 1.2.3""#))
        expectContains(page, "\n\\&.begins with a dot\n")
        expectContains(page, ".nf\n    tool topic create a\n.fi\n")
    }

    @Test func `a bar does not end a cell of the reference`() throws {
        expectTrue(
            try Sample.text("--generate markdown").contains(#"| `--mode fast\|safe` | The mode. |"#)
        )
    }

    @Test(arguments: [("zsh", #"it'\''s"#), ("fish", #"it\'s"#)])
    func `a quote in a help text is escaped for its shell`(shell: String, quoted: String) throws {
        expectTrue(try Sample.text("--generate \(shell)").contains(quoted))
    }

    @Test func `an unknown kind is refused`() {
        #expect(throws: (any Error).self) { try Sample.text("--generate pdf") }
    }
}

import Arguments
import JSONParsing
import Platform
import TestSupport
import Testing

@testable import chronik

struct `Text on a terminal` {
    @Test(arguments: [
        ("a\u{1B}[2Jb", #"a\u{1B}[2Jb"#), ("a\r\n\t", #"a\r\n\t"#), ("\u{9B}1m", #"\u{009B}1m"#),
        ("\u{7F}", #"\u{7F}"#), ("a\u{202E}b\u{2066}", #"a\u{202E}b\u{2066}"#), ("ü日本", "ü日本"),
    ])
    func `controls become text`(text: String, shown: String) {
        expectEqual(TerminalText.escaped(text), shown)
    }

    @Test func `bytes that are no UTF-8 are shown in hexadecimal`() {
        let bytes: [UInt8] = [0x61, 0x9B, 0xC3, 0xBC, 0xE2, 0x82, 0x1B, 0xFF, 0xC3]
        expectEqual(TerminalText.escaped(bytes), #"a\x9Bü\xE2\x82\u{1B}\xFF\xC3"#)
    }

    @Test(arguments: [("abc", 3), ("日本", 4), ("e\u{301}", 1), ("👩‍👩‍👧", 2), ("❤️", 2), ("\u{200B}", 0)])
    func `width counts columns`(text: String, width: Int) {
        expectEqual(TerminalText.width(text), width)
    }

    @Test func `JSON holds no control, and reads back the same`() throws {
        let text = "\u{1B}\u{9B}\u{202E}"
        let json = TerminalText.json(.string(text))
        expectEqual(json, #""\u001b\u009b\u202e""#)
        try expectEqual(JSONReader.parse(json[...]).stringValue, text)
    }

    @Test func `an error is escaped, with its remedy on a line of its own`() {
        let error = CommandError("no group \u{1B}c", remedy: "list\nthem")
        expectEqual(error.text, "chronik: no group \\u{1B}c\nremedy: list\\nthem\n")
    }
}

struct `Printing results` {
    private let table = Table(
        ["name", "log_size", "isr"],
        rows: [["日本", .size(1536), .list([.integer(1), .integer(2)])], ["a\nbcd", .none, ""]]
    )

    @Test func `columns are aligned, numbers to the right`() {
        expectEqual(table.text, "NAME    LOG-SIZE  ISR\n日本     1.5 KiB  1,2\na\\nbcd         -\n")
    }

    @Test func `JSON has the exact values`() {
        let terminal = RecordingTerminal()
        Output(format: .json, terminal: terminal).print(
            Details(["ok": .bool(true)], tables: ["t": table])
        )
        let rows =
            #"{"name":"日本","log_size":1536,"isr":[1,2]},{"name":"a\nbcd","log_size":null,"isr":""}"#
        expectEqual(terminal.text(of: .output), #"{"ok":true,"t":[\#(rows)]}"# + "\n")
    }

    @Test func `progress is drawn only on a terminal, fits it, and makes way for other output`() {
        let (pipe, screen) = (RecordingTerminal(), RecordingTerminal(reply: ""))
        for terminal in [pipe, screen] {
            let output = Output(format: .table, terminal: terminal)
            for _ in 1...2 { output.progress("\u{1B} and much more", done: 1, of: 2) }
            output.note("done")
        }
        expectEqual(pipe.text(of: .error), "done\n")
        let bar = "[############------------] 50% \\u{1B} a"
        expectEqual(screen.text(of: .error), "\r\(bar)\u{1B}[K\r\u{1B}[Kdone\n")
    }
}

struct `Confirming a plan` {
    private static let platform = RealPlatform(loopCount: 1)

    /// `nil` if it was refused.
    private func confirm(_ words: [String], on terminal: RecordingTerminal) async throws -> Bool? {
        let program = Program(CommandSpec("x", "", parameters: Plan.parameters))
        guard case .run(let arguments) = try program.parse(words) else { throw CancellationError() }
        let context = CommandContext(
            arguments: arguments,
            environment: [:],
            platform: Self.platform,
            output: Output(format: .table, terminal: terminal),
            interrupt: Interrupt()
        )
        return try? await Plan("Delete it.", steps: Table(["topic"], rows: [["a"]])).confirm(
            context
        )
    }

    @Test(arguments: [("y", true), (" YES ", true), ("", nil), ("yep", nil)] as [(String, Bool?)])
    func `only yes is yes`(reply: String, result: Bool?) async throws {
        let terminal = RecordingTerminal(reply: reply)
        try await expectEqual(confirm([], on: terminal), result)
        expectEqual(terminal.text(of: .error), "Delete it.\nTOPIC\na\nProceed? [y/N] ")
    }

    @Test func `without a terminal it takes the option`() async throws {
        try await expectNil(confirm([], on: RecordingTerminal()))
        try await expectEqual(confirm(["--yes"], on: RecordingTerminal()), true)
    }

    @Test func `a dry run wins, and the plan is its result`() async throws {
        let terminal = RecordingTerminal()
        try await expectEqual(confirm(["--yes", "--dry-run"], on: terminal), false)
        expectEqual(terminal.text(of: .output), "Delete it.\nTOPIC\na\n")
    }
}

struct `A signal` {
    @Test func `ends the process unless it is the first and is handled`() {
        let interrupt = Interrupt()
        expectTrue(!interrupt.deliver())
        interrupt.handle()
        expectTrue(interrupt.deliver())
        expectTrue(interrupt.isRequested)
        expectTrue(!interrupt.deliver())
    }
}

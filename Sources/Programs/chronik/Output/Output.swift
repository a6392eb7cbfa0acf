import Arguments
import Platform
import Synchronization

/// Writes results to standard output in the chosen format, and notes, progress and errors to
/// standard error.
///
/// All text is escaped here or in ``Table``, so commands pass on a broker's text as it is.
final class Output: Sendable {
    enum Format: String, CaseIterable {
        case table, json
    }

    static let formatOption = Option<Format>("--format", .cases, "How results are printed [table].")

    let format: Format
    let terminal: any Terminal
    /// The progress line that is on the screen.
    private let shownProgress = Mutex<String?>(nil)

    init(format: Format, terminal: any Terminal) {
        self.format = format
        self.terminal = terminal
    }

    /// In JSON, each result is one line.
    func print(_ result: some Printable) {
        write(Array((format == .json ? TerminalText.json(result.json) + "\n" : result.text).utf8))
    }

    /// A sentence for people, or `json` for programs.
    func print(_ sentence: String, json: JSONValue) {
        let line = format == .json ? TerminalText.json(json) : TerminalText.escaped(sentence)
        write(Array((line + "\n").utf8))
    }

    /// Lines for people, or `json` for programs.
    func print(_ lines: [String], json: JSONValue) { print(Rendered(lines: lines, json: json)) }

    /// Writes bytes unchanged, for records; the caller escapes them if a terminal shows them.
    func write(_ bytes: [UInt8]) {
        endProgress()
        terminal.write(bytes, to: .output)
    }

    /// A line on standard error.
    func note(_ line: String) { writeError(TerminalText.escaped(line) + "\n") }

    func warn(_ line: String) { note("warning: " + line) }

    func report(_ error: CommandError) { writeError(error.text) }

    /// Draws a bar, if standard error is a terminal; any other output removes it.
    func progress(_ label: String, done: Int64, of total: Int64) {
        guard let columns = terminal.columns(of: .error) else { return }
        let fraction = total > 0 ? min(1, max(0, Double(done) / Double(total))) : 0
        let filled = Int(fraction * 24)
        let bar = String(repeating: "#", count: filled) + String(repeating: "-", count: 24 - filled)
        // A line that wraps cannot be erased.
        let line = TerminalText.prefix(
            "[\(bar)] \(Int(fraction * 100))% \(TerminalText.escaped(label))",
            columns: columns - 1
        )
        shownProgress.withLock { shown in
            if shown != line { terminal.write(Array("\r\(line)\u{1B}[K".utf8), to: .error) }
            shown = line
        }
    }

    func endProgress() {
        shownProgress.withLock { shown in
            if shown.take() != nil { terminal.write(Array("\r\u{1B}[K".utf8), to: .error) }
        }
    }

    /// Writes text that is already escaped.
    func writeError(_ text: String) {
        endProgress()
        terminal.write(Array(text.utf8), to: .error)
    }
}

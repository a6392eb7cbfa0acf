import KafkaClient
import KafkaMessages
import Platform

/// Prints the errors of single items as they occur, each error and each remedy once.
final class FailureReport {
    private let output: Output
    private var printed: Set<String> = []
    private var exitCodes: Set<CommandError.ExitCode> = []

    init(_ output: Output) { self.output = output }

    func add(_ error: any Error) {
        let error = CommandError(error)
        exitCodes.insert(error.exitCode)
        guard let message = error.message, printed.insert(message).inserted else { return }
        let remedy = error.remedy.flatMap { printed.insert($0).inserted ? $0 : nil }
        output.report(CommandError(message.wireText, remedy: remedy))
    }

    /// Whether `check` passes; its error is reported otherwise.
    func passes(_ check: () throws -> Void) -> Bool {
        do {
            try check()
            return true
        } catch {
            add(error)
            return false
        }
    }

    /// The value, or `nil` after its error is reported.
    func value<Value>(of result: Result<Value, ClientError>?) -> Value? {
        if let error = result?.error { add(error) }
        return try? result?.get()
    }

    /// The keys that succeeded, in their order and with their values; the others are reported.
    func values<Key, Value>(
        of keys: [Key],
        in results: [Key: Result<Value, ClientError>]
    ) -> [(key: Key, value: Value)] {
        keys.compactMap { key in value(of: results[key]).map { (key, $0) } }
    }

    /// Throws if anything was reported, with the exit code that all errors share, or else 1.
    func check() throws(CommandError) {
        guard let code = exitCodes.first else { return }
        throw CommandError(nil, exitCode: exitCodes.count == 1 ? code : .failure)
    }
}

extension Output {
    /// Prints what a command changed: a sentence for each row, or the table as JSON.
    func print(changes: Table, sentence: ([Cell]) -> String) {
        print(changes.rows.map(sentence), json: changes.json)
    }

    /// Prints what a command changed as a table below a sentence; without rows, no text.
    func print(changes: Table, below sentence: String) {
        let text = changes.rows.isEmpty ? "" : [sentence].escapedLines + changes.text
        print(Rendered(text: text, json: changes.json))
    }

    /// The result of a command that has reported why it changes nothing.
    func printNoChanges() { print([String](), json: .array([])) }
}

import KafkaClient
import KafkaMessages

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
    /// Prints what a command changed; in table format, an empty table is omitted.
    func print(changes: Table) {
        if format == .json || !changes.rows.isEmpty { print(changes) }
    }
}

import Arguments

/// Why a command failed, and what the operator can do about it.
struct CommandError: Error, Equatable {
    enum ExitCode: Int32 {
        /// The command failed, or found the thing that it checks to be unhealthy.
        case failure = 1
        /// `diff` failed; its 1 means that the cluster differs.
        case comparisonFailed = 2
        case usage = 64
        /// No broker could be reached: `EX_UNAVAILABLE`.
        case unavailable = 69
        /// Authentication or authorization failed: `EX_NOPERM`.
        case denied = 77
        /// SIGINT or SIGTERM ended the command before it was done.
        case interrupted = 130
    }

    /// `nil` if the output has already explained the failure.
    let message: String?
    let remedy: String?
    let exitCode: ExitCode

    init(_ message: String?, remedy: String? = nil, exitCode: ExitCode = .failure) {
        self.message = message
        self.remedy = remedy
        self.exitCode = exitCode
    }

    init(_ error: any Error) {
        self = (error as? any CommandErrorConvertible)?.commandError ?? Self("\(error)")
    }

    /// An error for arguments that parse, but do not fit together.
    static func usage(_ message: String, remedy: String? = nil) -> Self {
        Self(message, remedy: remedy, exitCode: .usage)
    }

    /// The text for standard error, escaped so that a broker's message cannot control the terminal.
    var text: String {
        let lines = [message.map { "chronik: \($0)" }, remedy.map { "remedy: \($0)" }]
        return lines.compactMap { $0.map { TerminalText.escaped($0) + "\n" } }.joined()
    }
}

/// A library's error with its own remedy and exit code, so that commands can let it propagate.
protocol CommandErrorConvertible: Error {
    var commandError: CommandError { get }
}

extension CommandError: CommandErrorConvertible {
    var commandError: CommandError { self }
}

extension UsageError: CommandErrorConvertible {
    var commandError: CommandError { .usage(description, remedy: "see \(command) --help") }
}

import Platform

/// All errors that keep a program from starting with its configuration, one per line.
///
/// The caller prints ``message`` and exits with 78, `EX_CONFIG` of sysexits.h.
package struct ConfigurationError: Error, Equatable, CustomStringConvertible {
    package static let exitCode: Int32 = 78

    /// Why a file could not be read.
    enum FileCause: Equatable {
        case notText
        case system(errno: Int32)
    }

    package let errors: [String]
    private(set) var fileCause: FileCause?

    package init(_ errors: [String]) {
        precondition(!errors.isEmpty, "a configuration error needs at least one message")
        // Errors quote the user's input, which may hold line breaks.
        self.errors = errors.map(Logger.escapingControls)
    }

    package init(_ failure: String) { self.init([failure]) }

    init(_ failure: String, _ cause: FileCause) {
        self.init(failure)
        fileCause = cause
    }

    /// The cause only restates a message, and is dropped when errors are collected.
    package static func == (left: Self, right: Self) -> Bool { left.errors == right.errors }

    package var message: String { errors.joined(separator: "\n") }
    package var description: String { message }
}

import Platform

/// Why a program cannot start as it was told to: every problem found, one a line.
///
/// The caller prints ``message`` and exits with 78, `EX_CONFIG` of sysexits.h.
package struct ConfigurationError: Error, Equatable, CustomStringConvertible {
    package static let exitCode: Int32 = 78

    package let errors: [String]

    package init(_ errors: [String]) {
        precondition(!errors.isEmpty, "an error without a problem")
        // They quote what was written, which may hold line breaks.
        self.errors = errors.map(Logger.escapingControls)
    }

    package init(_ failure: String) { self.init([failure]) }

    package var message: String { errors.joined(separator: "\n") }
    package var description: String { message }
}

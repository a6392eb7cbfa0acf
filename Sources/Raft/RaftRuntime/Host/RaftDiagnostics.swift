import Platform

/// Controls the library's logging to standard error.
///
/// The library logs events that an operator should know of, and never individual requests.
public enum RaftDiagnostics {
    public enum Level: Sendable {
        case debug, info, warning, error
    }

    /// Sets the minimum level that is logged; the default is `info`.
    public static func setLevel(_ level: Level) {
        let minimum: Logger.Level =
            switch level {
            case .debug: .debug
            case .info: .info
            case .warning: .warning
            case .error: .error
            }
        Logger.configure(level: minimum, format: .text)
    }
}

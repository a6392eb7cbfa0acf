import Synchronization

/// The lowest level that each logger of this process writes.
package enum LogLevels {
    /// The values of ``Logger/Level``, and one above them that disables a logger.
    package enum Threshold: Int, Sendable, CaseIterable {
        case trace, debug, info, warning, error, fatal
    }

    private struct State {
        var root = Threshold.info.rawValue
        var overrides: [String: Int] = [:]
    }

    private static let state = Mutex(State())
    /// The lowest of all thresholds: a line below it costs no lock.
    private static let lowest = Atomic(Threshold.info.rawValue)

    static func isEnabled(_ level: Logger.Level, for label: String) -> Bool {
        level.rawValue >= lowest.load(ordering: .relaxed)
            && level.rawValue >= threshold(of: label).rawValue
    }

    /// The threshold of a logger; `nil` names the root, which loggers without their own follow.
    package static func threshold(of label: String?) -> Threshold {
        let raw = state.withLock { state -> Int in
            guard let label, let own = state.overrides[label] else { return state.root }
            return own
        }
        return Threshold(rawValue: raw) ?? .info
    }

    package static func setRoot(_ threshold: Threshold) { update { $0.root = threshold.rawValue } }

    /// With `nil` the logger follows the root again.
    package static func set(_ threshold: Threshold?, of label: String) {
        update { $0.overrides[label] = threshold?.rawValue }
    }

    private static func update(_ change: (inout State) -> Void) {
        state.withLock { state in
            change(&state)
            lowest.store(state.overrides.values.reduce(state.root, min), ordering: .relaxed)
        }
    }
}

import Platform

/// Decides when the metadata leader's next attempt at a recovery point is due.
struct PointSchedule {
    /// What the next attempt serves.
    enum Trigger {
        case interval
        /// A request needs a cut that has not begun.
        case request
    }

    private enum Pace {
        case steady
        /// The attempts since the last point have failed, the last one at `time`.
        case backingOff(failures: Int, time: MonotonicTime)
    }

    private static let longestBackoff = Nanoseconds.seconds(30)
    private static let longestBackoffOfRequest = Nanoseconds.seconds(1)

    private let interval: Nanoseconds
    private var trigger = Trigger.interval
    private var pace = Pace.steady

    init(interval: Nanoseconds) { self.interval = interval }

    var failures: Int { if case .backingOff(let failures, _) = pace { failures } else { 0 } }

    /// When the interval after the newest point ends.
    func regularTime(after newest: PointStatus.Newest?) -> MonotonicTime {
        newest.map { $0.began + interval } ?? .min
    }

    func dueTime(after newest: PointStatus.Newest?) -> MonotonicTime {
        let (earliest, longest): (MonotonicTime, Nanoseconds) =
            switch trigger {
            case .interval: (regularTime(after: newest), Self.longestBackoff)
            case .request: (.min, Self.longestBackoffOfRequest)
            }
        guard case .backingOff(let failures, let time) = pace else { return earliest }
        return max(earliest, time + min(.milliseconds(50) << min(failures, 16), interval, longest))
    }

    mutating func request() { trigger = .request }

    /// Returns what the attempt serves; a later request needs another attempt.
    mutating func beginAttempt() -> Trigger { exchange(&trigger, with: .interval) }

    mutating func fail(at time: MonotonicTime) {
        pace = .backingOff(failures: failures + 1, time: time)
    }

    mutating func endBackoff() { pace = .steady }

    /// Forgets the request and the failures, because another node leads the metadata.
    mutating func reset() { self = Self(interval: interval) }
}

import Platform
import Synchronization

/// Logs events that an operator looks up afterwards, and that clients can cause in any number.
///
/// Unlike a ``LogLimiter`` it allows a burst, since each line is about a different event.
package final class EventLog: Sendable {
    static let linesPerPeriod = 100
    private static let period = Nanoseconds.seconds(10)

    private struct Budget {
        var end = MonotonicTime.min
        var events = 0
    }

    private let log: Logger
    private let clock: any Clock
    private let budget = Mutex(Budget())

    package init(_ log: Logger, clock: any Clock) {
        self.log = log
        self.clock = clock
    }

    /// Escapes a client's text as a field's value, so that it cannot end the field.
    package static func value(_ text: String) -> String { AuditLogger.value(text) }

    package func info(_ message: String, _ fields: @autoclosure () -> KeyValuePairs<String, String>)
    {
        let now = clock.monotonic
        let events = budget.withLock { budget in
            if now >= budget.end { budget = Budget(end: now + Self.period) }
            budget.events += 1
            return budget.events
        }
        if events <= Self.linesPerPeriod {
            log.info(message, fields())
        } else if events == Self.linesPerPeriod + 1 {
            log.info("further lines are left out for up to 10 seconds", ["first": message])
        }
    }
}

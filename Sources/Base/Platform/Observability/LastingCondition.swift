import Synchronization

/// Logs a condition once when it begins, and again with its duration when it ends.
///
/// A cause that is new to the condition gets a line too, since its remedy may differ.
package final class LastingCondition: Sendable {
    private static let maxCauses = 8

    private let clock: any Clock
    private let state = Mutex<(since: Int64, causes: [String])?>(nil)

    package init(clock: any Clock) { self.clock = clock }

    /// Records that the condition holds, and calls `log` unless this cause was already logged.
    package func holds(because cause: String = "", _ log: () -> Void) {
        let now = clock.monotonicNanoseconds
        let isNew = state.withLock { state in
            let (since, causes) = state ?? (now, [])
            guard !causes.contains(cause), causes.count < Self.maxCauses else { return false }
            state = (since, causes + [cause])
            return true
        }
        if isNew { log() }
    }

    /// The condition is over; if it held, calls `log` with its duration, as in "12.3".
    package func ended(_ log: (_ seconds: String) -> Void) {
        guard let since = state.withLock({ $0.take() })?.since else { return }
        let tenths = max(0, clock.monotonicNanoseconds - since) / 100_000_000
        log("\(tenths / 10).\(tenths % 10)")
    }
}

import Platform

/// Runs a periodic check early, once stored state has been loaded.
///
/// Otherwise a node that restarts, or loses a leadership, more often than the interval would never
/// run it.
package final class FirstCheck: @unchecked Sendable {
    // Unchecked: confined to its loop.
    private static let longestDelay = Nanoseconds.seconds(30)

    private var isScheduled = false

    package init() {}

    /// Schedules the check; calls that come before it has run share it.
    package func schedule(
        on loop: EventLoop,
        interval: Nanoseconds,
        _ check: @escaping @Sendable () -> Void
    ) {
        loop.preconditionInEventLoop()
        guard !isScheduled else { return }
        isScheduled = true
        _ = loop.schedule(in: min(interval / 8, Self.longestDelay)) { [self] in
            isScheduled = false
            check()
        }
    }
}

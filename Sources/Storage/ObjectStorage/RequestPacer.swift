import Platform
import Synchronization

/// Spaces all of a node's requests to a store that asks for fewer.
///
/// Each request's own backoff is not enough, since a hundred readers then still send hundreds of
/// requests a second. The interval doubles when the store throttles, and shrinks by a quarter with each
/// success. So it settles near the rate that the store allows, and is gone a second after the
/// throttling.
package final class RequestPacer: Sendable {
    private struct State {
        /// The time between the starts of two requests; 0 while they are not spaced.
        var interval: Nanoseconds = 0
        var lastStart = MonotonicTime.min
        var lastRaise = MonotonicTime.min
        /// The tickets of the requests that wait, oldest first.
        var waiting: [UInt64] = []
        var lastTicket: UInt64 = 0
        var throttled: (error: ObjectStoreError, time: MonotonicTime)?
    }

    private static let shortestInterval = Nanoseconds.milliseconds(4)
    private static let longestInterval = Nanoseconds.milliseconds(250)
    /// The throttling counts as over once the store has not asked for this long.
    private static let lifetime = Nanoseconds.seconds(10)
    private static let log = Logger("object-store")

    private let loop: EventLoop
    private let episode: LastingCondition
    private let state = Mutex(State())

    package init(loop: EventLoop) {
        self.loop = loop
        episode = LastingCondition(clock: loop.clock)
    }

    /// The store's latest request for fewer requests; `nil` if it has made none lately.
    package var throttling: ObjectStoreError? {
        let now = loop.clock.monotonic
        return state.withLock { $0.throttled }
            .flatMap { now - $0.time < Self.lifetime ? $0.error : nil }
    }

    /// Waits until a request may start, and returns that time.
    ///
    /// A waiter reserves no time, so that all start as soon as the interval has shrunk. Waiters start
    /// in order, so that many readers cannot starve a recovery point.
    func admit(by deadline: MonotonicTime?) async throws(ObjectStoreError) -> MonotonicTime {
        let ticket = state.withLock { state in
            state.lastTicket += 1
            state.waiting.append(state.lastTicket)
            return state.lastTicket
        }
        defer { state.withLock { $0.waiting.removeAll { $0 == ticket } } }
        while true {
            let now = loop.clock.monotonic
            let wait = state.withLock { state -> (end: MonotonicTime, cause: ObjectStoreError)? in
                let end = state.lastStart + state.interval
                if let throttled = state.throttled, now - throttled.time < Self.lifetime {
                    if state.interval > 0, now < end { return (end, throttled.error) }
                    if state.interval > 0, state.waiting.first != ticket {
                        return (now + Self.shortestInterval, throttled.error)
                    }
                } else {
                    state.interval = 0
                }
                state.lastStart = now
                return nil
            }
            guard let wait else { return now }
            if let deadline, wait.end >= deadline { throw wait.cause }
            await loop.sleep(for: wait.end - now)
        }
    }

    /// Records that the store has throttled a request that began at `start`.
    func slowDown(for error: ObjectStoreError, ofRequestAt start: MonotonicTime) {
        CoverageMark.storeThrottled.hit()
        let now = loop.clock.monotonic
        state.withLock {
            $0.throttled = (error, now)
            // Requests that were already under way say nothing about the new interval.
            guard start >= $0.lastRaise else { return }
            $0.interval = min(max(2 * $0.interval, Self.shortestInterval), Self.longestInterval)
            $0.lastRaise = now
        }
        episode.holds {
            Self.log.warning(
                "the object store throttles requests, so the node sends fewer",
                ["error": "\(error)"]
            )
        }
    }

    /// Records that the store has served a request.
    func speedUp() {
        state.withLock {
            $0.interval = $0.interval > Self.shortestInterval ? $0.interval * 3 / 4 : 0
        }
        guard throttling == nil else { return }
        episode.ended {
            Self.log.info("the object store no longer throttles requests", ["seconds": $0])
        }
    }
}

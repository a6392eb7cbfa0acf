import Platform

/// Counts one connection's traffic, both since it was opened and in the last 30 to 60 seconds.
///
/// The recent figures cover the current window and the previous one. Only a request advances the
/// window, so a response counts in the window of the latest request, and sending needs no clock.
package struct ConnectionTraffic: Sendable {
    package struct Counts: Equatable, Sendable {
        package var requests: Int64 = 0
        package var bytesIn: Int64 = 0
        package var bytesOut: Int64 = 0

        package init() {}
    }

    package struct Rates: Equatable, Sendable {
        package var requests = 0.0
        package var bytesIn = 0.0
        package var bytesOut = 0.0

        package init() {}
    }

    private static let windowNanoseconds = Nanoseconds.seconds(30)

    package private(set) var total = Counts()
    let opened: MonotonicTime
    private var windowStart: MonotonicTime
    private var totalAtWindow = Counts()
    private var totalAtPreviousWindow = Counts()

    init(opened: MonotonicTime) { (self.opened, windowStart) = (opened, opened) }

    mutating func countRequest(bytes: Int, at now: MonotonicTime) {
        advance(to: now)
        total.requests &+= 1
        total.bytesIn &+= Int64(bytes)
    }

    mutating func countSent(bytes: Int) { total.bytesOut &+= Int64(bytes) }

    /// The recent rates, per second.
    func rates(at now: MonotonicTime) -> Rates {
        var current = self
        current.advance(to: now)
        let start = max(opened, current.windowStart - Self.windowNanoseconds)
        // Use at least a second, or a new connection's first request would look like a high load.
        let seconds = max(1, (now - start).fractionalSeconds)
        let before = current.totalAtPreviousWindow
        var rates = Rates()
        rates.requests = Double(total.requests &- before.requests) / seconds
        rates.bytesIn = Double(total.bytesIn &- before.bytesIn) / seconds
        rates.bytesOut = Double(total.bytesOut &- before.bytesOut) / seconds
        return rates
    }

    private mutating func advance(to now: MonotonicTime) {
        guard now - windowStart >= Self.windowNanoseconds else { return }
        let windows = (now - windowStart).divided(by: Self.windowNanoseconds)
        totalAtPreviousWindow = windows == 1 ? totalAtWindow : total
        totalAtWindow = total
        windowStart += windows * Self.windowNanoseconds
    }
}

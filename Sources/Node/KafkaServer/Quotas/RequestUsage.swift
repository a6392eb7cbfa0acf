import Bytes
import KafkaMessages
import Platform

/// Charges one request to its client's quotas as it proceeds; confined to the connection's loop.
///
/// Request time is a base cost, plus the time on the loop to decode the request, to run its handler
/// until it first waits, and to encode the response. The simulator's clock stands still meanwhile, so
/// there only the base cost counts.
package final class RequestUsage {
    /// The fixed cost of work that is not timed: system calls, and work on other threads.
    static let baseNanoseconds = Nanoseconds.microseconds(20)

    struct Entry {
        let meter: QuotaMeter
        /// Whether the connection has not been charged to this account before.
        let isFirst: Bool
    }

    private let throttle: ConnectionThrottle
    private let time: Entry?
    private let fetched: Entry?
    /// The time that may still be charged.
    ///
    /// A request costs at most a second of its quota, so that a process pause while it is timed
    /// cannot throttle a client for long.
    private var chargeableTime: Double
    /// The start of the work being timed, or of its part that is not charged yet.
    private var timedSince: MonotonicTime?

    init(_ throttle: ConnectionThrottle, time: Entry?, fetched: Entry?) {
        self.throttle = throttle
        self.time = time
        self.fetched = fetched
        chargeableTime = time?.meter.rate ?? 0
    }

    /// The part of `nanoseconds` that is to be charged.
    func takeTime(_ nanoseconds: Nanoseconds) -> Double {
        let amount = min(Double(nanoseconds.rawValue), chargeableTime)
        chargeableTime -= amount
        return amount
    }

    /// Runs `work` and charges its time.
    func timing<T>(_ work: () throws -> T) rethrows -> T {
        guard time != nil, timedSince == nil else { return try work() }
        timedSince = throttle.now
        defer {
            chargeTime()
            timedSince = nil
        }
        return try work()
    }

    /// Limits a fetch to one second of its quota, which keeps throttle times short.
    ///
    /// The first batch is returned whatever its size.
    ///
    /// - Returns: False if the fetch must get no records, because it is the first of its connection
    ///   and its client is in debt.
    package func limit(maxBytes: inout Int32, isIncremental: Bool) -> Bool {
        guard let fetched else { return true }
        maxBytes = Int32(min(Double(maxBytes), fetched.meter.rate))
        let now = throttle.now
        return !fetched.isFirst || isIncremental
            || fetched.meter.debt(in: .all, now: now).delay(now: now) == 0
    }

    /// Charges a response and encodes it with its throttle time; `nil` stands for no response.
    package func finish<Response: KafkaMessage>(
        _ response: Response?,
        recordBytes: Int,
        encode: (Response) -> RequestOutcome
    ) -> RequestOutcome {
        chargeTime()
        chargeFetched(recordBytes)
        let throttleTime = throttle.reportThrottleTime()
        guard var response else { return .noResponse }
        if throttleTime > 0, var throttled = response as? any ThrottledResponse {
            throttled.throttleTimeMs = max(throttled.throttleTimeMs, throttleTime)
            response = throttled as? Response ?? response
        }
        let outcome = timing { encode(response) }
        if case .response(let frame) = outcome { chargeFetched(frame.count - recordBytes) }
        return outcome
    }

    private func chargeFetched(_ bytes: Int) {
        guard let fetched else { return }
        throttle.owe(fetched.meter.charge(Double(max(0, bytes)), to: .all, now: throttle.now))
    }

    private func chargeTime() {
        guard let time, let since = timedSince else { return }
        let now = throttle.now
        timedSince = now
        let amount = takeTime(now - since)
        guard amount > 0 else { return }
        if time.isFirst { _ = time.meter.charge(amount, to: .firstRequests, now: now) }
        throttle.owe(time.meter.charge(amount, to: .all, now: now))
    }
}

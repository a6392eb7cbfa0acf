import Platform

/// Usage against a rate, with some seconds of credit; a charge is never refused, it becomes debt.
///
/// Debt is paid in the order of the charges. It is kept in units, not in time, so that a new rate
/// also applies to those who already wait.
struct TokenBucket {
    /// The running total of all charges up to a given charge.
    typealias Position = Double

    /// Keeps the waits of absurdly small rates representable.
    private static let maxDelayNanoseconds = 1e18

    private(set) var end: Position = 0
    private var paid: Position
    /// Units per second.
    private var rate: Double
    private var updated: MonotonicTime
    private let creditSeconds: Double

    init(rate: Double, creditSeconds: Double = 1, now: MonotonicTime) {
        self.rate = rate
        self.creditSeconds = creditSeconds
        paid = rate * creditSeconds
        updated = now
    }

    /// Pays off debt for the time since the last call, at the higher rate, since the time of a rate
    /// change is unknown.
    mutating func advance(to now: MonotonicTime, rate newRate: Double) {
        let seconds = max(0, now - updated).fractionalSeconds
        paid = min(end + newRate * creditSeconds, paid + max(rate, newRate) * seconds)
        rate = newRate
        updated = max(updated, now)
    }

    mutating func charge(_ amount: Double) { end += amount }

    /// The nanoseconds until everything up to `position` is paid.
    func delay(until position: Position) -> Nanoseconds {
        guard position > paid else { return 0 }
        let nanoseconds = ((position - paid) / rate * 1e9).rounded(.up)
        return Nanoseconds(Int64(min(nanoseconds, Self.maxDelayNanoseconds)))
    }
}

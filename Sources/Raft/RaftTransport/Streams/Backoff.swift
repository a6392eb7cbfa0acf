import Platform

/// Exponential backoff between connection attempts, with jitter.
///
/// The jitter keeps nodes that were disconnected at the same time from reconnecting together.
struct Backoff {
    let least: Int64
    let most: Int64
    private var failures = 0

    init(least: Int64, most: Int64) {
        precondition(least > 0 && most >= least, "a wait of \(least) to \(most) ns")
        self.least = least
        self.most = most
    }

    /// Returns the next wait, which is between half of the full backoff and all of it.
    mutating func next(_ generator: inout SeededGenerator) -> Int64 {
        // The exponent is capped, since 2^30 times the minimum exceeds any practical limit.
        let full = min(most, least.multipliedReportingOverflow(by: 1 << Int64(min(failures, 30))).0)
        failures += 1
        let wait = full <= 0 ? most : full
        return wait - Int64(generator.below(Int(wait / 2) + 1))
    }

    mutating func reset() { failures = 0 }
}

import Platform
import Synchronization

/// Measures the rate at which a node's flushes write batches; used from all loops.
///
/// Rounds of direct writes count too, since they do the flushes' writing.
package final class FlushMeter: Sendable {
    /// The time over which the rate is averaged; it covers several rounds of flushes.
    private static let windowSeconds = 1.0

    private struct Average {
        var bytesPerSecond = 0.0
        var updatedAt: MonotonicTime = 0

        func decayed(until now: MonotonicTime) -> Double {
            bytesPerSecond / (1 + max(0, now - updatedAt).fractionalSeconds / windowSeconds)
        }
    }

    private let average = Mutex(Average())

    func record(bytes: Int, at now: MonotonicTime) {
        average.withLock {
            let rate = $0.decayed(until: now) + Double(bytes) / Self.windowSeconds
            $0 = Average(bytesPerSecond: rate, updatedAt: now)
        }
    }

    func bytesPerSecond(at now: MonotonicTime) -> Double {
        average.withLock { $0.decayed(until: now) }
    }
}

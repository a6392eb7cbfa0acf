import Platform
import Synchronization

/// Keeps records unsettled while a recovery point is cut, although their dead letters are written.
///
/// The point might capture the dead-letter topic before a letter, and the source after it.
package final class ArchiveHold: Sendable {
    private let clock: any Clock
    /// When each hold ends by itself, by its id.
    private let expiries = Mutex<[UInt64: MonotonicTime]>([:])

    init(clock: any Clock) { self.clock = clock }

    var isHeld: Bool {
        let now = clock.monotonic
        return expiries.withLock { $0.values.contains { $0 > now } }
    }

    package func begin(_ id: UInt64, milliseconds: Milliseconds) {
        let now = clock.monotonic
        expiries.withLock {
            $0 = $0.filter { $0.value > now }
            $0[id] = now + milliseconds.inNanoseconds
        }
    }

    /// - Returns: Whether the hold has lasted until now.
    @discardableResult
    package func end(_ id: UInt64) -> Bool {
        expiries.withLock { $0.removeValue(forKey: id) ?? .min } > clock.monotonic
    }
}

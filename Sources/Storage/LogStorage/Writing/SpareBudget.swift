import Platform
import Synchronization

/// Limits how much disk space the bytes of a node's dropped segments take, and for how long.
package final class SpareBudget: Sendable {
    /// One file's share, from the drop of its segment until its old bytes are gone.
    final class Reservation: Sendable {
        private let budget: SpareBudget
        private let bytes: Int
        private let since: MonotonicTime

        fileprivate init(_ bytes: Int, of budget: SpareBudget) {
            self.budget = budget
            self.bytes = bytes
            since = budget.clock.monotonic
        }

        deinit { budget.release(bytes) }

        private var age: Nanoseconds { budget.clock.monotonic - since }

        /// Whether a segment that begins now has enough time to overwrite the file.
        var isFresh: Bool { age < budget.settings.spareLifetime / 2 && !budget.isShort }

        var isExpired: Bool { age >= budget.settings.spareLifetime || budget.isShort }
    }

    private struct State {
        var reserved = 0
        var free = Int.max
    }

    private let settings: SegmentWriteSettings
    private let clock: any Clock
    private let state = Mutex(State())

    init(_ settings: SegmentWriteSettings, clock: any Clock) {
        self.settings = settings
        self.clock = clock
    }

    package var reservedBytes: Int { state.withLock { $0.reserved } }

    /// Whether space is short, which expires all reservations; they may take at most a quarter of
    /// the free space.
    private var isShort: Bool {
        state.withLock { $0.free < max(SegmentDisk.ampleBytes, 4 * $0.reserved) }
    }

    package func observe(freeBytes: Int) { state.withLock { $0.free = freeBytes } }

    /// Reserves space; `nil` if the total would exceed the limit, or an eighth of the free space.
    func reserve(_ bytes: Int) -> Reservation? {
        let isGranted = state.withLock { state in
            guard state.reserved + bytes <= min(settings.mostSpareBytes, state.free / 8) else {
                return false
            }
            state.reserved += bytes
            return true
        }
        return isGranted ? Reservation(bytes, of: self) : nil
    }

    private func release(_ bytes: Int) { state.withLock { $0.reserved -= bytes } }
}

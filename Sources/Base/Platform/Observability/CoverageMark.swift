import Glibc
import Synchronization

/// Names a rare path in production code, so that a simulation can report which paths it reached.
///
/// Nothing is counted before ``startCounting()``; until then a mark costs one load of a flag, on a
/// path that is rarely taken. Each module declares and lists its own marks in
/// `SimulationHooks.swift`.
package struct CoverageMark: Hashable, Sendable {
    package let rawValue: String

    package init(_ rawValue: String) { self.rawValue = rawValue }

    private static let isCounting = Atomic(false)
    private static let counts = Mutex<[CoverageMark: Int]>([:])
    /// The watcher of each thread.
    private static let watchers = Mutex<[pthread_t: Watch]>([:])

    /// Receives a mark and its arguments.
    ///
    /// They are the group and term for an election, and the group for a lost end or a lost
    /// reference.
    package typealias Watch = @Sendable (_ mark: CoverageMark, _ a: UInt64, _ b: UInt64) -> Void

    /// Records that this path was taken.
    package func hit(_ a: UInt64 = 0, _ b: UInt64 = 0) {
        guard Self.isCounting.load(ordering: .relaxed) else { return }
        Self.counts.withLock { $0[self, default: 0] += 1 }
        let thread = pthread_self()
        if let watch = Self.watchers.withLock({ $0[thread] }) { watch(self, a, b) }
    }

    /// Resets all counts and starts counting, for the whole process.
    package static func startCounting() {
        counts.withLock { $0 = [:] }
        isCounting.store(true, ordering: .relaxed)
    }

    /// Sets the closure that receives every mark counted on the calling thread.
    ///
    /// It is per thread because several simulations may run in one process.
    package static func watch(_ watch: Watch?) {
        watchers.withLock { $0[pthread_self()] = watch }
    }

    /// How often this was hit since ``startCounting()``.
    package var count: Int { Self.counts.withLock { $0[self] ?? 0 } }
}

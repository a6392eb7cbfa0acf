import Platform
import Synchronization

/// A node's estimate of its cluster's time, and whether anything may expire by it.
///
/// It runs on the monotonic clock, so a jump of the system clock never affects it; only the
/// ``ClockKeeper`` sets it.
package final class ClusterClock: Sendable {
    /// Milliseconds by which a node's system clock may differ from the majority's.
    package static let maxSkew: Milliseconds = 300_000
    /// A system clock within this time of the trusted time is used directly.
    package static let precision: Milliseconds = 1_000

    private enum State {
        case starting
        case paused
        /// Data may expire while the system clock minus the monotonic clock stays in this range.
        case expiring(ClosedRange<Int64>)
    }

    package let system: any Clock
    /// The trusted time minus the monotonic clock, in milliseconds.
    private let offset: Atomic<Int64>
    /// How far the reference is ahead of the trusted time; 0 if it has jumped.
    private let lag = Atomic<Int64>(0)
    private let firstAge = Atomic(Int64.min)
    private let state = Mutex(State.starting)
    private let restoredTime = Mutex<ClusterTime?>(nil)

    /// Nothing expires before the first ``set(to:systemClock:)``.
    package init(_ system: any Clock) {
        self.system = system
        offset = Atomic(system.wall.rawValue - system.uptime.rawValue)
    }

    /// Trusts the current time of the system clock, for partitions that run without a node.
    package convenience init(trusting system: any Clock) {
        self.init(system)
        set(to: TrustedTime(reference: system.wall), systemClock: .isReference)
    }

    private var uptime: Int64 { system.uptime.rawValue }

    /// Milliseconds since 1970; takes no lock.
    package var now: ClusterTime {
        let (wall, trusted) = (system.wall.rawValue, uptime + offset.load(ordering: .relaxed))
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .wrongClockExpires { return ClusterTime(wall) }
        #endif
        return ClusterTime(abs(wall - trusted) <= Self.precision.rawValue ? wall : trusted)
    }

    /// The time for due times: ``now`` without the slow catching up, which only protects against
    /// deletions.
    package var present: ClusterTime {
        let wall = system.wall.rawValue
        let reference = uptime + offset.load(ordering: .relaxed) + lag.load(ordering: .relaxed)
        return ClusterTime(abs(wall - reference) <= Self.precision.rawValue ? wall : reference)
    }

    /// The time for record timestamps: the system clock's, unless that is behind.
    package var timestamp: Int64 { max(system.wall.rawValue, now.rawValue) }

    /// True until the keeper has first compared the clocks; a check should then be repeated soon.
    package var isStarting: Bool {
        state.withLock { if case .starting = $0 { true } else { false } }
    }

    /// False while this node's clock or the cluster's may be wrong.
    package var mayExpire: Bool {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .wrongClockExpires { return true }
        #endif
        guard case .expiring(let offsets) = state.withLock({ $0 }) else { return false }
        return offsets.contains(system.wall.rawValue - uptime)
    }

    /// Whether data older than `age` may expire; call it before reading ``now``.
    package func mayExpire(after age: Milliseconds) -> Bool { mayExpire && measures(age) }

    /// Whether a timestamp that seems `age` old cannot come from a clock that was far behind.
    package func measures(_ age: Milliseconds) -> Bool {
        now.rawValue - min(max(0, age.rawValue), TrustedTime.range.upperBound)
            >= firstAge.load(ordering: .relaxed)
    }

    /// The time of the recovery point that this process has restored.
    package var restoredPointTime: ClusterTime? {
        get { restoredTime.withLock { $0 } }
        set { restoredTime.withLock { $0 = newValue } }
    }

    // MARK: For the keeper

    /// How this node's system clock relates to the reference of a ``TrustedTime``.
    package enum SystemClock: Sendable {
        case isReference
        /// The reference is the majority's clock.
        case isCompared
        /// The majority's clock is not known yet.
        case isUncompared
    }

    /// Ends the start without a trusted time; nothing expires until one is set.
    package func pause() { state.withLock { $0 = .paused } }

    package func set(to trusted: TrustedTime, systemClock: SystemClock) {
        let uptime = uptime
        firstAge.store(trusted.agesFrom.rawValue, ordering: .relaxed)
        let (expected, limit) =
            systemClock == .isReference
            ? (trusted.time.rawValue, TrustedTime.tolerance)
            : (trusted.reference.rawValue, Self.maxSkew)
        let offsets = expected - uptime - limit.rawValue...expected - uptime + limit.rawValue
        state.withLock { state in
            offset.store(trusted.time.rawValue - uptime, ordering: .relaxed)
            lag.store(
                trusted.hasJumped ? 0 : trusted.reference.rawValue - trusted.time.rawValue,
                ordering: .relaxed
            )
            guard systemClock != .isUncompared else { return }
            state = trusted.isSettled ? .expiring(offsets) : .paused
        }
    }
}

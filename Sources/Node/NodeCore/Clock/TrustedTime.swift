import Bytes
import Platform

/// The time that a node trusts, and how it follows a reference clock that may be set wrong.
///
/// The reference is the system clock of a standalone node, and the majority's in a cluster. The
/// trusted time advances with the monotonic clock. All times are in milliseconds.
///
/// | the reference | the trusted time | expiry |
/// |---|---|---|
/// | moves ahead by up to an hour | catches up by a tenth of the running time | continues |
/// | moves back by up to an hour | follows | continues |
/// | moves further | stays | waits until the reference returns, or is accepted |
/// | is over a day ahead at startup | follows | waits for a day of running time |
/// | reverts what it gained at the last startup or acceptance | follows | continues |
package struct TrustedTime: Sendable, Equatable {
    package static let tolerance: Milliseconds = 3_600_000
    static let day: Milliseconds = 86_400_000
    /// A longer downtime more likely means that the clock was wrong before the stop, or is wrong
    /// now.
    private static let longestDowntime = 30 * day
    /// The range of valid times, within which no sum overflows.
    package static let range: ClosedRange<Int64> = -(1 << 56)...(1 << 56)

    package private(set) var time: ClusterTime
    /// The reference's reading at `time`.
    package private(set) var reference: WallTime
    /// The last step of `time` that the monotonic clock has not confirmed.
    package private(set) var step: Milliseconds = 0
    /// The running time for which expiry still waits after that step.
    package private(set) var wait: Milliseconds = 0
    /// Earlier timestamps may be from a clock that was far behind, so all ages count from here.
    package private(set) var agesFrom = ClusterTime(range.lowerBound)
    /// The time that the operator last accepted; each acceptance is applied once.
    package private(set) var acceptance: WallTime = 0
    /// Whether `time` lacks a downtime that the reference could not measure.
    private var lacksDowntime = false

    /// Creates the time of a node without a stored one; `lastUse` is when its data was last in use,
    /// if known.
    ///
    /// That time is never trusted: it can only delay expiry.
    package init(reference: WallTime, lastUse: ClusterTime? = nil) {
        (time, self.reference) = (Self.trusting(reference), reference)
        guard let lastUse, lastUse >= 0, lastUse < time - Self.day else { return }
        (step, wait) = (time - lastUse, Self.tolerance)
    }

    /// Replaces a stored time that cannot be read; `nil` unless `stated`, the operator's time,
    /// agrees with the reference.
    ///
    /// The lost time may have recorded a jump, so all ages count from now.
    package init?(accepting stated: WallTime, reference: WallTime) {
        guard abs(stated - reference) <= Self.tolerance else { return nil }
        self.init(reference: reference)
        (agesFrom, acceptance) = (time, stated)
    }

    package var hasJumped: Bool { abs(referenceTime - time) > Self.tolerance }
    package var isSettled: Bool { !hasJumped && wait == 0 }
    private var isReferenceBehind: Bool { referenceTime < time - Self.tolerance }
    private var referenceTime: ClusterTime { Self.trusting(reference) }

    /// The trusted time if a reading of the reference is right.
    private static func trusting(_ reading: WallTime) -> ClusterTime {
        ClusterTime(reading.rawValue)
    }

    /// Applies the first reading after startup.
    package mutating func resume(at newReference: WallTime) {
        let (reading, downtime) = (Self.trusting(newReference), newReference - reference)
        if hasJumped, isCorrection(reading) {
            endJump(at: reading)
        } else if hasJumped, (0...Self.day).contains(downtime) {
            time += downtime
        } else if hasJumped || downtime < -Self.tolerance {
            lacksDowntime = true
        } else {
            skip(max(0, downtime))
        }
        follow(newReference, byAtMost: 0)
    }

    /// Applies a reading after `elapsed` of running time.
    package mutating func advance(by elapsed: Milliseconds, to newReference: WallTime) {
        let reading = Self.trusting(newReference)
        time += elapsed
        reference += elapsed
        if hasJumped, isCorrection(reading), lacksDowntime || reading <= time + Self.tolerance {
            endJump(at: reading)
        }
        follow(newReference, byAtMost: elapsed / 10)
        guard wait > 0, !hasJumped else { return }
        if wait > elapsed { wait -= elapsed } else { endWait() }
    }

    /// Accepts the reference as correct if `stated`, the operator's time, agrees with it.
    ///
    /// - Returns: False if it is a new acceptance that does not agree.
    package mutating func accept(_ stated: WallTime) -> Bool {
        guard stated != acceptance else { return true }
        acceptance = stated
        guard abs(stated - reference) <= Self.tolerance else { return false }
        if wait > 0 { endWait() }
        guard hasJumped else { return true }
        step = max(0, referenceTime - time)
        agesFrom = step > 0 ? referenceTime : min(agesFrom, referenceTime)
        (time, lacksDowntime) = (referenceTime, false)
        return true
    }

    /// Adopts the state of a node that has observed the same reference for longer.
    package mutating func adopt(_ other: TrustedTime) {
        let own = agesFrom
        self = other
        agesFrom = max(agesFrom, min(own, time))
    }

    /// Whether a reference that had jumped has moved towards the trusted time, and is not behind it.
    private func isCorrection(_ reading: ClusterTime) -> Bool {
        reading >= time - Self.tolerance
            && (isReferenceBehind || reading < referenceTime - Self.tolerance)
    }

    private mutating func endJump(at reading: ClusterTime) {
        // Clients on this machine have stamped their records with the same clock.
        if isReferenceBehind { agesFrom = time }
        skip(max(0, reading - time))
    }

    private mutating func skip(_ downtime: Milliseconds) {
        time += downtime
        step = wait > 0 ? step + downtime : downtime
        if downtime > Self.day { wait = Self.day }
    }

    private mutating func follow(_ newReference: WallTime, byAtMost limit: Milliseconds) {
        reference = newReference
        let reading = referenceTime
        if isReferenceBehind, time - reading <= step + Self.tolerance {
            step = max(0, step - (time - reading))
            time = reading
            if step <= Self.day { wait = 0 }
        }
        guard !hasJumped else { return }
        time = min(reading, time + limit)
        agesFrom = min(agesFrom, time)
        lacksDowntime = false
    }

    private mutating func endWait() {
        wait = 0
        if step > Self.longestDowntime { agesFrom = time }
    }
}

extension TrustedTime: BinaryCodable {
    package static let layout = Layout.constant(Self(reference: 0))
        .then(\.time, as: timeLayout.typed(as: ClusterTime.self))
        .then(\.reference, as: timeLayout.typed(as: WallTime.self))
        .then(\.step, as: timeLayout.typed(as: Milliseconds.self))
        .then(\.wait, as: timeLayout.typed(as: Milliseconds.self))
        .then(\.agesFrom, as: timeLayout.typed(as: ClusterTime.self))
        .then(\.acceptance, as: timeLayout.typed(as: WallTime.self))
        .then(\.lacksDowntime, as: UInt8.layout.map({ $0 == 1 }, encoding: { $0 ? 1 : 0 }))
        .version(1)
        .require(
            { $0.step >= 0 && (0...day).contains($0.wait) },
            else: { .invalidLength($0.wait.rawValue) }
        )

    package static let timeLayout = Int64.layout.require(
        { range.contains($0) },
        else: { .invalidLength($0) }
    )
}

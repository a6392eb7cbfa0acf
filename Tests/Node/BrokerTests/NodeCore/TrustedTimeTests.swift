import Bytes
import Platform
import TestSupport
import Testing

@testable import ControlPlane
@testable import NodeCore

struct TrustedTimeTests {
    private static let (minute, hour, day): (Milliseconds, Milliseconds, Milliseconds) = (
        60_000, 3_600_000, 86_400_000
    )
    private static let start: ClusterTime = 1_750_000_000_000

    /// The true time, and by how much the reference is ahead of it.
    private var (now, error): (ClusterTime, Milliseconds) = (Self.start, 0)
    private var trusted = TrustedTime(reference: WallTime(Self.start.rawValue))

    /// The reading of a system clock that is right.
    private var wall: WallTime { WallTime(now.rawValue) }

    private mutating func run(for length: Milliseconds, error: Milliseconds? = nil) {
        (now, self.error) = (now + length, error ?? self.error)
        trusted.advance(by: length, to: wall + self.error)
    }

    private mutating func restart(
        after length: Milliseconds = 1_000,
        error: Milliseconds? = nil
    ) throws {
        var writer = ByteWriter(capacity: 64)
        trusted.write(to: &writer)
        var reader = ByteReader(writer.finishContiguous())
        trusted = try TrustedTime(from: &reader)
        (now, self.error) = (now + length, error ?? self.error)
        trusted.resume(at: wall + self.error)
    }

    @Test(arguments: [30 * minute, 2 * hour])
    mutating func `due times follow a step of the clock at once, but no jump`(step: Milliseconds) {
        struct Stopped: Clock {
            let monotonicNanoseconds: Int64 = 0
            let wallMilliseconds: Int64
        }
        run(for: 0, error: step)
        let clock = ClusterClock(Stopped(wallMilliseconds: (wall + step).rawValue))
        clock.set(to: trusted, systemClock: .isReference)
        expectEqual(clock.now, now)
        expectEqual(clock.present, (step < Self.hour ? now + step : now))
    }

    @Test(arguments: [-400 * day, -2 * hour, 2 * hour, 400 * day])
    mutating func `a jump outlasts restarts and time, and ends when the clock is set right`(
        jump: Milliseconds
    ) throws {
        run(for: 1_000, error: jump)
        for _ in 0..<3 {
            try restart(after: 20 * Self.minute)
            run(for: 500 * Self.day)
            expectTrue(trusted.hasJumped)
            expectTrue(trusted.time == now)
        }
        var stopped = self
        try stopped.restart(error: 0)
        expectTrue(stopped.trusted.isSettled)
        expectTrue(stopped.trusted.time == stopped.now)
        run(for: 1_000, error: 0)
        expectTrue(trusted.isSettled)
        expectTrue(trusted.time == now)
        // What was stamped meanwhile seems older than it is only if the clock was behind.
        expectEqual((trusted.agesFrom == now), (jump < 0))
    }

    @Test mutating func `a small jump ahead ages nothing by more than a tenth`() {
        run(for: 0, error: 30 * Self.minute)
        run(for: 10 * Self.minute)
        expectTrue(trusted.isSettled)
        expectTrue(trusted.time == now + Self.minute)
        run(for: 5 * Self.hour)
        expectEqual(trusted.time, now + error)
    }

    @Test mutating func `small jumps add up`() {
        for step in 1...Int64(2) { run(for: 1_000, error: step * 40 * Self.minute) }
        expectTrue(trusted.hasJumped)
    }

    @Test(arguments: [(23 * hour, false), (3 * day, true), (400 * day, true)])
    mutating func `after a long downtime expiry waits for a day of running time`(
        downtime: Milliseconds,
        waits: Bool
    ) throws {
        try restart(after: downtime)
        run(for: 12 * Self.hour)
        try restart()
        run(for: 12 * Self.hour - 1)
        expectEqual(trusted.isSettled, !waits)
        expectEqual(trusted.time, now)
        run(for: 1)
        expectTrue(trusted.isSettled)
        expectEqual((trusted.agesFrom == now), (downtime > 30 * Self.day))
    }

    @Test(arguments: [-400 * day, 10 * hour, 400 * day])
    mutating func `a clock that is wrong at a start needs only to be set right`(
        jump: Milliseconds
    ) throws {
        try restart(after: 5 * Self.hour, error: jump)
        run(for: Self.minute)
        expectEqual(trusted.isSettled, (jump == 10 * Self.hour))
        run(for: 1_000, error: 0)
        expectTrue(trusted.isSettled)
        expectTrue(trusted.time == now)
    }

    @Test mutating func `an acceptance counts once, and only for the time that it names`() {
        run(for: 1_000, error: 400 * Self.day)
        let (right, wrong) = (wall, wall + error)
        let outcomes = [trusted.accept(right), trusted.hasJumped, trusted.accept(wrong)]
        expectEqual(outcomes, [false, true, true])
        expectTrue(trusted.isSettled)
        expectTrue(trusted.time == now + error)
        expectTrue(trusted.agesFrom == now + error)
        // The operator was mistaken.
        run(for: 1_000, error: 0)
        expectTrue(trusted.isSettled)
        expectTrue(trusted.time == now)
        expectTrue(trusted.agesFrom == now)
        run(for: 1_000, error: 400 * Self.day)
        _ = trusted.accept(wrong)
        expectTrue(trusted.hasJumped)
    }

    @Test func `stored data can make a node without a record wait, and never sets its time`() {
        for (age, waits) in [(-400 * Self.day, false), (Self.hour, false), (2 * Self.day, true)] {
            let first = TrustedTime(reference: wall, lastUse: now - age)
            expectEqual(first.time, now)
            expectEqual(first.wait, (waits ? Self.hour : 0))
        }
    }

    private func agreement(
        _ peers: [(offset: Milliseconds, trusted: TrustedTime?)],
        of count: Int = 3
    ) -> ClockAgreement? {
        let readings = peers.map { ClockReading(wall: wall + $0.offset, trusted: $0.trusted) }
        return ClockAgreement(
            of: readings.map { .init($0, age: 0, ownWall: wall) },
            nodeCount: count
        )
    }

    @Test func `the cluster's time is that of a majority of the clocks`() {
        expectEqual(agreement([(200, nil), (Self.day, nil)])?.offset, 0)
        expectEqual(agreement([(-Self.day, nil), (-Self.day, nil)])?.offset, -Self.day)
        expectNil(agreement([(Self.day, nil)]))
        expectNil(agreement([(Self.day, nil), (-Self.day, nil)]))
        expectNil(agreement([(0, nil)], of: 5))
    }

    @Test func `a new node does not vouch for clocks that have jumped together`() throws {
        var jumped = TrustedTime(reference: wall - 400 * Self.day)
        jumped.advance(by: 0, to: wall)
        let mixed = agreement([(0, jumped), (0, trusted)])
        let found = try unwrap(mixed)
        expectEqual(found.model, jumped)
        expectNil(found.witness(for: jumped))
        expectEqual(agreement([(0, trusted), (0, trusted)])?.witness(for: jumped), trusted)
    }
}

import TestSupport
import Testing

@testable import Platform

struct ShortWaitsTests {
    private static let limit = ShortWaits.nanoseconds

    /// Waits from `start` for `length`; how long the loop looked on before it slept.
    private static func wait(
        _ waits: inout ShortWaits,
        from start: Int64,
        for length: Int64
    ) -> Int64 {
        var now = start
        while now < start + length && waits.looksAgain(at: now) { now += 1_000 }
        waits.ended(at: start + length)
        return now - start
    }

    /// Sleeps through as many short waits as a loop needs before it polls.
    private static func warmUp(_ waits: inout ShortWaits, from start: Int64 = 0) {
        for index in 0..<Int64(ShortWaits.leastInARow) {
            expectEqual(wait(&waits, from: start + index * 25_000, for: 20_000), 0)
        }
    }

    @Test func `a loop sleeps until several waits in a row were short`() {
        var waits = ShortWaits()
        Self.warmUp(&waits)
        expectEqual(Self.wait(&waits, from: 100_000, for: 20_000), 20_000)
        expectEqual(Self.wait(&waits, from: 200_000, for: 40_000), 40_000)
    }

    @Test func `without a spare core a loop sleeps through short waits too`() {
        var waits = ShortWaits(hasSpareCore: false)
        Self.warmUp(&waits)
        expectEqual(Self.wait(&waits, from: 100_000, for: 20_000), 0)
    }

    @Test func `a wait that grows long is slept through, and so are the next`() {
        var waits = ShortWaits()
        Self.warmUp(&waits)
        expectEqual(Self.wait(&waits, from: 100_000, for: 900_000), Self.limit)
        Self.warmUp(&waits, from: 1_000_000)
        expectEqual(Self.wait(&waits, from: 1_100_000, for: 20_000), 20_000)
    }

    @Test func `what wakes a loop without giving it work does not end the wait`() {
        var waits = ShortWaits()
        Self.warmUp(&waits)
        let looks = [100_000, 100_000 + Self.limit, 100_005 + Self.limit].map {
            (now: Int64) in waits.looksAgain(at: now)
        }
        expectTrue(looks == [true, false, false])
        expectTrue(waits.isWaiting)
        waits.ended(at: 100_006 + Self.limit)
        expectTrue(!waits.isWaiting)
        let next = waits.looksAgain(at: 300_000)
        expectTrue(!next)
    }
}

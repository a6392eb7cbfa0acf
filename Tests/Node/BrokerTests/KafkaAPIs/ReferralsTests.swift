import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import KafkaAPIs
@testable import RecordAPIs

/// Consumers that are sent to a follower near them, and come back from there.
struct ReferralsTests {
    private var referrals = Referrals()

    private mutating func mayRefer(_ group: UInt64, at offset: Offset, now: MonotonicTime) -> Bool {
        referrals.mayRefer(group, at: offset, now: now)
    }

    @Test mutating func `who comes back for the same offset is served here for a while`() {
        referrals.refer(1, at: 10, now: 0)
        expectEqual(mayRefer(1, at: 10, now: 5), false)
        expectEqual(mayRefer(1, at: 90, now: 6), false)
        expectTrue(mayRefer(2, at: 10, now: 6))
        expectTrue(mayRefer(1, at: 90, now: 5 + Referrals.stay))
    }

    @Test mutating func `who got further there, or comes back late, is sent again`() {
        referrals.refer(1, at: 10, now: 0)
        expectTrue(mayRefer(1, at: 11, now: 5))
        expectTrue(mayRefer(1, at: 10, now: MonotonicTime(Referrals.memory.rawValue)))
    }
}

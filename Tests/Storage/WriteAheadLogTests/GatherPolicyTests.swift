import TestSupport
import Testing

@testable import WriteAheadLog

struct GatherPolicyTests {
    private func policy() -> GatherPolicy {
        GatherPolicy(maxWaitNanoseconds: 500, enoughBytes: 10_000)
    }

    @Test func `the first request does not wait`() {
        var policy = policy()
        expectEqual(policy.decide(records: 1, bytes: 100, now: 0), .write)
    }

    @Test func `after groups of one nobody waits`() {
        var policy = policy()
        for now in Int64(0)..<20 {
            expectEqual(policy.decide(records: 1, bytes: 100, now: now), .write)
            policy.committed(records: 1, pending: 0, now: now)
        }
    }

    @Test func `after a large group three quarters of it are waited for`() {
        var policy = policy()
        policy.committed(records: 64, pending: 0, now: 0)
        expectEqual(policy.decide(records: 10, bytes: 100, now: 10), .wait(nanoseconds: 500))
        expectTrue(!policy.isEnough(records: 47, bytes: 9_999))
        expectTrue(policy.isEnough(records: 48, bytes: 100))
        expectTrue(policy.isEnough(records: 5, bytes: 10_000))
    }

    @Test func `a timeout drops the expectation to what was there`() {
        var policy = policy()
        policy.committed(records: 64, pending: 0, now: 0)
        policy.timedOut(records: 20)
        policy.committed(records: 20, pending: 0, now: 500)
        expectEqual(policy.expected, 20)
        policy.timedOut(records: 2)
        expectEqual(policy.decide(records: 1, bytes: 10, now: 600), .write)
    }

    /// The waits among 1,000 groups that begin with half of what is expected.
    private func waits(timingOut isInVain: (Int) -> Bool) -> Int {
        var policy = policy()
        return (0..<1_000).count { round in
            policy.committed(records: 25, pending: 25, now: 0)
            guard policy.decide(records: 25, bytes: 100, now: 0) != .write else { return false }
            if isInVain(round) { policy.timedOut(records: 25) }
            return true
        }
    }

    @Test func `producers that send by a timer are seldom waited for`() {
        #expect(waits { _ in true } <= 15)
    }

    @Test func `a timeout now and then does not end the gathering`() {
        expectEqual(waits { $0 % 6 == 0 }, 1_000)
    }

    @Test func `after a pause nobody waits`() {
        var policy = policy()
        policy.committed(records: 64, pending: 0, now: 0)
        expectEqual(policy.decide(records: 1, bytes: 10, now: 2_001), .write)
    }

    @Test func `what came while a group was written is expected as well`() {
        var policy = policy()
        policy.committed(records: 20, pending: 12, now: 0)
        expectEqual(policy.expected, 32)
        expectEqual(policy.decide(records: 23, bytes: 10, now: 1), .wait(nanoseconds: 500))
        expectEqual(policy.decide(records: 24, bytes: 10, now: 1), .write)
    }

    @Test func `groups that gathered in time keep the expectation`() {
        var policy = policy()
        policy.committed(records: 64, pending: 0, now: 0)
        policy.committed(records: 48, pending: 0, now: 10)
        expectEqual(policy.expected, 64)
    }
}

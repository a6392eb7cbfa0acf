import Bytes
import Platform
import TestSupport
import Testing

struct DurationTests {
    @Test func `a conversion to milliseconds rounds towards zero, or up on request`() {
        expectEqual(Nanoseconds(1_999_999).inMilliseconds, 1)
        expectEqual(Nanoseconds(-1_999_999).inMilliseconds, -1)
        expectEqual(Nanoseconds(1_000_001).millisecondsRoundedUp, 2)
        expectEqual(Nanoseconds(1_000_000).millisecondsRoundedUp, 1)
        expectEqual(Milliseconds(1_500).inNanoseconds, .microseconds(1_500_000))
    }

    @Test func `two times differ by a duration in the unit of their clock`() {
        expectEqual(MonotonicTime(3_000_000_000) - MonotonicTime(1_000_000_000), .seconds(2))
        expectEqual(abs(ClusterTime(1_000) - ClusterTime(3_500)).fractionalSeconds, 2.5)
        expectEqual(WallTime(1_000) + Milliseconds(250) * 2, WallTime(1_500))
    }

    @Test func `a duration has the text and the bytes of its bare number`() {
        expectEqual(String(Milliseconds(-1)), "-1")
        expectEqual(Milliseconds("604800000")?.wholeSeconds, 604_800)
        expectNil(Milliseconds("7d"))
        expectEqual(Milliseconds.layout.encode(86_400_000), Int64.layout.encode(86_400_000))
    }
}

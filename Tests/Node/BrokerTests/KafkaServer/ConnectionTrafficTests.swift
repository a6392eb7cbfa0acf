import Platform
import TestSupport
import Testing

@testable import KafkaServer

struct ConnectionTrafficTests {
    private func second(_ count: Int64) -> MonotonicTime { MonotonicTime(.seconds(count)) }

    @Test func `a new connection's rates cover its age, and a second at least`() {
        var traffic = ConnectionTraffic(opened: second(100))
        traffic.countRequest(bytes: 500, at: second(100))
        traffic.countSent(bytes: 2_000)
        expectEqual(traffic.rates(at: second(100)).bytesIn, 500)
        expectEqual(traffic.rates(at: second(110)).bytesIn, 50)
        expectEqual(traffic.rates(at: second(140)).bytesOut, 50)
    }

    @Test func `traffic leaves the rates within a minute, and stays in the totals`() {
        var traffic = ConnectionTraffic(opened: 0)
        traffic.countRequest(bytes: 9_000, at: second(1))
        traffic.countRequest(bytes: 300, at: second(45))
        expectEqual(traffic.rates(at: second(50)).bytesIn, 186)
        expectEqual(traffic.rates(at: second(60)).bytesIn, 10)
        expectEqual(traffic.rates(at: second(90)), ConnectionTraffic.Rates())
        expectEqual(traffic.total.bytesIn, 9_300)
        expectEqual(traffic.total.requests, 2)
    }

    @Test func `a burst after an idle hour is not spread over that hour`() {
        var traffic = ConnectionTraffic(opened: 0)
        traffic.countRequest(bytes: 9_000, at: second(1))
        traffic.countRequest(bytes: 4_000, at: second(3_605))
        expectEqual(traffic.rates(at: second(3_610)).bytesIn, 100)
    }
}

import TestSupport
import Testing

@testable import KafkaServer

struct ConnectionTrafficTests {
    private let second: Int64 = 1_000_000_000

    @Test func `a new connection's rates cover its age, and a second at least`() {
        var traffic = ConnectionTraffic(opened: 100 * second)
        traffic.countRequest(bytes: 500, at: 100 * second)
        traffic.countSent(bytes: 2_000)
        expectEqual(traffic.rates(at: 100 * second).bytesIn, 500)
        expectEqual(traffic.rates(at: 110 * second).bytesIn, 50)
        expectEqual(traffic.rates(at: 140 * second).bytesOut, 50)
    }

    @Test func `traffic leaves the rates within a minute, and stays in the totals`() {
        var traffic = ConnectionTraffic(opened: 0)
        traffic.countRequest(bytes: 9_000, at: second)
        traffic.countRequest(bytes: 300, at: 45 * second)
        expectEqual(traffic.rates(at: 50 * second).bytesIn, 186)
        expectEqual(traffic.rates(at: 60 * second).bytesIn, 10)
        expectEqual(traffic.rates(at: 90 * second), ConnectionTraffic.Rates())
        expectEqual(traffic.total.bytesIn, 9_300)
        expectEqual(traffic.total.requests, 2)
    }

    @Test func `a burst after an idle hour is not spread over that hour`() {
        var traffic = ConnectionTraffic(opened: 0)
        traffic.countRequest(bytes: 9_000, at: second)
        traffic.countRequest(bytes: 4_000, at: 3_605 * second)
        expectEqual(traffic.rates(at: 3_610 * second).bytesIn, 100)
    }
}

import Bytes
import ProtobufWire
import TestSupport
import Testing

@testable import ClientMetrics

struct OTLPDecoderTests {
    @Test func `gauges and sums are read with their sorted attributes`() throws {
        let attributes = [("topic", "t"), ("z", "1"), ("a", "2")].flatMap(Payloads.attribute)
        let decoded = try OTLPDecoder(
            Payloads.push([
                Payloads.gauge("g", -1.5, attributes), Payloads.sum("t", 7),
                Payloads.sum("d", 2, isDelta: true),
            ])
        )
        expectEqual(decoded.points.map(\.kind), [.gauge, .total, .increase])
        expectEqual(decoded.points.map(\.value), [-1.5, 7, 2])
        expectEqual(decoded.points[0].key, SeriesKey(name: "g", topic: "t", attributes: "a=2,z=1"))
        expectEqual(decoded.dropped, 0)
    }

    @Test func `what cannot be a series is counted and the rest is kept`() throws {
        let long = String(repeating: "x", count: OTLPDecoder.maxTextBytes + 1)
        let unusable = [
            Payloads.gauge("nan", .nan), Payloads.sum("negative", -1), Payloads.gauge(long, 1),
            Payloads.gauge("", 1), Payloads.gauge("g", 1, Payloads.attribute("k", long)),
            Payloads.field(1, "histogram".utf8) + Payloads.field(9, []),
        ]
        let many = (0...OTLPDecoder.maxPoints).map { Payloads.gauge("g\($0)", 1) }
        let decoded = try OTLPDecoder(Payloads.push(unusable + many))
        expectEqual(decoded.points.count, OTLPDecoder.maxPoints)
        expectEqual(decoded.dropped, unusable.count + 1)
    }

    @Test func `a payload that is cut anywhere is refused`() {
        let whole = Payloads.push([Payloads.gauge("g", 1, Payloads.attribute("k", "v"))])
        for count in 1..<whole.count {
            #expect(throws: ProtobufError.truncated) { try OTLPDecoder(whole.prefix(count)) }
        }
    }
}

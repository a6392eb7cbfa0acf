import Bytes
import FuzzDriver
import KafkaWire
import Platform

@testable import ClientMetrics

/// OTLP from a client, and a node's reports of its clients.
enum ClientMetricsInputs {
    /// The first byte of an input for this target.
    static let kind: UInt8 = 116

    static func check(_ payload: ByteSlice) {
        if let decoded = try? OTLPDecoder(payload) {
            require(decoded.points.count <= OTLPDecoder.maxPoints, "\(decoded.points.count) points")
            for point in decoded.points {
                let text = point.key.name + point.key.topic + point.key.attributes
                require(point.value.isFinite && !text.utf8.contains { $0 < 0x20 }, "\(point)")
            }
        }
        // Text that is not UTF-8 grows when it is repaired, and may then be cut.
        if payload.count < 20_000, let reports = try? ClientReport.listLayout.decode(payload) {
            let again = try? ClientReport.listLayout.decode(ClientReport.listLayout.encode(reports))
            require(again?.map(\.id) == reports.map(\.id), "\(reports)")
        }
    }

    static var seeds: [FuzzProgram.Seed] {
        func field(_ number: UInt8, _ bytes: [UInt8]) -> [UInt8] {
            [number << 3 | 2, UInt8(bytes.count)] + bytes
        }
        let attribute = field(7, field(1, Array("topic".utf8)) + field(2, field(1, [0x74])))
        let point = field(1, [0x31, 7, 0, 0, 0, 0, 0, 0, 0] + attribute)
        let gauge = field(2, field(1, [0x67]) + field(5, point))
        let sum = field(2, field(1, [0x73]) + field(7, point + [0x10, 1, 0x18, 1]))
        let origin = ClientOrigin(
            clientID: "c",
            softwareName: "s",
            softwareVersion: "1",
            principal: "User:u",
            host: "::1",
            port: 9
        )
        var instance = ClientTable.Instance(
            origin: origin,
            intervalMilliseconds: 100,
            pushedAt: 0,
            phase: .pushing
        )
        instance.series[SeriesKey(name: "g", topic: "t", attributes: "a=b")] = (.gauge, 1)
        let report = ClientReport(.zero, instance, at: 0, withValues: true)
        return [
            ("client-metrics", [kind] + field(1, field(2, gauge + sum))),
            ("client-reports", [kind] + ClientReport.listLayout.encode([report]).array),
        ]
    }
}

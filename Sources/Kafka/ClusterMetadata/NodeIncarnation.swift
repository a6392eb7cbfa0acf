import KafkaWire
import Platform

/// One run of a node's process, as heartbeats carry it and registrations name it.
///
///     start time in milliseconds * 1_000_000 + (highest supported feature level - 1)
///
/// Release 0.1.0 uses whole milliseconds and passes the numbers of its peers on unchanged. So its
/// nodes declare the initial level, and its leader can register a node of a later release.
package enum NodeIncarnation {
    private static let marker: UInt64 = 0x6368_726f_6e69_6b00
    private static let perMillisecond: UInt64 = 1_000_000

    package static func number(startedAt time: WallTime, supports: FeatureLevel) -> UInt64 {
        UInt64(max(1, time.rawValue)) * perMillisecond + UInt64(supports.rawValue - 1)
    }

    package static func id(of number: UInt64) -> KafkaUUID { KafkaUUID(high: marker, low: number) }

    package static func supportedLevel(of number: UInt64) -> FeatureLevel {
        FeatureLevel(rawValue: Int16(clamping: number % perMillisecond + 1)) ?? .initial
    }

    fileprivate static func supportedLevel(of id: KafkaUUID) -> FeatureLevel {
        id.high == marker ? supportedLevel(of: id.low) : .initial
    }
}

extension BrokerRegistration {
    /// The highest feature level the registered process accepts.
    package var supportedLevel: FeatureLevel { NodeIncarnation.supportedLevel(of: incarnation) }
}

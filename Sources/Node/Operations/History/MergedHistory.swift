import Bytes
import Partitions
import Platform

/// A topic's traffic per second.
struct TrafficRates: Sendable, Equatable {
    var recordsIn = 0.0
    var bytesIn = 0.0
    var bytesOut = 0.0

    init(_ traffic: Traffic, seconds: Double) {
        recordsIn = Double(traffic.recordsIn) / seconds
        bytesIn = Double(traffic.bytesIn) / seconds
        bytesOut = Double(traffic.bytesOut) / seconds
    }

    /// The sum of the nodes' parts; `nil` if a part may be missing.
    init?(_ parts: [NodeHistory<TrafficFigures>.Sample], partitions: Int) {
        let counted = parts.filter { $0.interval.milliseconds > 0 }
        let led = counted.reduce(0) { $0 &+ $1.figures.ledPartitions }
        guard counted.map(\.interval).cover(partitions, led: led) else { return nil }
        for (interval, figures) in counted {
            recordsIn += interval.perSecond(figures.recordsIn)
            bytesIn += interval.perSecond(figures.bytesIn)
            bytesOut += interval.perSecond(figures.bytesOut)
        }
    }
}

extension [SampleInterval] {
    /// Whether these nodes' counts are complete: the cluster had no other node, or no other node
    /// led a partition.
    fileprivate func cover(_ partitions: Int, led: Int64) -> Bool {
        map(\.nodes).max().map { count >= $0 || led >= partitions } ?? false
    }
}

/// The samples of all nodes that responded, by interval.
struct MergedHistory<Figures: BinaryCodable & Sendable>: Sendable {
    typealias Step = (time: WallTime, parts: [NodeHistory<Figures>.Sample])

    private let isLimited: Bool
    /// Oldest first, including the intervals for which no node has a sample.
    private let steps: [Step]

    init(_ nodes: [NodeHistory<Figures>]) {
        isLimited = nodes.contains(where: \.isLimited)
        let end = NodeActivity.commonEnd(of: nodes.compactMap { $0.samples.last?.interval.time })
        let byTime = Dictionary(grouping: nodes.flatMap(\.samples), by: \.interval.time)
        steps = (0..<Int64(NodeActivity.maxSamples)).reversed().map {
            let time = WallTime(end.rawValue &- $0 * SampleInterval.step.rawValue)
            return (time, byTime[time] ?? [])
        }
    }

    private func json(_ samples: [JSONValue]) -> JSONValue {
        .object([
            "interval_ms": .integer(SampleInterval.step.rawValue), "limited": .bool(isLimited),
            "samples": .array(samples),
        ])
    }
}

extension MergedHistory<TrafficFigures> {
    /// The samples from the topic's first leader or traffic on.
    func json(partitions: Int) -> JSONValue {
        let steps = steps.drop { $0.parts.allSatisfy { $0.figures == TrafficFigures() } }
        return json(
            steps.map { time, parts in
                let rates = TrafficRates(parts, partitions: partitions)
                return .object([
                    "time_ms": .integer(time.rawValue),
                    "records_in_per_second": .rounded(rates?.recordsIn),
                    "bytes_in_per_second": .rounded(rates?.bytesIn),
                    "bytes_out_per_second": .rounded(rates?.bytesOut),
                ])
            }
        )
    }
}

extension MergedHistory<GroupFigures> {
    /// The samples from the group's first offsets on.
    ///
    /// A share group's records are counted by the leaders of its `sharedPartitions`, and another
    /// group's by its coordinator.
    func json(sharedPartitions: Int?) -> JSONValue {
        let steps = steps.drop { !$0.parts.contains(where: \.figures.isCoordinator) }
        return json(
            steps.map { time, parts in
                let counted = parts.filter { $0.interval.milliseconds > 0 }
                let rate: Double?
                if let sharedPartitions {
                    let led = counted.reduce(0) { $0 &+ $1.figures.ledPartitions }
                    let isCovered = counted.map(\.interval).cover(sharedPartitions, led: led)
                    rate = isCovered ? Self.rate(of: counted) : nil
                } else {
                    rate = Self.rate(of: counted.filter(\.figures.isCoordinator))
                }
                return .object([
                    "time_ms": .integer(time.rawValue), "records_per_second": .rounded(rate),
                    "lag": .optional(parts.compactMap(\.figures.lag).max()),
                ])
            }
        )
    }

    private static func rate(of parts: [NodeHistory<GroupFigures>.Sample]) -> Double? {
        let rates = parts.compactMap { $0.figures.records.map($0.interval.perSecond) }
        return rates.isEmpty || rates.count < parts.count ? nil : rates.reduce(0, +)
    }
}

extension NodeActivity {
    /// The newest time up to which all nodes have samples, given the last time of each.
    ///
    /// Nodes end an interval at slightly different moments, and a partial sum would be a dip.
    static func commonEnd(of latest: [WallTime]) -> WallTime {
        let newest = latest.max() ?? 0
        return latest.filter { newest.rawValue &- $0.rawValue <= intervalMilliseconds.rawValue }
            .min() ?? 0
    }
}

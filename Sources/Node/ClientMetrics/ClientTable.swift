import KafkaProtocol
import KafkaWire
import Platform

/// The client instances that push to one node, with their last values.
///
/// When it is full, new instances are refused: evicting would let one client displace all others.
struct ClientTable: Sendable {
    /// An instance id is not secret, so it identifies an instance only together with its owner.
    struct Key: Hashable {
        let id: KafkaUUID
        let principal: String
        let clientID: String

        init(_ id: KafkaUUID, _ origin: ClientOrigin) {
            (self.id, principal, clientID) = (id, origin.principal, origin.clientID)
        }
    }

    struct Instance {
        enum Phase {
            /// Its next push is due after an interval.
            case pushing
            /// It has asked for its subscription since, and pushes after a random delay.
            case subscribed
            case terminated
        }

        let origin: ClientOrigin
        let intervalMilliseconds: Int32
        let pushedAt: MonotonicTime
        var phase: Phase
        /// Why its last push was refused, if it was.
        var error = ErrorCode.none
        /// Increases are added up.
        var series: [SeriesKey: (kind: DataPoint.Kind, value: Double)] = [:]

        private var interval: Nanoseconds { Milliseconds(intervalMilliseconds).inNanoseconds }

        fileprivate var bytes: Int {
            origin.texts.reduce(512) { $0 + $1.utf8.count }
                + series.keys.reduce(0) { $0 + $1.bytes }
        }

        /// A tenth of the interval is left for the client's clock.
        func isEarly(at now: MonotonicTime) -> Bool {
            phase == .pushing && now - pushedAt < interval - interval / 10
        }

        /// It has missed a push: it is gone, or pushes to another node.
        func isOverdue(at now: MonotonicTime) -> Bool {
            now - pushedAt > interval + interval / 2 + .seconds(10)
        }

        fileprivate func isExpired(at now: MonotonicTime) -> Bool {
            now - pushedAt > max(.seconds(60), phase == .terminated ? 0 : 3 * interval)
        }
    }

    static let maxInstances = 10_000

    let maxBytes: Int
    private(set) var instances: [Key: Instance] = [:]
    /// The sums of each client id.
    ///
    /// They outlast an instance, or a counter would fall when one ends.
    private(set) var counters: [String: [SeriesKey: Double]] = [:]
    private(set) var bytes = 0
    private var nextExpiry = MonotonicTime.min

    init(maxBytes: Int) { self.maxBytes = maxBytes }

    mutating func subscribe(_ key: Key) {
        if instances[key]?.phase == .pushing { instances[key]?.phase = .subscribed }
    }

    /// Replaces an instance and its values.
    ///
    /// - Returns: How many points exceeded the limit on counters; `nil`, with nothing changed, if
    ///   the table is full.
    mutating func store(_ pushed: Instance, _ points: [DataPoint], as key: Key) -> Int? {
        let old = instances[key]
        guard old != nil || instances.count < Self.maxInstances else { return nil }
        var (new, sums) = (pushed, counters[key.clientID] ?? [:])
        var (growth, dropped) = (0, 0)
        for point in points {
            let last = new.series[point.key]?.value ?? old?.series[point.key]?.value ?? 0
            new.series[point.key] = (point.kind, point.value + (point.kind == .increase ? last : 0))
            guard point.kind != .gauge else { continue }
            if sums[point.key] == nil {
                guard sums.count < OTLPDecoder.maxPoints else {
                    dropped += 1
                    continue
                }
                growth += point.key.bytes
            }
            // A total that fell has started again.
            let counted = point.kind == .total && point.value >= last ? last : 0
            sums[point.key, default: 0] += point.value - counted
        }
        // Otherwise a total would be counted again after a push without it.
        if points.isEmpty { new.series = old?.series.filter { $1.kind != .gauge } ?? [:] }
        growth += new.bytes - (old?.bytes ?? 0)
        guard bytes + growth <= maxBytes else { return nil }
        bytes += growth
        (instances[key], counters[key.clientID]) = (new, sums)
        return dropped
    }

    /// Goes through the table at most once a second.
    mutating func expire(at now: MonotonicTime) {
        guard now >= nextExpiry else { return }
        nextExpiry = now + .seconds(1)
        let expired = instances.filter { $1.isExpired(at: now) }
        guard !expired.isEmpty else { return }
        for (key, instance) in expired {
            instances[key] = nil
            bytes -= instance.bytes
        }
        for clientID in Set(expired.keys.map(\.clientID)).subtracting(
            instances.keys.map(\.clientID)
        ) {
            bytes -= counters.removeValue(forKey: clientID)?.keys.reduce(0) { $0 + $1.bytes } ?? 0
        }
        precondition(
            instances.isEmpty ? bytes == 0 && counters.isEmpty : bytes > 0,
            "\(instances.count) instances and \(counters.count) client ids take \(bytes) bytes"
        )
    }
}

extension SeriesKey {
    /// An estimate of its memory in a dictionary.
    fileprivate var bytes: Int { 192 + name.utf8.count + topic.utf8.count + attributes.utf8.count }
}

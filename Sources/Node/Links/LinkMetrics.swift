import Mirroring
import Platform
import Synchronization

/// The series of each link on one node, as of the monitor's last check.
final class LinkMetrics: Sendable {
    struct Reading: Sendable {
        let link: String
        /// `nil` while any partition's lag is unknown.
        let lag: Int64?
        let partitionsWithUnknownLag: Int
        /// Of the partition that has waited longest.
        let lastContact: WallTime?
        var delayedPartitions = 0
        /// The remaining fields are set only on the metadata leader.
        var topics: [(state: String, count: Int)] = []
        var followedAt: WallTime?
        var issues: Int?

        /// `partitions` are the mirrors that this node leads.
        init(link: String, partitions: [MirrorStatus]) {
            self.link = link
            let lags = partitions.compactMap(\.lag)
            partitionsWithUnknownLag = partitions.count - lags.count
            lag = partitionsWithUnknownLag == 0 ? lags.saturatedSum : nil
            lastContact = partitions.map(\.lastContact).oldest
        }
    }

    private let readings = Mutex<[Reading]>([])

    init(in registry: MetricsRegistry) {
        func gauge(
            _ name: String,
            _ help: String,
            _ value: @escaping @Sendable (Reading) -> Double?
        ) {
            registry.collected(name, help, kind: .gauge, labels: ["link"]) { [weak self] in
                (self?.current ?? []).compactMap { reading in
                    value(reading).map { .init([reading.link], $0) }
                }
            }
        }
        // NaN rather than absent, so that the sum over the nodes is unknown too.
        gauge("chronik_link_lag", "Offsets that the partitions this node leads have yet to copy.") {
            $0.lag.map(Double.init) ?? .nan
        }
        gauge(
            "chronik_link_unknown_lag_partitions",
            "Partitions that this node leads, and whose end on the source it does not know."
        ) { Double($0.partitionsWithUnknownLag) }
        gauge(
            "chronik_link_last_contact_timestamp_seconds",
            "When the source last responded for every partition that this node leads."
        ) { $0.lastContact.map { Double($0.rawValue) / 1_000 } }
        gauge(
            "chronik_link_delayed_partitions",
            "Partitions that this node leads and cannot copy now."
        ) { Double($0.delayedPartitions) }
        gauge(
            "chronik_link_followed_timestamp_seconds",
            "When topics and positions last followed the source; on the metadata leader."
        ) { $0.followedAt.map { Double($0.rawValue) / 1_000 } }
        gauge(
            "chronik_link_issues",
            "Issues that keep a link from copying; on the metadata leader."
        ) {
            $0.issues.map(Double.init)
        }
        registry.collected(
            "chronik_link_topics",
            "Topics of a link; on the metadata leader.",
            kind: .gauge,
            labels: ["link", "state"]
        ) { [weak self] in
            (self?.current ?? []).flatMap { reading in
                reading.topics.map { .init([reading.link, $0.state], Double($0.count)) }
            }
        }
    }

    private var current: [Reading] { readings.withLock { $0 } }

    func set(_ new: [Reading]) { readings.withLock { $0 = new } }
}

extension [WallTime?] {
    /// The oldest of the times; `nil` if there is none, or one is unknown.
    var oldest: WallTime? { contains(nil) ? nil : compactMap { $0 }.min() }
}

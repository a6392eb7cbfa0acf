import Bytes
import Platform

/// The rates of what a cloud bills: bytes between racks, and requests to the object store.
struct BilledTraffic: Sendable {
    /// A counter with one label, and its member in the console's JSON.
    private struct Family {
        let member: String
        let metric: String
        let label: String
        let values: [String]

        func series(_ value: String) -> String { "\(metric)/\(value)" }
    }

    /// The values of a node's counters at one moment.
    struct Reading: Sendable {
        fileprivate let nanoseconds: MonotonicTime
        fileprivate var totals: [String: Double] = [:]

        init(of registry: MetricsRegistry, at nanoseconds: MonotonicTime) {
            self.nanoseconds = nanoseconds
            for family in BilledTraffic.families {
                for value in family.values {
                    totals[family.series(value)] = registry.value(
                        of: family.metric,
                        labels: [family.label: value]
                    )
                }
            }
        }
    }

    private static let families = [
        Family(
            member: "cross_rack_bytes_per_second",
            metric: "chronik_cross_rack_bytes_total",
            label: "traffic",
            values: ["replication", "fetch"]
        ),
        Family(
            member: "unknown_rack_bytes_per_second",
            metric: "chronik_unknown_rack_bytes_total",
            label: "traffic",
            values: ["replication", "produce", "fetch"]
        ),
        Family(
            member: "bucket_replication_bytes_per_second",
            metric: "chronik_bucket_replication_bytes_total",
            label: "path",
            values: ["bucket", "direct", "fallback"]
        ),
        Family(
            member: "object_store_requests_per_second",
            metric: "chronik_object_store_requests_total",
            label: "operation",
            values: ["put", "get", "list", "delete"]
        ),
    ]

    /// Listings and deletions come once a minute, so a shorter window would mostly miss them.
    static let windowMilliseconds: Milliseconds = 60_000

    static let layout: Layout<BilledTraffic> = Layout.constant(Self()).then(\.perSecond)

    /// By series; one that is absent is unknown.
    private var perSecond: [String: Double] = [:]

    /// All rates are unknown.
    init() {}

    /// The average from the first reading to the last.
    init(over readings: [Reading]) {
        guard let first = readings.first, let last = readings.last,
            last.nanoseconds > first.nanoseconds
        else { return }
        let seconds = (last.nanoseconds - first.nanoseconds).fractionalSeconds
        for (series, total) in last.totals {
            perSecond[series] = (total - (first.totals[series] ?? 0)) / seconds
        }
    }

    /// A sum is unknown if any node's part is.
    init(sumOf nodes: [BilledTraffic]) {
        for series in (nodes.first?.perSecond ?? [:]).keys {
            let parts = nodes.compactMap { $0.perSecond[series] }
            if parts.count == nodes.count { perSecond[series] = parts.reduce(0, +) }
        }
    }

    var json: JSONValue {
        .object(Self.families.map { (name: $0.member, value: json(of: $0)) })
    }

    private func json(of family: Family) -> JSONValue {
        .object(
            family.values.map { (name: $0, value: JSONValue.rounded(perSecond[family.series($0)])) }
        )
    }
}

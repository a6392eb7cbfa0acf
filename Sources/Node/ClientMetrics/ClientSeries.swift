import Platform
import Synchronization

/// Exposes the pushed client metrics among the node's metrics, by client id.
///
/// A client chooses only the values of labels, never the name of a metric or of a label.
package final class ClientSeries: Sendable {
    private struct Scrape {
        var gauges: [MetricsRegistry.Sample] = []
        var counters: [MetricsRegistry.Sample] = []
        var omitted = 0
        var instances = 0
        var bytes = 0
    }

    private let receiver: ClientMetricsReceiver
    private let maxSeries: Int
    /// A separate object, so that the registry does not retain the receiver, which retains the
    /// registry.
    private let last = LastScrape()

    private final class LastScrape: Sendable { let scrape = Mutex(Scrape()) }

    package init(of receiver: ClientMetricsReceiver, maxSeries: Int, in metrics: MetricsRegistry) {
        self.receiver = receiver
        self.maxSeries = maxSeries
        let labels = ["client_id", "name", "topic", "attributes"]
        metrics.collected(
            "chronik_client_metric_value",
            "A gauge that clients push, over the instances with one client id.",
            kind: .gauge,
            labels: labels
        ) { [last] in last.scrape.withLock { $0.gauges } }
        metrics.collected(
            "chronik_client_metric_total",
            "A counter that clients push, over the instances with one client id.",
            kind: .counter,
            labels: labels
        ) { [last] in last.scrape.withLock { $0.counters } }
        metrics.sampled(
            "chronik_client_omitted_series",
            "Series of clients left out of this scrape because of metrics.max.client.series.",
            kind: .gauge
        ) { [last] in Double(last.scrape.withLock { $0.omitted }) }
        metrics.sampled(
            "chronik_client_instances",
            "Client instances that have pushed metrics to this node lately.",
            kind: .gauge
        ) { [last] in Double(last.scrape.withLock { $0.instances }) }
        metrics.sampled(
            "chronik_client_memory_bytes",
            "Estimated memory of what clients have pushed; at most a 16th of memory.bytes.",
            kind: .gauge
        ) { [last] in Double(last.scrape.withLock { $0.bytes }) }
    }

    /// Call it on a worker, before a scrape.
    package func update() {
        let now = receiver.clock.monotonic
        let table = receiver.currentTable(at: now)
        var gauges: [String: [SeriesKey: [Double]]] = [:]
        for (key, instance) in table.instances
        where instance.phase != .terminated && !instance.isOverdue(at: now) {
            for (series, point) in instance.series where point.kind == .gauge {
                gauges[key.clientID, default: [:]][series, default: []].append(point.value)
            }
        }
        // Each client id has an equal part of the limit, and the small ones leave theirs to the rest.
        let clients = table.counters.map { (count: $1.count + (gauges[$0]?.count ?? 0), id: $0) }
            .sorted { $0 < $1 }
        var scrape = Scrape(instances: table.instances.count, bytes: table.bytes)
        var left = maxSeries
        for (index, client) in clients.enumerated() {
            let part = min(client.count, left / (clients.count - index))
            let sums = Self.samples(table.counters[client.id], of: client.id, atMost: part) { $1 }
            scrape.counters += sums
            scrape.gauges += Self.samples(
                gauges[client.id],
                of: client.id,
                atMost: part - sums.count,
                Self.combined
            )
            scrape.omitted += client.count - part
            left -= part
        }
        last.scrape.withLock { [scrape] in $0 = scrape }
    }

    private static func samples<Value>(
        _ series: [SeriesKey: Value]?,
        of clientID: String,
        atMost count: Int,
        _ value: (_ name: String, Value) -> Double
    ) -> [MetricsRegistry.Sample] {
        (series ?? [:]).sorted { $0.key < $1.key }.prefix(count).map { key, values in
            .init([clientID, key.name, key.topic, key.attributes], value(key.name, values))
        }
    }

    /// The last word of a name says how the values of several instances combine.
    private static func combined(_ name: String, _ unordered: [Double]) -> Double {
        let values = unordered.sorted()
        return switch name.split(separator: ".").last {
        case "max": values[values.count - 1]
        case "min": values[0]
        case "avg", "ratio": values.reduce(0, +) / Double(values.count)
        default: values.reduce(0, +)
        }
    }
}

import Admin
import Platform

/// The metrics of the HTTP port.
final class ProxyMetrics: Sendable {
    private let requests: [Route.Kind: (ok: Counter, refused: Counter, failed: Counter)]
    private let produceLatency: LatencyHistogram
    let written: Counter
    let delivered: Counter
    let waiting: Gauge
    let consumers: Gauge
    let lockedJobs: Gauge

    init(in metrics: MetricsRegistry, memory: PortMemory) {
        var requests: [Route.Kind: (ok: Counter, refused: Counter, failed: Counter)] = [:]
        for kind in Route.Kind.allCases {
            func counter(_ status: String) -> Counter {
                metrics.counter(
                    "chronik_http_requests_total",
                    "Requests on the HTTP port that were served after their login.",
                    labels: ["route": kind.rawValue, "status": status]
                )
            }
            requests[kind] = (counter("2xx"), counter("4xx"), counter("5xx"))
        }
        self.requests = requests
        produceLatency = metrics.histogram(
            "chronik_http_produce_latency_seconds",
            "Time from the end of a produce's body on the HTTP port to its response."
        )
        written = metrics.counter(
            "chronik_http_records_written_total",
            "Records that were written over HTTP."
        )
        delivered = metrics.counter(
            "chronik_http_records_delivered_total",
            "Records and jobs that this node has put into HTTP responses."
        )
        waiting = metrics.gauge(
            "chronik_http_requests_in_progress",
            "Requests on the HTTP port that have no response yet."
        )
        consumers = metrics.gauge(
            "chronik_http_consumers",
            "Consumer instances of the HTTP ports that live on this node."
        )
        lockedJobs = metrics.gauge(
            "chronik_http_locked_jobs",
            "Jobs of this node's partitions that HTTP workers hold."
        )
        metrics.sampled(
            "chronik_http_memory_bytes",
            "Memory of the HTTP port's connections, requests and responses.",
            kind: .gauge
        ) {
            Double(memory.usedBytes)
        }
        metrics.sampled(
            "chronik_http_memory_limit_bytes",
            "The HTTP port's share of memory.bytes.",
            kind: .gauge
        ) {
            Double(memory.limit)
        }
    }

    func count(_ kind: Route.Kind, status: Int, nanoseconds: Nanoseconds) {
        let counters = requests[kind]
        (status < 400 ? counters?.ok : status < 500 ? counters?.refused : counters?.failed)?
            .increment()
        if kind == .produce { produceLatency.record(nanoseconds) }
    }
}

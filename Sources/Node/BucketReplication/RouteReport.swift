import NodeCore
import Platform
import Raft

/// Shows the routes that appends take in the metrics, and a fallback in the health and the log.
struct RouteReport: Sendable {
    private static let log = Logger("raft-transport")

    let sender: WindowSender
    let loop: EventLoop
    /// How long a fallback is shown after its last bytes.
    let duration: Nanoseconds

    /// Why bytes cross racks that should not; `nil` if none have lately.
    private var fallback: (message: String, reason: String)? {
        guard let last = sender.totals.lastFallback,
            loop.clock.monotonic - last.time < duration
        else { return nil }
        let message =
            "records for node \(last.follower.node) cross racks instead of going through the"
            + " bucket: \(last.reason)"
        return (message, last.reason)
    }

    func start(metrics: MetricsRegistry, conditions: NodeConditions) {
        let totals: [(String, any KeyPath<HeldAppends.Totals, Int> & Sendable)] = [
            ("bucket", \.bucket), ("direct", \.direct), ("fallback", \.fallback),
        ]
        for (path, bytes) in totals {
            metrics.sampled(
                "chronik_bucket_replication_bytes_total",
                "Bytes of topics with replication.path=bucket for followers in other racks, by their path.",
                kind: .counter,
                labels: ["path": path]
            ) { Double(sender.totals[keyPath: bytes]) }
        }
        conditions.sample { fallback.map { BucketReplication.condition($0.message) } }
        Task(executorPreference: loop) { await logFallbacks() }
    }

    /// It polls, because a fallback begins on the produce path, which must not log.
    private func logFallbacks() async {
        let lasting = LastingCondition(clock: loop.clock)
        while true {
            await loop.sleep(for: duration / 2)
            if let (message, reason) = fallback {
                lasting.holds(because: reason) { Self.log.warning(message) }
            } else {
                lasting.ended { Self.log.info("replication no longer falls back", ["seconds": $0]) }
            }
        }
    }
}

import NodeCore
import Platform
import Synchronization

/// Shows the usage of every ``Limit`` in the metrics and the health.
///
/// It has no timer: each scrape and each health report refreshes it.
package final class LimitMonitor: Sendable {
    private let conditions: NodeConditions
    private let sources = Mutex<LimitSources?>(nil)
    private let latest = Mutex<[(limit: Limit, usage: Limit.Usage)]>([])

    init(conditions: NodeConditions, metrics: MetricsRegistry) {
        self.conditions = conditions
        metrics.collected(
            "chronik_limit_used",
            "The usage of a limit at which the node or the cluster begins to refuse.",
            kind: .gauge,
            labels: ["limit"]
        ) { [weak self] in self?.samples { $0.used } ?? [] }
        metrics.collected(
            "chronik_limit_max",
            "The value of that limit.",
            kind: .gauge,
            labels: ["limit"]
        ) { [weak self] in self?.samples { $0.max } ?? [] }
    }

    /// Nothing is reported until the node has built these parts.
    package func attach(_ sources: LimitSources) { self.sources.withLock { $0 = sources } }

    func refresh() async {
        guard let found = await sources.withLock({ $0 })?.read() else { return }
        latest.withLock { $0 = found }
        for limit in Limit.allCases {
            let usage = found.first { $0.limit == limit }?.usage
            conditions.set("limit." + limit.rawValue, to: usage.flatMap(limit.warning))
        }
    }

    private func samples(_ value: (Limit.Usage) -> Int) -> [MetricsRegistry.Sample] {
        latest.withLock { $0 }.map { .init([$0.limit.rawValue], Double(value($0.usage))) }
    }
}

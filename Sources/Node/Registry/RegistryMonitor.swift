import NodeCore
import Platform
import SchemaRegistry
import Synchronization

/// The registry's metrics, and its part of the node's health.
final class RegistryMonitor: Sendable {
    let changes: Counter
    private let requests: Counter
    private let failures: Counter
    private let conditions: NodeConditions
    let memoryBytes: Int
    private let latest = Mutex(RegistryCore.Statistics())

    init(metrics: MetricsRegistry, conditions: NodeConditions, memoryBytes: Int) {
        (self.conditions, self.memoryBytes) = (conditions, memoryBytes)
        changes = metrics.counter(
            "chronik_schema_registry_changes_total",
            "Changes of the schema registry that this node has made."
        )
        requests = metrics.counter(
            "chronik_schema_registry_requests_total",
            "Requests to the schema registry that passed the login."
        )
        failures = metrics.counter(
            "chronik_schema_registry_failures_total",
            "Requests to the schema registry that failed with status 500."
        )
        let gauges: [(String, String, @Sendable (RegistryCore.Statistics) -> Int)] = [
            (
                "chronik_schema_registry_subjects", "Subjects, soft-deleted ones too.",
                { $0.subjects }
            ),
            ("chronik_schema_registry_versions", "Versions of all subjects.", { $0.versions }),
            ("chronik_schema_registry_bytes", "Memory that the schemas take.", { $0.bytes }),
        ]
        for (name, help, read) in gauges {
            metrics.sampled(name, help, kind: .gauge) { [self] in Double(read(statistics)) }
        }
    }

    var statistics: RegistryCore.Statistics { latest.withLock { $0 } }

    func count(failedWith error: RegistryError?) {
        requests.increment()
        if error?.status == 500 { failures.increment() }
    }

    func read(failedWith error: RegistryError?) {
        report("schema_registry_unavailable", .error, error.map { "the schema registry: \($0)" })
    }

    func update(_ statistics: RegistryCore.Statistics) {
        latest.withLock { $0 = statistics }
        let full =
            "the schema registry has used \(statistics.bytes) of its \(memoryBytes) bytes; delete "
            + "subjects permanently, or raise memory.bytes"
        report(
            "schema_registry_full",
            .warning,
            statistics.bytes > memoryBytes / 10 * 9 ? full : nil
        )
        let (count, named) = statistics.warnings
        let list = (named + (count > named.count ? ["and \(count - named.count) more"] : []))
        let odd =
            "the schema registry cannot serve all of _schemas: " + list.joined(separator: "; ")
        report("schema_registry_records", .warning, count > 0 ? odd : nil)
    }

    private func report(_ kind: String, _ severity: NodeCondition.Severity, _ message: String?) {
        conditions.set(kind, to: message.map { .init(severity: severity, kind: kind, message: $0) })
    }
}

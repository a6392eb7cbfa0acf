import Coordinators
import NodeCore
import Partitions
import Platform

/// Reports one share of the ``StateMemory`` in the metrics, and in health and the log when it runs
/// low.
package struct StateMemoryMonitor: Sendable {
    private static let interval = Nanoseconds.seconds(2)

    let state: String
    let share: MemoryShare
    let remedy: String
    let limiter: LogLimiter

    package static func start(
        in localNode: LocalNode,
        memory: NodeMemory,
        metrics: MetricsRegistry,
        on loop: EventLoop
    ) {
        let memory = memory.stateMemory
        let monitors = [
            ("producers", memory.producers, "reuse producers, lower producer.id.eviction.idle.ms"),
            ("aborted_transactions", memory.abortedTransactions, "shorten their topics' retention"),
            ("groups", memory.groups, "delete unused groups, lower offsets.retention.minutes"),
            ("group_members", memory.members, "close consumers"),
            ("share_delivery", memory.shareDelivery, "delete unused share groups"),
            ("transactional_ids", memory.transactionalIDs, "lower transactional.id.expiration.ms"),
        ].map { state, share, remedy in
            Self(
                state: state,
                share: share,
                remedy: remedy,
                limiter: LogLimiter(every: .seconds(600), clock: loop.clock)
            )
        }
        for monitor in monitors { monitor.register(in: metrics) }
        check(monitors, localNode.conditions, localNode.log, on: loop)
    }

    private static func check(
        _ monitors: [Self],
        _ conditions: NodeConditions,
        _ log: Logger,
        on loop: EventLoop
    ) {
        for monitor in monitors { monitor.report(to: conditions, log) }
        loop.execute {
            _ = loop.schedule(in: interval) { [weak loop] in
                if let loop { check(monitors, conditions, log, on: loop) }
            }
        }
    }

    private func register(in registry: MetricsRegistry) {
        registry.sampled(
            "chronik_state_memory_bytes",
            "Estimated memory of one kind of state, in all replicas on this node.",
            kind: .gauge,
            labels: ["state": state]
        ) { Double(share.bytes) }
        registry.sampled(
            "chronik_state_memory_limit_bytes",
            "The share of memory.bytes for one kind of state.",
            kind: .gauge,
            labels: ["state": state]
        ) { Double(share.limit) }
        registry.sampled(
            "chronik_state_memory_refusals_total",
            "Requests and batches that were refused because that share was full.",
            kind: .counter,
            labels: ["state": state]
        ) { Double(share.refusals) }
    }

    private func report(to conditions: NodeConditions, _ log: Logger) {
        let key = "state_memory." + state
        guard share.bytes > share.limit / 4 * 3 else { return conditions.set(key, to: nil) }
        let message =
            "\(state) take \(share.bytes) of their \(share.limit) bytes, and new ones are refused"
            + " near that limit; \(remedy), or raise memory.bytes"
        conditions.set(
            key,
            to: NodeCondition(severity: .warning, kind: "state_memory", message: message)
        )
        limiter.limited { _ in
            log.warning("a share of the memory is almost full", ["detail": message])
        }
    }
}

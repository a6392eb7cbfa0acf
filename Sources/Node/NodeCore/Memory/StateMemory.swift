import Coordinators
import Platform
import ServerDefaults

/// The shares of `memory.bytes` for the state that a node keeps about its clients
/// (docs/decisions/0034).
package struct StateMemory: Sendable {
    package let producers: MemoryShare
    package let abortedTransactions: MemoryShare
    package let groups: MemoryShare
    package let members: MemoryShare
    package let transactionalIDs: MemoryShare
    /// The share groups' unsettled records, and their sessions.
    package let shareDelivery: MemoryShare
    /// How long a producer must have been idle before it may be evicted.
    package let evictionIdleMilliseconds: Milliseconds
    package let evictedProducers: Counter

    package init(
        _ settings: BrokerSettings = BrokerSettings(),
        in registry: MetricsRegistry = MetricsRegistry()
    ) {
        let memory = settings.stateBytes ?? settings.options.memoryBytes
        producers = MemoryShare(limit: memory / 4)
        abortedTransactions = MemoryShare(limit: memory / 8)
        groups = MemoryShare(limit: memory / 4)
        members = MemoryShare(limit: memory / 4)
        transactionalIDs = MemoryShare(limit: memory / 8)
        shareDelivery = MemoryShare(limit: memory / 8)
        evictionIdleMilliseconds = settings.options.producerEvictionIdleMilliseconds
        evictedProducers = registry.counter(
            "chronik_producers_evicted_total",
            "Idle producers that this node decided to forget early, counted per partition."
        )
    }

    package func limiting(_ settings: GroupSettings) -> GroupSettings {
        var limited = settings
        (limited.groupShare, limited.memberShare) = (groups, members)
        return limited
    }

    package func limiting(_ settings: TransactionSettings) -> TransactionSettings {
        var limited = settings
        (limited.idShare, limited.producerShare) = (transactionalIDs, producers)
        return limited
    }
}

import NodeCore
import Platform
import ServerDefaults

/// The memory of a node's partitions, and its limits.
package struct NodeMemory: Sendable {
    package let budget: MemoryBudget
    let cacheBytesPerLoop: Int
    /// The limit on flushed entries that are kept for lagging replicas; `nil` means an eighth of
    /// the cache.
    var keptBytesPerLoop: Int?
    package var stateMemory = StateMemory()
    package var shareWaitingRecords = BrokerSettings().shareWaitingRecords
}

extension NodeMemory {
    package init(_ settings: BrokerSettings, loops: Int, metrics: MetricsRegistry) {
        let bytes = settings.options.memoryBytes
        self.init(
            budget: MemoryBudget(limit: bytes),
            cacheBytesPerLoop: settings.cacheBytesPerLoop ?? max(1 << 20, bytes / 2 / loops),
            stateMemory: StateMemory(settings, in: metrics),
            shareWaitingRecords: settings.shareWaitingRecords
        )
    }
}

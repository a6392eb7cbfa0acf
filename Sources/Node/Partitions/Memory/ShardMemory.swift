import LogStorage
import NodeCore
import WriteAheadLog

/// The write pressure on one shard from batches that are not yet in segments.
struct ShardMemory: WritePressureSource {
    let cache: TailCache
    let budget: MemoryBudget

    var pressure: WritePressure {
        if budget.isFullOfBatches { return .memoryFull }
        return cache.isOverBudget ? .cacheFull : .normal
    }
}

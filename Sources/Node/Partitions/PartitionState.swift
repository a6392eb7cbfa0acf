import ClusterMetadata
import Coordinators
import LogStorage
import NodeCore

/// State that a feature keeps in partitions; it is registered with ``PartitionFeatures``.
package protocol PartitionState: FeatureSection {
    /// Its row in the inventory.
    static var kind: StateKind { get }
    /// What ``PartitionRules/stateBytes`` are charged to; `nil` for state of a small, fixed size.
    static func memory(in memory: StateMemory) -> MemoryShare?

    /// Says what the partition must do now; called after the state or the configuration changed.
    func rules(under configuration: EffectiveTopicConfiguration) -> PartitionRules
}

/// What a feature asks of a partition; kept, so that an append or a commit calls no feature.
package struct PartitionRules {
    /// Why clients may neither append nor delete records.
    package var appendRefusal: AppendError?
    /// If false, only the producers with an open transaction are remembered.
    package var checksSequences = true
    /// For a log that began in another cluster: where an epoch of that cluster ended, if before
    /// the log's end.
    package var endOfForeignEpoch: ((Int32) -> Int64?)?
    /// Whether this replica may acknowledge batches from memory.
    package var cachesWrites = false
    /// An estimate of the state's memory.
    package var stateBytes = 0

    package init() {}

    /// The feature that was registered first decides where both do.
    mutating func add(_ other: PartitionRules) {
        appendRefusal = appendRefusal ?? other.appendRefusal
        stateBytes += other.stateBytes
        checksSequences = checksSequences && other.checksSequences
        cachesWrites = cachesWrites || other.cachesWrites
        if endOfForeignEpoch == nil { endOfForeignEpoch = other.endOfForeignEpoch }
    }
}

extension FeatureSections {
    subscript(opening type: any PartitionState.Type) -> any PartitionState {
        func read(_ type: (some PartitionState).Type) -> any PartitionState { self[type] }
        return read(type)
    }
}

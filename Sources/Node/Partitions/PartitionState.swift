import ClusterMetadata
import Coordinators
import KafkaProtocol
import LogStorage
import NodeCore

/// State that a feature keeps in partitions; it is registered with ``PartitionFeatures``.
package protocol PartitionState: FeatureSection {
    /// Its row in the inventory.
    static var kind: StateKind { get }
    /// The share that ``PartitionRules/stateBytes`` are charged to; `nil` for state of a small,
    /// fixed size.
    static func memory(in memory: StateMemory) -> MemoryShare?

    /// Returns this state's rules for the partition; called after the state or the configuration
    /// changed.
    func rules(under configuration: EffectiveTopicConfiguration) -> PartitionRules
}

/// The rules that a feature imposes on a partition; cached, so that an append or a commit calls no
/// feature.
package struct PartitionRules {
    /// Why clients may neither append nor delete records.
    package var appendRefusal: AppendError?
    /// If false, only the producers with an open transaction are remembered.
    package var checksSequences = true
    /// For a log that began in another cluster: returns the end offset of that cluster's epoch, if
    /// it is before the log end.
    package var endOfForeignEpoch: ((LeaderEpoch) -> Offset?)?
    /// Whether this replica may acknowledge batches without a sync.
    package var cachesWrites = false
    /// An estimate of the state's memory.
    package var stateBytes = 0

    package init() {}

    /// Merges another feature's rules; in a conflict, the feature that was registered first wins.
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

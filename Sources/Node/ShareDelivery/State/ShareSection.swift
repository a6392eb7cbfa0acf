import ClusterMetadata
import Coordinators
import LogStorage
import NodeCore
import Partitions

extension ShareCommand: FeatureCommand {
    package static var tag: UInt8 { 100 }
}

/// From feature level 3 on.
extension ShareTable: PartitionState {
    package static var kind: StateKind { .deliveryState }
    package static var tag: UInt16 { 100 }
    package static var outlivesRecords: Bool { true }

    package mutating func apply(_ command: ShareCommand, producers: inout ProducerTable) {
        apply(command)
    }

    package static func memory(in memory: StateMemory) -> MemoryShare? { memory.shareDelivery }

    package func rules(under configuration: EffectiveTopicConfiguration) -> PartitionRules {
        var rules = PartitionRules()
        rules.stateBytes = byteCount
        return rules
    }
}

extension PartitionLog {
    package var shares: ShareTable { features[ShareTable.self] }
}

extension PartitionCommand {
    package static func share(_ command: ShareCommand) -> Self { .feature(command.entry) }
}

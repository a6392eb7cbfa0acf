import ClusterMetadata
import LogStorage

// These switches have no default, so that new state cannot come without its row in the inventory.

extension PartitionCommand {
    /// `nil` for a feature's command, whose ``PartitionState`` names the kind.
    var kind: StateKind? {
        switch self {
        case .deleteRecords, .hiding, .compact, .uploaded, .endTiering, .restore, .restored:
            .records
        case .evictProducers: .producers
        case .feature: nil
        }
    }
}

extension CheckpointSections.Tag {
    var kind: StateKind {
        switch self {
        case .generations, .compaction, .remote, .extentFiles, .restored, .hidden, .trimmed:
            .records
        case .logAppendTimes, .producerTimestamps, .transactions: .producers
        }
    }
}

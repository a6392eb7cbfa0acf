import ClusterMetadata
import ControlPlane
import KafkaWire
import NodeCore

/// What a partition's leader has of its records.
package struct KeptPartition: Sendable, Equatable {
    /// The records that one act has hidden, whether the log still has them or not.
    package struct Hidden: Sendable, Equatable {
        package var act: Int64
        package var offsets: Range<Int64>
    }

    /// The records that the log has, hidden or not.
    package var offsets: Range<Int64>
    package var bytes: Int64
    /// Oldest first.
    package var hidden: [Hidden] = []
    /// The part of ``bytes`` below the start that clients see; an estimate.
    package var hiddenBytes: Int64 = 0
    /// Hidden records were dropped for a reason other than retention, such as a full disk.
    package var hasDroppedEarly = false
    package var hasOpenTransactions = false
}

/// Describes and reveals the records that partitions keep for acts.
package struct KeptRecords: Sendable {
    private let cluster: ClusterState

    package init(cluster: ClusterState, calls: NodeCallRouter) { self.cluster = cluster }

    /// Per topic and partition; `nil` where no leader responds.
    func describe(_ topics: [MetadataImage.Topic]) async -> [KafkaUUID: [KeptPartition?]] { [:] }

    /// Whether every partition has committed that the acts hide nothing.
    func reveal(_ acts: [Int64], in topic: MetadataImage.Topic) async -> Bool { false }

    /// Per topic, what this node's disk holds only for acts: kept topics whole, and hidden records.
    func localBytes() async -> [KafkaUUID: Int] { [:] }
}

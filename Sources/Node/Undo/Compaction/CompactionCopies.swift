import ClusterMetadata
import ControlPlane
import LogMaintenance
import NodeCore

/// Keeps the records of topics whose compaction was turned on, in a copy per act.
package struct CompactionCopies: Sendable {
    private let cluster: ClusterState

    package init(cluster: ClusterState, maintenance: [ShardMaintenance], calls: NodeCallRouter) {
        self.cluster = cluster
    }

    /// What compaction has done to the act's topic; `nil` if a partition's leader does not respond.
    ///
    /// `missing` has a sentence for each loss that the copy cannot make good.
    func describe(_ act: UndoAct) async -> (isCompacted: Bool, missing: [String])? { nil }

    /// Whether the copy has caught up with its source and become an ordinary log.
    func finish(_ act: UndoAct) async -> Bool { false }
}

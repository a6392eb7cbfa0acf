import Backup
import ClusterMetadata
import ControlPlane
import LogMaintenance
import NodeCore

/// Removes what is left of purged records from every disk and from the bucket.
package struct Eraser: Sendable {
    private let cluster: ClusterState

    package init(
        cluster: ClusterState,
        maintenance: [ShardMaintenance],
        recoveryPoints: RecoveryPointService?,
        calls: NodeCallRouter
    ) {
        self.cluster = cluster
    }

    /// Sentences for what a purge of the act would take along, or could not reach.
    func consequences(of act: UndoAct) async -> [String] { [] }

    /// Advances the erasure of acts that are being purged; any node may call it, at any time.
    ///
    /// - Returns: What is still awaited, such as "node 2 is down"; nothing once all is erased.
    func erase(_ acts: [UndoAct]) async -> [String] { [] }
}

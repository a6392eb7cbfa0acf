import ClusterMetadata
import ControlPlane
import NodeCore
import ObjectStorage
import Partitions
import Platform

/// Keeps the last recovery point from before each `recover`, until an operator deletes its root.
///
/// It may have acknowledged records that no survivor had.
struct HeldPoints {
    private static let conditionKind = "recovery_point_held"

    let sources: CutSession.Sources
    let metadata: MetadataService

    /// Plans the next point; a recovered cluster first commits which point it holds.
    func plan(keeping kept: Int) async throws -> PointPlan {
        let origin = sources.published.current.restore.flatMap { RecoveryPointID($0.point) }
        var recovery = sources.published.current.recovery
        if recovery.awaitsHeldPoint {
            let last = try await PointPlan(in: sources.bucket, keeping: 2, restoredFrom: origin)
                .predecessors
            _ = await metadata.decide { controller in
                controller.maintain {
                    BucketManager.holdPoints(last.suffix(1).map(\.description), in: &$0)
                }
            }
            recovery = try await metadata.linearizableImage().recovery
        }
        guard !recovery.awaitsHeldPoint else {
            throw CutError("the metadata has not recorded the last point before the recovery yet")
        }
        let held = recovery.heldPoints.compactMap { RecoveryPointID($0) }
        let plan = try await PointPlan(
            in: sources.bucket,
            keeping: kept,
            holding: held,
            restoredFrom: origin
        )
        report(plan.predecessors.first(where: held.contains))
        return plan
    }

    /// `nil` ends this node's warning.
    func report(_ id: RecoveryPointID?) {
        let condition = id.map {
            NodeCondition(
                severity: .warning,
                kind: Self.conditionKind,
                message: "recovery point \($0) is kept, as it may have records that `recover` lost;"
                    + " once they are not needed, delete \(sources.bucket.reader.url)/\($0.key)"
            )
        }
        sources.cluster.localNode.conditions.set(Self.conditionKind, to: condition)
    }
}

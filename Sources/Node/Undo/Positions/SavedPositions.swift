import ClusterMetadata
import ControlPlane
import Coordination
import NodeCore
import ShareDelivery

/// A change of a group's positions that can be undone; its coordinator keeps it.
package struct GroupAct: Sendable, Equatable {
    /// Unique in the cluster, and never a number alone: those are the metadata's acts.
    package var id: String
    package var group: String
    /// One of the kinds that concern a group.
    package var kind: ActSummary.Kind
    package var principal: String?
    /// Milliseconds since 1970.
    package var time: Int64
    package var positions: Int
}

/// What the undo of a ``GroupAct`` would do.
struct GroupUndo: Sendable {
    struct Change: Sendable {
        var topic: String
        var partition: Int32
        /// `nil` where the group has, or had, no position.
        var current: Int64?
        var restored: Int64?
    }

    var changes: [Change] = []
    /// Sentences for what would not come back.
    var missing: [String] = []
}

/// The positions that the group coordinators have saved, for groups' acts and for deleted topics.
package struct SavedPositions: Sendable {
    private let cluster: ClusterState

    package init(
        cluster: ClusterState,
        groups: GroupService,
        shares: ShareService,
        calls: NodeCallRouter
    ) {
        self.cluster = cluster
    }

    /// The acts of one group or of all, oldest first; incomplete if a coordinator did not respond.
    func acts(of group: String?) async -> (acts: [GroupAct], isComplete: Bool) { ([], false) }

    /// - Throws: If the act is gone, the group has members, or its coordinator does not respond.
    func plan(_ act: GroupAct) async throws(MetadataProblem) -> GroupUndo { GroupUndo() }

    func undo(_ act: GroupAct, by principal: String?) async throws(MetadataProblem) {}

    func purge(_ act: GroupAct) async throws(MetadataProblem) {}

    /// The groups whose positions would return with the act's deleted topic, or be copied from its
    /// compacted one, and sentences for those that were lost; `nil` if a coordinator did not respond.
    func groups(of act: UndoAct) async -> (groups: [String], missing: [String])? { nil }

    /// Gives the act's kept topic its positions under the name; whether every coordinator has.
    ///
    /// A deleted topic gets those that were saved, and a compaction's copy those of its source.
    func restore(_ act: UndoAct, as name: String) async -> Bool { true }
}

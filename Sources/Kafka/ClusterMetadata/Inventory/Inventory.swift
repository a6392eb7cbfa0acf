/// An event that may remove state, or move it to another cluster.
package enum StateEvent: String, CaseIterable, Sendable {
    /// Includes compaction.
    case retention
    /// The deletion of a topic, and its undo.
    case undo
    case restore
    /// A recovery from a minority of the nodes.
    case recovery
    case mirroring
    case cutOver = "cut-over"
    case failover
    case copyBack = "copy-back"
}

/// The effect of an event on a kind of state.
///
/// State is never dropped silently: a command reports it as a ``Difference`` of its kind.
package enum StateOutcome: Sendable, Equatable {
    case carried
    /// Carried except for the described part, which the command reports.
    case partly(String)
    /// Not carried, and reported by the command; the clause describes the consequence.
    case named(String)
}

extension StateKind {
    /// One outcome per event, so that the compiler requires the cells of each new kind or event.
    private struct Row {
        let retention: StateOutcome
        let undo: StateOutcome
        let restore: StateOutcome
        let recovery: StateOutcome
        let mirroring: StateOutcome
        let cutOver: StateOutcome
        let failover: StateOutcome
        let copyBack: StateOutcome
    }

    /// A cell of the inventory.
    package func outcome(of event: StateEvent) -> StateOutcome {
        switch event {
        case .retention: row.retention
        case .undo: row.undo
        case .restore: row.restore
        case .recovery: row.recovery
        case .mirroring: row.mirroring
        case .cutOver: row.cutOver
        case .failover: row.failover
        case .copyBack: row.copyBack
        }
    }

    private static let sincePoint = StateOutcome.partly("changes since the point are lost")
    private static let sinceSurvivors = StateOutcome.partly(
        "changes that no survivor has are lost"
    )
    private static let sinceContact = StateOutcome.partly(
        "changes since the link last read them are lost"
    )
    private static let staysHere = StateOutcome.named("changes since the promotion stay here")

    private var row: Row {
        switch self {
        case .records:
            Row(
                retention: .named("the records are deleted"),
                undo: .carried,
                restore: .partly(
                    "later records are lost, as are all records of topics that are not tiered"
                ),
                recovery: Self.sinceSurvivors,
                mirroring: .carried,
                cutOver: .carried,
                failover: Self.sinceContact,
                copyBack: .carried
            )
        case .positions:
            Row(
                retention: .named("a group skips the records that it has not read"),
                undo: .carried,
                restore: .partly(
                    "later commits are lost, and offsets move into the restored logs"
                ),
                recovery: .partly(
                    "commits that no survivor has are lost, and an offset beyond its log goes back"
                ),
                mirroring: .carried,
                cutOver: .carried,
                failover: Self.sinceContact,
                copyBack: .carried
            )
        case .deliveryState:
            Row(
                retention: .named("a share group skips the records that it has not settled"),
                undo: .carried,
                restore: Self.sincePoint,
                recovery: Self.sinceSurvivors,
                mirroring: .carried,
                cutOver: .carried,
                failover: Self.sinceContact,
                copyBack: .named("only start offsets go back; later records are delivered again")
            )
        case .producers:
            Row(
                retention: .carried,
                undo: .carried,
                restore: .named("transactional ids begin anew, and open transactions are aborted"),
                recovery: Self.sinceSurvivors,
                mirroring: Self.producersBeginAnew,
                cutOver: Self.producersBeginAnew,
                failover: .named(
                    "transactional ids begin anew, and open transactions are aborted"
                ),
                copyBack: Self.producersBeginAnew
            )
        case .topic, .groupConfiguration, .schemas, .acl, .quota, .user, .clientMetrics:
            Row(
                retention: .carried,
                undo: .carried,
                restore: Self.sincePoint,
                recovery: Self.sinceSurvivors,
                mirroring: .carried,
                cutOver: .carried,
                failover: Self.sinceContact,
                copyBack: self == .schemas ? Self.schemasStay : Self.staysHere
            )
        case .delegationToken:
            Row(
                retention: .carried,
                undo: .carried,
                // An old point would bring back the tokens that were revoked since.
                restore: Self.tokensEnd,
                recovery: Self.sinceSurvivors,
                mirroring: Self.tokensEnd,
                cutOver: Self.tokensEnd,
                failover: Self.tokensEnd,
                copyBack: Self.tokensEnd
            )
        case .link:
            Row(
                retention: .carried,
                undo: .partly("a deleted mirror returns as an ordinary topic"),
                restore: .partly("links are paused, and changes since the point are lost"),
                recovery: Self.sinceSurvivors,
                mirroring: Self.linksStay,
                cutOver: Self.linksStay,
                failover: Self.linksStay,
                copyBack: .named("this cluster's other links stay here")
            )
        case .table:
            Row(
                retention: .partly(
                    "records that are deleted before the table has read them are a gap"
                ),
                undo: .carried,
                restore: Self.sincePoint,
                recovery: .partly(
                    "commits that no survivor has are lost, and rows beyond a shorter log stay"
                ),
                mirroring: Self.tablesStay,
                cutOver: Self.tablesStay,
                failover: Self.tablesStay,
                copyBack: .named("this cluster's tables stay here")
            )
        }
    }

    private static let producersBeginAnew = StateOutcome.named(
        "transactional ids and sequences begin anew"
    )
    private static let tokensEnd = StateOutcome.named(
        "delegation tokens work only in the cluster that made them, so jobs need new ones"
    )
    private static let schemasStay = StateOutcome.named(
        "new schemas go back to Kafka's `_schemas`, but not to a Chronik registry"
    )
    private static let tablesStay = StateOutcome.named(
        "the source's tables stay there, and a mirror needs its own `iceberg.mode`"
    )
    private static let linksStay = StateOutcome.named("the source's own links stay there")
}

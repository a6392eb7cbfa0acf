import ClusterMetadata
import Platform

extension CoverageMark {
    static let sourceRolledBack = Self("source-rolled-back")
    static let sourceRestored = Self("source-restored")
    /// After a setback, a topic that had not failed was promoted as planned.
    static let promotedAfterSetback = Self("promoted-after-setback")
    static let failedTopicResumed = Self("failed-topic-resumed")
    /// A reader of the mirror saw a position go back.
    static let rewindSeen = Self("rewind-seen")
    static let trialCommitted = Self("trial-committed")
    static let writersFenced = Self("writers-fenced")
    /// Both clusters were compared after a planned cut-over.
    static let statesCompared = Self("states-compared")
    /// A failover left records behind, and the applications' inputs were checked.
    static let inputsChecked = Self("inputs-checked")

    static func accepted(_ kind: StateKind) -> Self { Self("accepted-\(kind.rawValue)") }

    static let linkRunMarks: [Self] =
        [
            sourceRolledBack, sourceRestored, promotedAfterSetback, failedTopicResumed, rewindSeen,
            trialCommitted, writersFenced, statesCompared, inputsChecked,
        ] + StateKind.allCases.map(accepted)
}

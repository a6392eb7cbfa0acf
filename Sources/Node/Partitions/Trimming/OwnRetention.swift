import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime

/// A node's own retention applies only to followers, and to the only replica of a partition.
extension Partition {
    /// The error for requests that depend on the log start while it may be later than the
    /// cluster's.
    ///
    /// Every client retries this error, and ``TrimmedLeaders`` resolves the condition.
    package var startRefusal: ErrorCode? { log.trimmed == nil ? nil : .notLeaderOrFollower }

    /// Applies the node's own retention, after the cluster's; returns whether a checkpoint is due.
    func applyOwnRetention(in localNode: LocalNode) -> Bool {
        let clock = localNode.clusterClock
        let hasCaughtUp = log.trimmed.map { clusterHasDeleted($0, by: clock) } ?? false
        if hasCaughtUp { log.unmarkTrimmed() }
        // A starting node has not yet declared its settings, which may become the cluster's through
        // an act.
        guard let own = configuration.ownRetention, mayTrim, !clock.isStarting else {
            return hasCaughtUp
        }
        let start = log.visibleStart(
            retainingBytes: own.bytes,
            milliseconds: clock.mayExpire(after: own.milliseconds) ? own.milliseconds : -1,
            now: clock.now
        )
        guard start > log.logStartOffset else { return hasCaughtUp }
        if !replica.isAlone, localNode.featureLevel() >= .level4 {
            log.markTrimmed(now: clock.now)
        }
        log.deleteRecords(before: start)
        return true
    }

    private var mayTrim: Bool {
        let undo = configuration.undo
        let keepsForUndo =
            undo.isKept || undo.retention != nil || !undo.copies.isEmpty
            || !log.hidden.entries.isEmpty
        let leads = replica.info.leader == replica.manager.replicaID
        // After a majority crashes, the longest cached log may have to refill all other replicas.
        let mayBeOnlySource = configuration.cachesWrites && !replica.isAlone
        return !isInternal && configuration.hasOwnRetention && !keepsForUndo && !mayBeOnlySource
            && !log.remote.isTiered && !isUploading && log.logEndOffset > log.visibleStartOffset
            && (replica.isAlone || !leads)
    }

    /// Whether the cluster's limits would have deleted all trimmed records by now.
    private func clusterHasDeleted(_ trimmed: TrimmedRecords, by clock: ClusterClock) -> Bool {
        guard !events.features.recordHolds.contains(where: { $0.lacksNeededRecords(self) }) else {
            return false
        }
        let (age, bytes) = (
            log.configuration.retentionMilliseconds, log.configuration.retentionBytes
        )
        return bytes >= 0 && log.byteCount > bytes
            || age >= 0 && clock.mayExpire(after: age) && trimmed.time < clock.now - age
    }
}

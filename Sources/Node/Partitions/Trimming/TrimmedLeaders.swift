import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime

/// A trimmed leader withholds a snapshot that would remove records from its receiver; Raft retries.
struct SnapshotWithheld: Error {}

/// Makes a leader with ``TrimmedRecords`` transfer leadership to a replica that has more of the
/// log.
///
/// If no replica has more, the leader's log start is the cluster's, and its mark is cleared.
/// Leadership moves only to a lower log start, so it settles.
///
/// Meanwhile the leader sends no snapshot while a responding replica has more, or none responds.
/// Otherwise the other replicas could lose the trimmed records one by one, each when it lags.
final class TrimmedLeaders: PartitionObserver {
    /// If all replicas respond for this long and none takes over, none can do so without a
    /// snapshot.
    fileprivate static let handoverTimeout = Nanoseconds.seconds(20)

    private let loop: EventLoop

    init(loop: EventLoop) { self.loop = loop }

    /// Marks the log as trimmed if an undo has revealed records that this replica dropped when its
    /// disk was full.
    func hidingChanged(in partition: Partition) {
        let log = partition.log
        guard log.trimmed == nil, log.hidden.droppedBefore > log.hidden.end,
            log.hidden.droppedBefore == log.logStartOffset
        else { return }
        log.markTrimmed(now: partition.events.shard.localNode.clusterClock.now)
        startComparing(partition)
    }

    /// Starts comparing at the election, because a leader serves only after its first commit, which
    /// may need a snapshot.
    func leaderChanged(of partition: Partition, to leader: KnownLeader) {
        startComparing(partition)
    }

    private func startComparing(_ partition: Partition) {
        partition.sharesTrimmedLog = false
        guard partition.log.trimmed != nil, let term = partition.electedTerm else { return }
        let shard = partition.events.shard
        Task(executorPreference: loop) { [loop] in
            var pause = Nanoseconds.milliseconds(100)
            var since = loop.clock.monotonic
            while await shard.compareStarts(of: partition, in: term, allRespondSince: &since) {
                await loop.sleep(for: pause)
                pause = min(2 * pause, .seconds(2))
            }
        }
    }
}

extension Partition {
    /// The term in which this replica is elected, whether or not it serves yet.
    fileprivate var electedTerm: Term? {
        guard !isRemoved, !hasFailed else { return nil }
        let info = replica.info
        return info.leader == replica.manager.replicaID ? info.term : nil
    }
}

extension PartitionShard {
    /// Warns for a day, because nothing shows the loss once all replicas have the same start.
    private func warnOfTrimmedSource(_ partition: Partition) {
        let (kind, conditions) = ("trimmed_source", localNode.conditions)
        let warning = NodeCondition(
            severity: .warning,
            kind: kind,
            message:
                "its trimmed replica of \(partition.id) had to refill the others, which may have lost"
                + " the records before offset \(partition.log.logStartOffset). Give all nodes the same"
                + " retention. The node's log names any other such partitions"
        )
        conditions.set(kind, to: warning)
        _ = loop.schedule(in: .seconds(86_400)) {
            if conditions.all.contains(warning) { conditions.set(kind, to: nil) }
        }
    }

    /// Compares the leader's log start with its peers', and hands over if one has more.
    ///
    /// - Returns: Whether to try again.
    fileprivate func compareStarts(
        of partition: Partition,
        in term: Term,
        allRespondSince since: inout MonotonicTime
    ) async -> Bool {
        var isDue: Bool { partition.electedTerm == term && partition.log.trimmed != nil }
        guard isDue else { return false }
        let members = partition.replica.status.membership
        // Until its first commit, a leader may not have applied the addition of a replica.
        let knowsAllPeers = partition.isElected(in: term)
        let peers = Set(members.voters + members.outgoingVoters).sorted()
            .filter { $0 != localNode.replicaID }
        var starts: [(peer: ReplicaID, start: ReplicaStart)] = []
        for peer in peers {
            if let start = await start(of: partition.groupID, on: peer.node) {
                starts.append((peer, start))
            }
        }
        guard isDue else { return false }
        let own = partition.log.logStartOffset
        let fuller = starts.filter { $0.start.offset < own }
        if starts.contains(where: { !$0.start.isTrimmed && $0.start.offset >= own })
            || fuller.isEmpty && knowsAllPeers && starts.count == peers.count
        {
            partition.log.unmarkTrimmed()
            requestFlush(partition)
            return false
        }
        let now = loop.clock.monotonic
        if starts.count < peers.count { since = now }
        // If no peer has responded, a returning replica would get the snapshot before it is asked
        // for its log start.
        let isHarmless = fuller.isEmpty && !starts.isEmpty
        let isOverdue = now - since >= TrimmedLeaders.handoverTimeout
        if isOverdue, !isHarmless, !partition.sharesTrimmedLog {
            localNode.log.error(
                "no replica with more of the log has taken over; one that needs a snapshot now"
                    + " loses the records that this replica lacks",
                ["partition": "\(partition.id)", "before": "\(own)"]
            )
            warnOfTrimmedSource(partition)
        }
        partition.sharesTrimmedLog = isHarmless || isOverdue
        for (peer, _) in fuller.sorted(by: {
            ($0.start.offset, $0.peer) < ($1.start.offset, $1.peer)
        }) {
            let broker = localNode.published.current.broker(peer.node)
            guard broker?.isFenced == false, broker?.isStopping == false,
                await !isMoreDamaged(peer.node, of: partition.id), isDue,
                partition.replica.status.followersThatKeepUp.contains(where: { $0.id == peer })
            else { continue }
            // If this fails, the next comparison tries again.
            try? partition.replica.transferLeadership(to: peer)
            break
        }
        return true
    }
}

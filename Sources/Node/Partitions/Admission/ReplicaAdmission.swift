import ClusterMetadata
import KafkaProtocol
import LogStorage
import NodeCore
import Platform
import Raft
import RaftRuntime
import Synchronization

/// Makes one loop's incoming replicas wait while they do not fit the disk (decision 20).
final class ReplicaAdmission: @unchecked Sendable {
    // Unchecked: confined to the shard's loop, except `claim` and `release`.
    private enum Wait: Equatable {
        /// An empty replica ignores its leader, whose entries would not show their total size.
        case toBegin
        /// The snapshot of this entry was refused; the leader backs off and offers it again.
        case refused(LogIndex)
        /// A write failed after `received` bytes although the disk seemed to have space, as under a quota.
        case failed(LogIndex, received: UInt64, retryAt: MonotonicTime)
    }

    /// The refusal of a snapshot whose last attempt has failed too recently.
    struct BackingOff: Error {}

    private static let maxBackoff = Nanoseconds.seconds(600)

    private let loop: EventLoop
    private let localNode: LocalNode
    private let dataDisk: DataDisk
    private let limiter: LogLimiter
    private var waits: [UInt64: (partition: Partition, wait: Wait)] = [:]
    private var nextCheck = MonotonicTime.min

    init(loop: EventLoop, localNode: LocalNode, dataDisk: DataDisk) {
        self.loop = loop
        self.localNode = localNode
        self.dataDisk = dataDisk
        limiter = LogLimiter(every: .seconds(60), clock: loop.clock)
    }

    private var nodeID: NodeID { localNode.leaders.nodeID }

    private func assignment(of groupID: UInt64) -> ReplicaAssignment? {
        localNode.published.read { $0.partition(ofGroup: groupID)?.assignment }
    }

    func priority(of groupID: UInt64, isVoter: Bool) -> SpaceClaims.Priority {
        guard groupID != MetadataPartition.groupID else { return .metadata }
        // A snapshot may be older than the removal of a voter that is now being refilled.
        guard !isVoter else { return isIncoming(groupID) ? .refill : .voter }
        guard let assignment = assignment(of: groupID), assignment.adding.contains(nodeID)
        else { return .refill }
        let image = localNode.published.current
        let working = assignment.removing.count {
            image.broker($0)?.isFenced == false && !localNode.failedDisks.contains($0)
                && !assignment.renewing.contains($0)
        }
        return working >= assignment.adding.count ? .move : .refill
    }

    private func begin(_ wait: Wait, of partition: Partition, because cause: String) {
        loop.preconditionInEventLoop()
        waits[partition.groupID] = (partition, wait)
        let canCancel = assignment(of: partition.groupID)?.adding.contains(nodeID) ?? false
        localNode.incoming.waits(partition, because: cause, canCancel: canCancel)
    }

    func endWait(of groupID: UInt64) {
        loop.preconditionInEventLoop()
        guard let partition = waits.removeValue(forKey: groupID)?.partition else { return }
        partition.replica.messenger.ignoresPeers = false
        localNode.incoming.endWait(of: groupID)
    }

    // MARK: Empty replicas

    func isIncoming(_ groupID: UInt64) -> Bool {
        assignment(of: groupID)?.incoming.contains(nodeID) ?? false
    }

    /// Lets an incoming replica begin only if the disk has its headroom.
    ///
    /// A replica that has entries is never held back: it may be a voter without knowing it.
    func admit(_ partition: Partition, in space: DiskSpace) {
        let id = partition.groupID
        let claim = SpaceClaims.Claim(groupID: id, priority: priority(of: id, isVoter: false))
        guard partition.replica.lastIndex == .zero,
            let shortage = localNode.incoming.claims.withLock({
                $0.shortage(for: claim, in: space)
            })
        else { return endWait(of: id) }
        partition.replica.messenger.ignoresPeers = true
        begin(.toBegin, of: partition, because: "\(shortage)")
    }

    /// Ends the waits whose cause is gone; measures at most once a second.
    func check(at now: MonotonicTime) {
        loop.preconditionInEventLoop()
        guard !waits.isEmpty, now >= nextCheck else { return }
        nextCheck = .max
        Task(executorPreference: loop) { [self] in
            let space = await DiskSpace.measure(in: dataDisk, on: dataDisk.coldReader)
            nextCheck = now + .seconds(1)
            for (id, (partition, wait)) in waits.sorted(by: { $0.key < $1.key }) {
                switch wait {
                case .toBegin: admit(partition, in: space)
                case .refused(let index), .failed(let index, _, _):
                    // Another leader may have had the entries.
                    if partition.log.appliedRaftIndex >= index.rawValue { endWait(of: id) }
                }
            }
        }
    }

    // MARK: Snapshots

    func isBackingOff(_ groupID: UInt64) -> Bool {
        guard case .failed(_, _, let retryAt) = waits[groupID]?.wait else { return false }
        return loop.clock.monotonic < retryAt
    }

    /// Claims the space for the rest of a snapshot; blocks.
    func claim(_ claim: SpaceClaims.Claim) throws {
        let space = DiskSpace.ofSegments(under: dataDisk.dataDirectory, in: dataDisk.files)
        try localNode.incoming.claims.withLock { try $0.grant(claim, in: space) }
    }

    func release(_ groupID: UInt64) { localNode.incoming.claims.withLock { $0.release(groupID) } }

    func snapshotFits(_ groupID: UInt64, received: UInt64) {
        switch waits[groupID]?.wait {
        case .refused: endWait(of: groupID)
        case .failed(_, let earlier, _) where received > earlier: endWait(of: groupID)
        case .failed, .toBegin, nil: break
        }
    }

    func snapshotFailed(
        of partition: Partition,
        at index: LogIndex,
        began: MonotonicTime,
        received: UInt64,
        _ error: any Error
    ) {
        switch error {
        case let shortage as SpaceClaims.Shortage:
            begin(.refused(index), of: partition, because: "\(shortage)")
        case let error as FileError where error.reason == .noSpace:
            // Only another attempt shows a change, so the pause is proportional to its cost.
            let now = loop.clock.monotonic
            let retryAt = now + min(10 * (now - began), Self.maxBackoff)
            let wait = Wait.failed(index, received: received, retryAt: retryAt)
            begin(wait, of: partition, because: "\(error)")
        default:
            limiter.limited { suppressed in
                localNode.log.warning(
                    "a snapshot could not be received; its leader sends it again",
                    [
                        "partition": "\(partition.id)", "error": "\(error)",
                        "suppressed": "\(suppressed)",
                    ]
                )
            }
        }
    }
}

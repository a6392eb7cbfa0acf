import Platform
import Raft

/// Takes a leader's snapshot from its offer to its installation in a follower's state machine.
///
/// The ``SnapshotReceiver`` collects the content, and the Raft core then decides whether to use it.
final class SnapshotInstaller: @unchecked Sendable {
    // Unchecked: confined to the loop of its replica.
    let receiver = SnapshotReceiver()

    /// The Ready whose snapshot is being installed, and the Readies since.
    private var installing: (ready: Ready, held: [Ready])?
    /// Set while an installation that failed with a disk error waits for its next try.
    private var retry: LoopTimer?
    /// The latest offer that arrived before the WAL had a record of the replica.
    private var earlyOffer: Message?

    var isInstalling: Bool { installing != nil }

    /// Accepts a leader's offer, once the WAL has a record of the replica.
    func offered(_ message: Message, _ snapshot: Snapshot, to replica: PartitionReplica) {
        if replica.storage.hasDurableState {
            return receiver.offered(message, snapshot, to: replica)
        }
        let isFirst = earlyOffer == nil
        earlyOffer = message
        guard isFirst else { return }
        replica.whenRemembered { [unowned self, unowned replica] in
            if let offer = earlyOffer.take() { replica.step(offer) }
        }
    }

    /// The content is complete, so the core gets the leader's message.
    func arrived(_ message: Message, _ metadata: SnapshotMetadata, at replica: PartitionReplica) {
        replica.messenger.step(message, on: replica)
        // The log may have caught up meanwhile, or the term may be over.
        if replica.node.firstIndex != metadata.index + 1 {
            CoverageMark.snapshotNotWanted.hit()
            receiver.discardArrived(in: replica.manager)
        }
        replica.markDirty()
    }

    func install(_ ready: Ready, into replica: PartitionReplica) {
        guard let metadata = ready.snapshot?.metadata, let sink = receiver.takeSink(metadata) else {
            preconditionFailure("group \(replica.group) was handed a snapshot that did not arrive")
        }
        installing = (ready, [])
        install(sink, metadata, into: replica)
    }

    /// The core relies on the snapshot already, so a disk error is retried without limit.
    private func install(
        _ sink: any SnapshotSink,
        _ metadata: SnapshotMetadata,
        into replica: PartitionReplica,
        retryAfter delay: Int64 = .milliseconds(100)
    ) {
        let content = LoopBound(sink, to: replica.manager.loop)
        sink.install { [self] result in
            let manager = replica.manager
            precondition(manager.loop.isCurrent, "a snapshot installed outside the loop")
            guard replica.isRunning else { return receiver.finished(in: manager) }
            switch result {
            case .success:
                receiver.finished(in: manager)
                installed(metadata, in: replica)
            case .failure(let error as FileError):
                if error.reason == .noSpace { CoverageMark.snapshotWaitsForFreeSpace.hit() }
                retry = manager.loop.schedule(after: delay) { [self] in
                    retry = nil
                    let next = min(2 * delay, .seconds(2))
                    install(content.value, metadata, into: replica, retryAfter: next)
                }
            case .failure(let error):
                receiver.finished(in: manager)
                replica.fail(.snapshotFailed("\(error)"), because: error)
            }
        }
    }

    private func installed(_ metadata: SnapshotMetadata, in replica: PartitionReplica) {
        guard let (ready, held) = installing.take() else { return }
        CoverageMark.snapshotInstalled.hit()
        let restored = replica.stateMachine.lastApplied
        precondition(
            restored == metadata.index,
            "group \(replica.group) restored to \(restored), not \(metadata.index)"
        )
        replica.snapshotInstalled(metadata, of: ready, held: held)
    }

    /// Keeps a Ready until the installation ends.
    ///
    /// That can take as long as the disk is full, so a Ready without writes is merged into the last.
    func hold(_ ready: Ready) {
        guard let count = installing?.held.count, count > 0, !ready.hasWrites else {
            installing?.held.append(ready)
            return
        }
        installing?.held[count - 1].number = ready.number
        installing?.held[count - 1].persistedMessages.add(ready.persistedMessages)
    }

    /// Gives up an installation that waits for its next try.
    func cancelRetry(in manager: RaftReplicaManager) {
        guard let timer = retry.take() else { return }
        timer.cancel()
        receiver.finished(in: manager)
    }
}

import Platform
import Raft

/// How a snapshot that arrived becomes the state.
extension PartitionReplica {
    /// Takes up a leader's offer, but not before the WAL knows of this replica.
    func offered(_ message: Message, _ snapshot: Snapshot) {
        if storage.isRemembered { return receiving.offered(message, snapshot, to: self) }
        let isFirst = earlyOffer == nil
        earlyOffer = message
        guard isFirst else { return }
        whenRemembered { [unowned self] in if let offer = earlyOffer.take() { step(offer) } }
    }

    /// The content of a snapshot is complete: the core decides whether it is still wanted.
    func snapshotArrived(_ message: Message, _ metadata: SnapshotMetadata) {
        stepCore(message)
        // The log may have caught up meanwhile, or the term may be over.
        if node.firstIndex != metadata.index + 1 {
            CoverageMark.snapshotNotWanted.hit()
            receiving.discardArrived(in: manager)
        }
        markDirty()
    }

    func install(_ ready: Ready) {
        guard let metadata = ready.snapshot?.metadata, let sink = receiving.takeSink(metadata)
        else {
            preconditionFailure("group \(group) was handed a snapshot that did not arrive")
        }
        installing = (ready, [])
        take(sink, metadata)
    }

    /// Has the content take the state's place.
    ///
    /// The core counts on that already: while the disk does not take it, it is tried again.
    private func take(
        _ sink: any SnapshotSink,
        _ metadata: SnapshotMetadata,
        retryAfter delay: Int64 = .milliseconds(100)
    ) {
        let content = LoopBound(sink, to: manager.loop)
        sink.install { [self] result in
            precondition(manager.loop.isCurrent, "a snapshot installed outside the loop")
            guard !isStopped && !hasFailed else { return receiving.finished(in: manager) }
            switch result {
            case .success:
                receiving.finished(in: manager)
                installed(metadata)
            case .failure(let error as FileError):
                if error.reason == .noSpace { CoverageMark.snapshotWaitsForFreeSpace.hit() }
                installRetry = manager.loop.schedule(after: delay) { [self] in
                    installRetry = nil
                    take(content.value, metadata, retryAfter: min(2 * delay, .seconds(2)))
                }
            case .failure(let error):
                receiving.finished(in: manager)
                fail(.snapshotFailed("\(error)"), because: error)
            }
        }
    }

    /// Keeps what was wanted while a snapshot is taken over; that may take until the disk has room.
    func hold(_ ready: Ready) {
        guard let count = installing?.held.count, count > 0, !ready.hasWrites else {
            installing?.held.append(ready)
            return
        }
        installing?.held[count - 1].number = ready.number
        installing?.held[count - 1].persistedMessages.add(ready.persistedMessages)
    }

    /// Nobody needs the snapshot any more that the disk does not take.
    func endInstallRetries() {
        guard let timer = installRetry else { return }
        timer.cancel()
        installRetry = nil
        receiving.finished(in: manager)
    }

    private func installed(_ metadata: SnapshotMetadata) {
        guard let (ready, held) = installing else { return }
        CoverageMark.snapshotInstalled.hit()
        installing = nil
        precondition(
            stateMachine.lastApplied == metadata.index,
            "group \(group) restored to \(stateMachine.lastApplied), not \(metadata.index)"
        )
        storage.reset(to: metadata)
        storage.append(ready.entries)
        if let hardState = ready.hardState { storage.setHardState(hardState) }
        expect(ready)
        // The snapshot may have changed the policy or the membership.
        entryCache?.barrier = node.lastIndex + 1
        for later in held { stage(later) }
        memberships = [(metadata.index, metadata.membership)]
        followMembership()
        markDirty()
        delegate?.replica(self, membershipChangedTo: metadata.membership)
        delegate?.entriesApplied(by: self)
    }
}

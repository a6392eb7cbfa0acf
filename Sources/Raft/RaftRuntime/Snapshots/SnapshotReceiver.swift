import Bytes
import Platform
import Raft

/// Receives the content of a snapshot for one replica.
///
/// The core gets the leader's message only once all of the content has arrived. Until then the replica
/// continues with its own log.
final class SnapshotReceiver: @unchecked Sendable {
    // Unchecked: confined to the loop of its replica.
    private struct Transfer {
        var message: Message
        let metadata: SnapshotMetadata
        let content: UInt64
        let sink: any SnapshotSink
        var isWriting = false
        /// Chunks that arrived during a write, oldest first.
        var queued: [SnapshotChunk] = []
        var lastActivity: UInt64
    }

    /// After this many of the sender's retry intervals without a chunk, a transfer counts as abandoned.
    private static let timeout: UInt64 = 30

    private var transfer: Transfer?
    /// The snapshot that is complete and has been passed to the core.
    private var arrived: (metadata: SnapshotMetadata, sink: any SnapshotSink)?
    /// The core has accepted the snapshot, and the state machine is installing it.
    private var isInstalling = false
    /// The limits from which the receiver took its slot, while it has one.
    private var slots: SnapshotLimits?

    // MARK: Offers

    func offered(_ message: Message, _ snapshot: Snapshot, to replica: PartitionReplica) {
        let manager = replica.manager
        let metadata = snapshot.metadata
        guard let content = snapshot.contentID else {
            return refuse(metadata, 0, of: message.from, to: replica)
        }
        let now = manager.ticks
        // Another snapshot is being installed; the leader will repeat its offer.
        guard arrived == nil else { return }
        if let current = transfer, !current.isWriting {
            if current.metadata == metadata && current.content == content {
                transfer?.message = message
                transfer?.lastActivity = now
                return respond(replica)
            }
            // A sender that offers another snapshot has given up the previous one.
            guard
                metadata.index > current.metadata.index || message.term > current.message.term
                    || message.from == current.message.from || isAbandoned(current, in: manager)
            else { return }
            current.sink.discard()
            transfer = nil
        }
        guard transfer == nil else { return }
        if slots == nil {
            let isVoter = replica.node.membership.isVoter(replica.node.id)
            let wanted = isVoter ? manager.snapshotLimits : replica.learnerPacer.snapshotSlots
            if wanted.takeReceiving() { slots = wanted }
        }
        guard slots != nil, let sink = try? replica.stateMachine.makeSnapshotSink(metadata) else {
            releaseSlot()
            return refuse(metadata, content, of: message.from, to: replica)
        }
        transfer = Transfer(
            message: message,
            metadata: metadata,
            content: content,
            sink: sink,
            lastActivity: now
        )
        manager.snapshotIsUnderWay(to: replica)
        respond(replica)
    }

    private func isAbandoned(_ transfer: Transfer, in manager: RaftReplicaManager) -> Bool {
        let timeout = Self.timeout * UInt64(manager.config.snapshotRetryTicks)
        return manager.ticks > transfer.lastActivity + timeout
    }

    private func refuse(
        _ metadata: SnapshotMetadata,
        _ content: UInt64,
        of peer: ReplicaID,
        to replica: PartitionReplica
    ) {
        respond(replica, metadata, content, to: peer, 0, isRefused: true)
    }

    /// Reports how many bytes of the current transfer have been received.
    private func respond(_ replica: PartitionReplica) {
        guard let transfer else { return }
        respond(
            replica,
            transfer.metadata,
            transfer.content,
            to: transfer.message.from,
            transfer.sink.received
        )
    }

    private func respond(
        _ replica: PartitionReplica,
        _ metadata: SnapshotMetadata,
        _ content: UInt64,
        to peer: ReplicaID,
        _ received: UInt64,
        isRefused: Bool = false
    ) {
        let response = SnapshotResponse(
            group: replica.group,
            index: metadata.index,
            term: metadata.term,
            content: content,
            received: received,
            isRefused: isRefused
        )
        replica.manager.send(.snapshotResponse(response), to: peer)
    }

    // MARK: Content

    func received(_ chunk: SnapshotChunk, from peer: ReplicaID, for replica: PartitionReplica) {
        guard let current = transfer, current.message.from == peer,
            current.metadata.index == chunk.index, current.metadata.term == chunk.term,
            current.content == chunk.content
        else { return refuse(chunk, of: peer, to: replica) }
        transfer?.lastActivity = replica.manager.ticks
        if !current.isWriting { return write(chunk, for: replica) }
        // A probe gets its response at once, so that a slow disk does not make the sender give up.
        guard chunk.isLast || !chunk.bytes.isEmpty, current.queued.count < SnapshotWindow.maxChunks
        else { return respond(replica) }
        transfer?.queued.append(chunk)
    }

    /// Writes the needed part of a chunk; the sink may have skipped its beginning.
    private func write(_ chunk: SnapshotChunk, for replica: PartitionReplica) {
        guard let current = transfer else { return }
        let (received, count) = (current.sink.received, UInt64(chunk.bytes.count))
        guard chunk.offset <= received,
            received - chunk.offset < count || chunk.isLast && received - chunk.offset == count
        else { return respond(replica) }
        transfer?.isWriting = true
        let (end, isLast) = (chunk.offset + count, chunk.isLast)
        let bytes = chunk.bytes.dropFirst(Int(received - chunk.offset))
        current.sink.write(bytes, isLast: isLast) { [self, weak replica] result in
            guard let replica else { return }
            precondition(replica.manager.loop.isCurrent, "a snapshot written outside the loop")
            transfer?.isWriting = false
            written(result, end: end, isLast: isLast, for: replica)
        }
    }

    /// A restart forgets the offer, so the sender must repeat the offer and not the chunk.
    private func refuse(_ chunk: SnapshotChunk, of peer: ReplicaID, to replica: PartitionReplica) {
        // The last chunk may arrive again during the installation.
        guard arrived == nil else { return }
        let response = SnapshotResponse(
            group: chunk.group,
            index: chunk.index,
            term: chunk.term,
            content: chunk.content,
            received: 0,
            isRefused: true
        )
        replica.manager.send(.snapshotResponse(response), to: peer)
    }

    private func written(
        _ result: Result<Void, any Error>,
        end: UInt64,
        isLast: Bool,
        for replica: PartitionReplica
    ) {
        guard let current = transfer else { return }
        // The sink may be further than the chunk's end, if it had the following bytes already.
        guard case .success = result, current.sink.received >= end else {
            abandon(in: replica.manager)
            return refuse(current.metadata, current.content, of: current.message.from, to: replica)
        }
        respond(replica)
        guard isLast else { return writeQueued(for: replica) }
        transfer = nil
        arrived = (current.metadata, current.sink)
        replica.manager.metrics.snapshotsReceived.increment()
        replica.installer.arrived(current.message, current.metadata, at: replica)
    }

    private func writeQueued(for replica: PartitionReplica) {
        while transfer?.isWriting == false, let chunk = transfer?.queued.first {
            transfer?.queued.removeFirst()
            write(chunk, for: replica)
        }
    }

    /// Returns the sink with the complete content, once the core has accepted the snapshot.
    func takeSink(_ metadata: SnapshotMetadata) -> (any SnapshotSink)? {
        guard let arrived, arrived.metadata == metadata else { return nil }
        isInstalling = true
        return arrived.sink
    }

    // MARK: Ending a transfer

    /// The installation has succeeded or failed.
    func finished(in manager: RaftReplicaManager) {
        arrived = nil
        isInstalling = false
        releaseSlot()
    }

    /// Discards a snapshot that the core did not accept, because the log caught up or the term
    /// ended.
    func discardArrived(in manager: RaftReplicaManager) {
        guard let arrived else { return }
        arrived.sink.discard()
        finished(in: manager)
    }

    func abandon(in manager: RaftReplicaManager) {
        transfer?.sink.discard()
        transfer = nil
        // An installation in progress frees its slot when it ends.
        guard !isInstalling else { return }
        arrived?.sink.discard()
        finished(in: manager)
    }

    private func releaseSlot() {
        slots?.giveReceiving()
        slots = nil
    }

    /// Frees the slot of a transfer that its sender has abandoned, or that the log has overtaken.
    ///
    /// Returns false when no transfer is left.
    func tick(_ replica: PartitionReplica) -> Bool {
        guard let current = transfer else { return false }
        let isOvertaken = replica.node.commit >= current.metadata.index
        if !current.isWriting && (isOvertaken || isAbandoned(current, in: replica.manager)) {
            abandon(in: replica.manager)
        }
        return transfer != nil
    }
}

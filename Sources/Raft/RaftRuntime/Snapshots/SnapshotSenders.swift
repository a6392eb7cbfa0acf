import Bytes
import Platform
import Raft

/// Sends the snapshots of one loop's leaders to their followers.
///
/// | step | the leader | the follower |
/// |---|---|---|
/// | offer | sends the core's message, with the content's metadata | responds with the bytes that it has |
/// | content | sends the chunks from there on, within a ``SnapshotWindow`` | responds to each with the bytes that it has now |
/// | end | learns of it from the append response | installs it, and acknowledges its index |
///
/// The responses show what the follower lacks, so an interruption costs one window, and bytes that the
/// follower already has are skipped. Bytes of different contents are never mixed. Chunks without a
/// response are sent again once a later probe has arrived. A follower refuses if it has no free slot,
/// cannot store the content, or knows of no offer.
///
/// A follower whose disk hangs still responds to probes. So a transfer without progress gives up its
/// slot if another follower waits for one.
final class SnapshotSenders: @unchecked Sendable {
    // Unchecked: confined to the manager's loop.
    /// The delivery state of the last chunk that was sent.
    private enum Delivery {
        case sent
        case probed
        /// The probe got a response, so the chunk is lost or being written.
        case leftStream
    }

    private final class Transfer: @unchecked Sendable {
        // Unchecked: confined to the loop of its replica.
        let replica: PartitionReplica
        /// The core's original message; the offer that is sent carries the content's id instead.
        let message: Message
        /// `nil` while the transfer waits for a slot, since open content keeps files from being deleted.
        var content: (metadata: SnapshotMetadata, source: any SnapshotSource)?
        /// The limits from which the transfer took its slot, while it has content.
        var slots: SnapshotLimits?
        /// The throttle allows no chunk yet; every tick asks again.
        var awaitsThrottle = false
        /// A chunk is being read, or waits for the rate limit.
        var isBusy = false
        /// `nil` until the follower has accepted the offer.
        var window: SnapshotWindow?
        /// The follower refused the offer, which the next tick repeats.
        var wasRefused = false
        let log: (any LogStateMachine)?
        /// The log's growth that has been reported to the limits.
        var reportedBytes: Int
        var delivery = Delivery.sent
        var lastActivity: UInt64
        /// The last tick at which the follower had more bytes, or the leader held the transfer up.
        var lastProgress: UInt64
        var tries = 0
        var isEnded = false

        init(_ replica: PartitionReplica, _ message: Message, now: UInt64) {
            self.replica = replica
            self.message = message
            (lastActivity, lastProgress) = (now, now)
            log = replica.stateMachine as? any LogStateMachine
            reportedBytes = log?.appendedBytes ?? 0
        }

        /// Whether the follower has the whole content and is installing it.
        var isDelivered: Bool {
            window?.hasSentLast == true && window?.received == content?.source.byteCount
        }

        var isStarted: Bool { content != nil }

        /// Whether the core still waits for the follower to get this snapshot.
        var isWanted: Bool {
            guard replica.node.role == .leader, replica.node.term == message.term, replica.isRunning
            else { return false }
            return replica.node.status.peers.first { $0.id == peer }?.isSentSnapshot ?? false
        }

        func reportProgress() { replica.node.reportSnapshotProgress(peer) }

        var peer: ReplicaID { message.to }
        var manager: RaftReplicaManager { replica.manager }
        var now: Int64 { manager.loop.clock.monotonicNanoseconds }
    }

    private static let maxTries = 20

    private var transfers: [Transfer] = []
    /// The transfers that have a slot.
    private var started: [Transfer] = []

    var isEmpty: Bool { transfers.isEmpty }

    // MARK: Offering

    /// Starts a transfer for a snapshot message of the core.
    func offer(_ message: Message, from replica: PartitionReplica) {
        if let old = transfers.first(where: { $0.replica === replica && $0.peer == message.to }) {
            end(old)
        }
        let manager = replica.manager
        transfers.append(Transfer(replica, message, now: manager.ticks))
        manager.snapshotIsUnderWay()
        startNext(manager)
    }

    private func startNext(_ manager: RaftReplicaManager) {
        let now = manager.loop.clock.monotonicNanoseconds
        for transfer in transfers where !transfer.isStarted && !transfer.isEnded {
            let isLearner = transfer.replica.node.membership.learners.contains(transfer.peer)
            let slots =
                isLearner ? transfer.replica.learnerPacer.snapshotSlots : manager.snapshotLimits
            guard slots.takeSending(to: transfer.peer, now: now) else { continue }
            guard let content = Self.open(transfer.replica) else {
                slots.giveSending()
                fail(transfer)
                continue
            }
            transfer.content = content
            transfer.slots = slots
            started.append(transfer)
            (transfer.lastActivity, transfer.lastProgress) = (manager.ticks, manager.ticks)
            sendOffer(of: transfer)
        }
    }

    /// Opens the state machine's current state, since the log may have been truncated since the offer.
    private static func open(
        _ replica: PartitionReplica
    ) -> (metadata: SnapshotMetadata, source: any SnapshotSource)? {
        let applied = replica.node.applied
        // A state machine may withhold its state. The transfer fails, and the core offers again.
        let opened = try? replica.stateMachine.openSnapshot(
            lastIndex: applied,
            lastTerm: replica.storage.term(at: applied)
        )
        guard let source = opened else { return nil }
        let base = replica.storage.base.index
        precondition(
            source.index >= base && source.index <= applied,
            "group \(replica.group): a snapshot at \(source.index), outside \(base)...\(applied)"
        )
        let metadata = SnapshotMetadata(
            index: source.index,
            term: source.term,
            membership: replica.membership(at: source.index)
        )
        return (metadata, source)
    }

    private func sendOffer(of transfer: Transfer) {
        guard let content = transfer.content else { return }
        var offer = transfer.message
        let contentID = content.source.contentID
        offer.body = .snapshot(Snapshot(metadata: content.metadata, contentID: contentID))
        transfer.manager.post(offer, of: transfer.replica.group)
    }

    private func end(_ transfer: Transfer) {
        guard !transfer.isEnded else { return }
        transfer.isEnded = true
        transfers.removeAll { $0 === transfer }
        reportGrowth(of: transfer)
        if transfer.isStarted {
            started.removeAll { $0 === transfer }
            transfer.content = nil
            transfer.slots?.giveSending()
        }
        startNext(transfer.manager)
    }

    func drop(group: UInt64) {
        for transfer in transfers where transfer.replica.group == group { end(transfer) }
    }

    private func started(to peer: ReplicaID, of replica: PartitionReplica) -> Transfer? {
        started.first { $0.replica === replica && $0.peer == peer }
    }

    /// The lowest index after which a follower that is catching up needs the replica's entries.
    ///
    /// Followers that are down, or still wait for their snapshot to begin, do not count.
    func catchUpStart(of replica: PartitionReplica) -> LogIndex? {
        replica.node.status.peers.compactMap { peer -> LogIndex? in
            if peer.isSentSnapshot {
                return started(to: peer.id, of: replica)?.content?.metadata.index
            }
            let isConnected = peer.state == .replicate || peer.match >= replica.storage.base.index
            return peer.id != replica.node.id && peer.isResponsive && isConnected ? peer.match : nil
        }.min()
    }

    // MARK: Responses

    func received(_ response: SnapshotResponse, from peer: ReplicaID) {
        guard
            let transfer = started.first(where: {
                $0.peer == peer && $0.replica.group == response.group
                    && $0.content?.metadata.index == response.index
                    && $0.content?.metadata.term == response.term
                    && $0.content?.source.contentID == response.content
            }), let byteCount = transfer.content?.source.byteCount
        else { return }
        transfer.lastActivity = transfer.manager.ticks
        guard !response.isRefused else { return refused(transfer) }
        guard response.received <= byteCount else { return fail(transfer) }
        (transfer.tries, transfer.wasRefused) = (0, false)
        transfer.reportProgress()
        if transfer.window?.received != response.received {
            transfer.lastProgress = transfer.manager.ticks
        }
        if transfer.window == nil {
            transfer.window = SnapshotWindow(from: response.received)
        } else if transfer.window?.received != response.received {
            transfer.window?.acknowledged(response.received, now: transfer.now)
            transfer.delivery = .sent
        } else if transfer.delivery == .probed {
            transfer.delivery = .leftStream
        }
        sendChunk(of: transfer)
    }

    /// Ends a transfer once the core counts on the snapshot's index; it needs no report then.
    func received(
        _ response: Message.AppendResponse,
        from peer: ReplicaID,
        by replica: PartitionReplica
    ) {
        guard let transfer = started(to: peer, of: replica), response.rejection == nil,
            let index = transfer.content?.metadata.index, response.index >= index,
            replica.node.status.peers.contains(where: { $0.id == peer && $0.match >= index })
        else { return }
        end(transfer)
        CoverageMark.snapshotSent.hit()
        replica.manager.metrics.snapshotsSent.increment()
    }

    /// Retries a refused offer on the next tick, unless that blocks transfers to other peers.
    ///
    /// All leaders share a follower's slots, and after a failure the core would wait for seconds.
    private func refused(_ transfer: Transfer) {
        let blocksOthers = transfers.contains { !$0.isStarted && $0.peer != transfer.peer }
        guard transfer.window == nil, !blocksOthers else { return fail(transfer) }
        transfer.wasRefused = true
    }

    private func fail(_ transfer: Transfer) {
        CoverageMark.snapshotNotTaken.hit()
        end(transfer)
        guard transfer.replica.isRunning else { return }
        transfer.replica.node.reportSnapshot(transfer.peer, success: false)
        transfer.replica.markDirty()
    }

    // MARK: Content

    private func sendChunk(of transfer: Transfer) {
        guard let content = transfer.content, let window = transfer.window, !transfer.isBusy,
            window.takesChunk(isPipelined: transfer.log?.pipelinesSnapshots ?? false)
        else { return }
        let pacer = transfer.replica.learnerPacer
        let allowance = pacer.allowance(for: transfer.peer, in: transfer.replica.node.membership)
        transfer.awaitsThrottle = allowance == 0
        guard !transfer.awaitsThrottle else { return }
        transfer.isBusy = true
        let manager = transfer.manager
        let left = Int(content.source.byteCount - window.next)
        let size = transfer.log == nil ? .max : window.growingChunkBytes
        let count = min(left, size, manager.config.snapshotChunkBytes, allowance ?? .max)
        if allowance != nil { pacer.charge(count, for: transfer.peer) }
        let place = manager.snapshotLimits.reserve(count, now: transfer.now)
        read(transfer, at: window.next, count: count, whenAllowed: place)
    }

    private func read(
        _ transfer: Transfer,
        at offset: UInt64,
        count: Int,
        whenAllowed place: Double
    ) {
        let manager = transfer.manager
        let delay = manager.snapshotLimits.delay(of: place, now: transfer.now)
        guard delay > 0 else { return read(transfer, at: offset, count: count) }
        // The growth that each tick reports shortens the wait.
        let tick = Int64.milliseconds(Int64(manager.config.tickMilliseconds))
        _ = manager.loop.schedule(after: min(delay, tick)) { [weak self] in
            guard let self, !transfer.isEnded else { return }
            read(transfer, at: offset, count: count, whenAllowed: place)
        }
    }

    private func read(_ transfer: Transfer, at offset: UInt64, count: Int) {
        guard let (metadata, source) = transfer.content else { return }
        let (byteCount, contentID) = (source.byteCount, source.contentID)
        source.read(at: offset, count: count) { [weak self] result in
            guard let self, !transfer.isEnded else { return }
            transfer.isBusy = false
            guard case .success(let bytes) = result, bytes.count == count else {
                return fail(transfer)
            }
            // The follower may have asked for another offset meanwhile.
            if transfer.window?.next == offset {
                let chunk = SnapshotChunk(
                    group: transfer.replica.group,
                    index: metadata.index,
                    term: metadata.term,
                    content: contentID,
                    offset: offset,
                    bytes: bytes,
                    isLast: offset + UInt64(count) == byteCount
                )
                transfer.window?.sent(count, isLast: chunk.isLast, now: transfer.now)
                (transfer.delivery, transfer.lastActivity) = (.sent, transfer.manager.ticks)
                transfer.manager.send(.snapshotChunk(chunk), to: transfer.peer)
            }
            sendChunk(of: transfer)
        }
    }

    /// An empty chunk beyond the content's end, which only asks for a response.
    private func sendProbe(of transfer: Transfer) {
        guard let (metadata, source) = transfer.content else { return }
        transfer.delivery = .probed
        let probe = SnapshotChunk(
            group: transfer.replica.group,
            index: metadata.index,
            term: metadata.term,
            content: source.contentID,
            offset: source.byteCount + 1,
            bytes: ByteSlice(),
            isLast: false
        )
        transfer.manager.send(.snapshotChunk(probe), to: transfer.peer)
    }

    // MARK: Time

    func tick(_ manager: RaftReplicaManager) {
        let now = manager.ticks
        for transfer in transfers where !transfer.isEnded {
            guard transfer.isWanted else {
                end(transfer)
                continue
            }
            reportGrowth(of: transfer)
            if transfer.awaitsThrottle || transfer.isBusy { transfer.lastProgress = now }
            if transfer.awaitsThrottle {
                transfer.reportProgress()
                sendChunk(of: transfer)
            }
            guard transfer.isStarted, !transfer.isBusy else {
                // The transfer waits for a slot or a read, so the core must not time it out.
                transfer.reportProgress()
                continue
            }
            let timeout = transfer.wasRefused ? 1 : UInt64(manager.config.snapshotRetryTicks)
            if isStalled(transfer),
                transfer.slots?.noteStall(of: transfer.peer, now: transfer.now) == true
            {
                // Another follower waits for the slot.
                fail(transfer)
            } else if now >= transfer.lastActivity + timeout {
                retry(transfer)
            }
        }
        // Another loop may have freed a slot.
        startNext(manager)
    }

    /// Whether the transfer has had no progress in all its tries.
    private func isStalled(_ transfer: Transfer) -> Bool {
        let limit = UInt64(Self.maxTries * transfer.manager.config.snapshotRetryTicks)
        return transfer.manager.ticks >= transfer.lastProgress + limit
    }

    private func retry(_ transfer: Transfer) {
        (transfer.lastActivity, transfer.wasRefused) = (transfer.manager.ticks, false)
        transfer.tries += 1
        guard transfer.tries <= Self.maxTries else { return fail(transfer) }
        // A follower ignores the offer while it installs, and acknowledges it afterwards.
        if transfer.isDelivered { transfer.window = nil }
        guard let window = transfer.window, !transfer.awaitsThrottle else {
            // Repeating the offer also keeps a throttled transfer from timing out.
            return sendOffer(of: transfer)
        }
        guard transfer.delivery == .leftStream else { return sendProbe(of: transfer) }
        transfer.window = SnapshotWindow(from: window.received)
        sendChunk(of: transfer)
    }

    private func reportGrowth(of transfer: Transfer) {
        guard let bytes = transfer.log?.appendedBytes else { return }
        defer { transfer.reportedBytes = bytes }
        guard bytes > transfer.reportedBytes else { return }
        transfer.manager.snapshotLimits.logsGrew(
            by: bytes - transfer.reportedBytes,
            now: transfer.now
        )
    }
}

import Platform
import Raft

/// Sends one node the committed entries that it lacks, round-robin over the groups of a loop.
///
/// All groups share one ordered stream to that node, so they share one ``CatchUpWindow``. The
/// sender needs no timer, because each heartbeat to a lagging replica leads to an append response.
final class CatchUpSender {
    private struct Append {
        let group: UInt64
        let last: LogIndex
        let bytes: Int
        /// The total bytes in flight just after this append was sent.
        let inFlight: Int
        let sentAt: Int64
    }

    /// A replica that has failed or has no space acknowledges nothing, and must not block the others.
    private static let timeout = Int64.seconds(2)

    let peer: ReplicaID
    private unowned let manager: RaftReplicaManager
    private var window = CatchUpWindow()
    /// Oldest first.
    private var appends: ArraySlice<Append> = []
    private var inFlight = 0
    private var lastProgress: Int64 = 0
    private var turns: ArraySlice<UInt64> = []
    /// The groups in `turns`, except those that have lost their turn.
    private var waiting: Set<UInt64> = []

    init(to peer: ReplicaID, of manager: RaftReplicaManager) {
        self.peer = peer
        self.manager = manager
    }

    private var now: Int64 { manager.loop.clock.monotonicNanoseconds }

    /// Handles an append response that the replica's core has already processed.
    func received(_ response: Message.AppendResponse, by replica: PartitionReplica) {
        manager.sending.received(response, from: peer, by: replica)
        // The stream is ordered, so what other groups sent earlier has left it too.
        let position = appends.lastIndex { $0.group == replica.group && $0.last <= response.index }
        if let position {
            let (append, before) = (appends[position], inFlight)
            for _ in appends.startIndex...position { inFlight -= appends.removeFirst().bytes }
            lastProgress = now
            if response.rejection == nil {
                let latency = lastProgress - append.sentAt
                window.acknowledged(before - inFlight, of: append.inFlight, after: latency)
            }
        }
        serve(replica)
    }

    /// Gives the replica a turn if its peer lags, and sends what the window allows.
    func serve(_ replica: PartitionReplica) {
        let lags = replica.node.awaitsCatchUp(peer)
        guard lags || !turns.isEmpty || !appends.isEmpty else { return }
        expire()
        if lags { enqueue(replica.group) }
        while inFlight < window.bytes, let group = turns.popFirst() {
            if waiting.remove(group) != nil, let next = manager.replica(group) { send(from: next) }
        }
    }

    private func enqueue(_ group: UInt64) {
        if waiting.insert(group).inserted { turns.append(group) }
    }

    private func send(from replica: PartitionReplica) {
        guard !replica.hasFailed, replica.node.awaitsCatchUp(peer),
            let bytes = replica.node.sendEntries(to: peer, maxBytes: window.bytes / 4)
        else { return }
        replica.markDirty()
        guard let last = replica.node.lastInFlight(to: peer) else { return }
        inFlight += bytes
        appends.append(
            Append(group: replica.group, last: last, bytes: bytes, inFlight: inFlight, sentAt: now)
        )
        enqueue(replica.group)
    }

    /// Stops counting appends that will not be acknowledged, and discards old measurements.
    private func expire() {
        let isOverdue = now - lastProgress >= Self.timeout
        if isOverdue { (window, lastProgress) = (CatchUpWindow(), now) }
        while let oldest = appends.first,
            isOverdue || manager.replica(oldest.group)?.node.lastInFlight(to: peer) == nil
        {
            inFlight -= appends.removeFirst().bytes
            waiting.remove(oldest.group)
        }
    }
}

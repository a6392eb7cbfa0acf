/// A leader's replication state for one replica, which may be the leader itself.
///
/// | state | the leader | next state |
/// |---|---|---|
/// | probe | sends one append and waits, to find where the logs match | accepted → replicate |
/// | replicate | streams; next leads match by the entries in flight | rejected → probe |
/// | snapshot | sends nothing | match reaches the leader's log → replicate; report → probe |
///
/// Invariants: match < next; nothing is known about entries above match.
struct Progress {
    enum State: Equatable {
        case probe
        case replicate
        /// The leader waits until the snapshot at this index arrives or is reported as failed.
        case snapshot(LogIndex)
    }

    let id: ReplicaID
    var isLearner: Bool
    var match: LogIndex
    var next: LogIndex
    private(set) var state: State
    private(set) var inflight: InflightWindow

    /// Whether sending is paused until the replica responds to an append or a heartbeat.
    var isFlowPaused = false

    /// Whether a probe awaits its response; if so, the next probe is empty, in case it was too
    /// large.
    private(set) var isProbeInFlight = false

    /// Whether the replica has sent a message since the last quorum check.
    var isRecentlyActive: Bool

    /// Whether the replica sent a message between the last two quorum checks.
    private(set) var wasRecentlyActive = false

    /// The highest commit index sent to the replica, as far as the entries before `next` cover it.
    var sentCommit = LogIndex.zero

    /// The latest heartbeat round that the replica has acknowledged.
    var acknowledgedRound: UInt64 = 0

    /// The number of consecutive snapshot failures, and the tick before which no retry is made.
    var snapshotFailures = 0
    var snapshotBlockedUntil: UInt64 = 0

    /// The tick of the last progress of the snapshot in flight.
    var snapshotTick: UInt64 = 0

    init(id: ReplicaID, isLearner: Bool, next: LogIndex, window: InflightWindow) {
        self.id = id
        self.isLearner = isLearner
        match = .zero
        self.next = next
        state = .probe
        inflight = window
        isRecentlyActive = true
    }

    var isPaused: Bool {
        if case .snapshot = state { return true }
        return isFlowPaused
    }

    /// Whether the next append carries entries; an empty one only checks where the logs match.
    var takesEntries: Bool {
        switch state {
        case .probe: !isProbeInFlight
        case .replicate: !inflight.isFull
        case .snapshot: false
        }
    }

    var pendingSnapshot: LogIndex? {
        if case .snapshot(let index) = state { return index }
        return nil
    }

    /// Starts over for a new term.
    mutating func reset(match: LogIndex, next: LogIndex) {
        self.match = match
        self.next = next
        isRecentlyActive = false
        wasRecentlyActive = false
        sentCommit = .zero
        acknowledgedRound = 0
        snapshotFailures = 0
        snapshotBlockedUntil = 0
        enter(.probe)
    }

    /// Starts a new quorum check period, in which the replica must respond again.
    mutating func quorumChecked() {
        wasRecentlyActive = isRecentlyActive
        isRecentlyActive = false
    }

    private mutating func enter(_ state: State) {
        self.state = state
        isFlowPaused = false
        isProbeInFlight = false
        inflight.removeAll()
    }

    mutating func becomeProbe() {
        if case .snapshot(let index) = state {
            next = max(match, index) + 1
        } else {
            next = match + 1
        }
        enter(.probe)
        sentCommit = min(sentCommit, next - 1)
    }

    /// Returns to probing after a failed snapshot, as if the snapshot had never been sent.
    mutating func abortSnapshot() {
        next = match + 1
        enter(.probe)
        sentCommit = min(sentCommit, next - 1)
    }

    /// Forgets the replica's progress, because it has lost entries that it had acknowledged.
    mutating func restart(next: LogIndex) {
        match = .zero
        self.next = next
        enter(.probe)
        sentCommit = min(sentCommit, next - 1)
    }

    mutating func becomeReplicate() {
        next = match + 1
        enter(.replicate)
        // An empty replica accepts an empty append at index 0, and still needs the snapshot.
        if match > .zero { snapshotFailures = 0 }
        snapshotBlockedUntil = 0
    }

    mutating func becomeSnapshot(at index: LogIndex) {
        next = index + 1
        sentCommit = index
        enter(.snapshot(index))
    }

    /// Records that an append with this many entries and bytes was sent.
    mutating func sent(entries: Int, bytes: Int) {
        switch state {
        case .replicate:
            if entries > 0 {
                next = next + entries
                inflight.add(next - 1, bytes: bytes)
            }
            isFlowPaused = inflight.isFull
        case .probe:
            isFlowPaused = true
            isProbeInFlight = true
        case .snapshot(let index):
            preconditionFailure(
                "replica \(id) gets no appends while it waits for snapshot \(index)"
            )
        }
    }

    /// Returns whether sending the commit index would let the replica commit more entries.
    func canLearnCommit(_ commit: LogIndex) -> Bool {
        commit > sentCommit && sentCommit < next - 1
    }

    /// Records an acknowledgement through `index`, and returns whether `match` advanced.
    mutating func acknowledge(_ index: LogIndex) -> Bool {
        isProbeInFlight = false
        guard index > match else { return false }
        match = index
        next = max(next, index + 1)
        isFlowPaused = false
        return true
    }

    /// Takes over another window's limit on messages; those in flight stay.
    mutating func resize(to window: InflightWindow) { inflight.maxMessages = window.maxMessages }

    mutating func freeInflight(through index: LogIndex) { inflight.free(through: index) }

    /// Lowers `next` after the replica rejected the append that followed index `rejected`.
    ///
    /// `hint` is the index at which the logs may match. Returns false for a stale rejection.
    mutating func decrease(rejected: LogIndex, hint: LogIndex) -> Bool {
        switch state {
        case .replicate:
            guard rejected > match else { return false }
            next = match + 1
        case .probe, .snapshot:
            guard next == rejected + 1 else { return false }
            next = max(min(rejected, hint + 1), match + 1)
        }
        isFlowPaused = false
        isProbeInFlight = false
        sentCommit = min(sentCommit, next - 1)
        return true
    }
}

import Bytes
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions
import Platform

/// The partitions of a fetch session, or of one fetch without a session, and which of them are due.
///
/// A partition is quiet while a read would find nothing new for the client, until its watch fires.
/// All other partitions are due, and a fetch reads only those (decision 78).
final class FetchSession: @unchecked Sendable {
    // Unchecked: only a task that is isolated to its ``FetchSessions`` actor uses it.

    struct Key: Hashable {
        let topic: String
        let topicID: KafkaUUID
        var index: Int32 = 0
        /// Computed once for all the partitions that a request names of a topic.
        private let topicHash: UInt32

        init(topic: String, topicID: KafkaUUID) {
            self.topic = topic
            self.topicID = topicID
            topicHash = UInt32(
                truncatingIfNeeded: topicID == .zero ? topic.hashValue : topicID.hashValue
            )
        }

        func hasTopic(of other: Self) -> Bool { topicID == other.topicID && topic == other.topic }

        func hash(into hasher: inout Hasher) {
            hasher.combine(UInt64(topicHash) << 32 | UInt64(UInt32(bitPattern: index)))
        }
    }

    struct Entry {
        fileprivate(set) var fetchOffset: Offset = 0
        /// Partitions are served in the order of their turns.
        fileprivate(set) var turn: Int
        /// The serial of its watch; 0 without one.
        fileprivate(set) var watch = 0
        /// The fetch offsets at which a read would find no records, and the same log offsets as the
        /// last read.
        fileprivate var quietOffsets: Range<Offset> = 0..<0
        /// The offsets in the last response; `nil` before the first response, and after an error.
        fileprivate(set) var sent: ReportedOffsets?
        fileprivate(set) var source = FetchAuthorization.Source.refused(.unknownTopicOrPartition)
        fileprivate var isListedAsDue = false
        fileprivate var isForgotten = false
        fileprivate(set) var maxBytes: Int32 = 0
        fileprivate(set) var currentLeaderEpoch: LeaderEpoch = -1
        fileprivate(set) var lastFetchedEpoch: LeaderEpoch = -1

        var isQuiet: Bool { quietOffsets.contains(fetchOffset) }
    }

    /// The options of a request that apply to all its partitions.
    struct Terms: Equatable {
        var isReadCommitted = false
        /// Whether the consumer supports fetching from followers (KIP-392).
        var mayFollow = false
        /// The reachable nodes in the consumer's rack; empty if this node is one of them.
        var nearNodes: [NodeID] = []
        /// TLS needs the records in memory, and would otherwise read a file region again without
        /// checking it.
        var isEncrypted = false
    }

    var usesTopicIDs = false
    /// The epoch that the next request must have.
    private(set) var epoch: Int32 = 1
    private(set) var lastUsed: MonotonicTime
    private(set) var terms = Terms()
    private var basis: FetchAuthorization.Basis?
    /// Whether the session continues after its fetch.
    private(set) var isKept = false
    private(set) var isFetching = false

    private let shards: [PartitionShard]
    let changes = ChangedPartitions()
    // Both arrays are indexed by slot.
    private var entries: [Entry] = []
    private(set) var keys: [Key] = []
    private var slots: [Key: Int] = [:]
    private var freeSlots: [Int] = []
    private var reservedCount = 0
    /// The slots that are not quiet, each once; during a fetch it only grows.
    private(set) var due: [Int] = []
    private var lastTurn = 0
    private var lastSerial = 0
    /// A scratch array, which is empty between calls and keeps its capacity.
    private var changed: [PartitionWatch] = []
    /// The watches to cancel, per shard.
    private var cancelled: [[(groupID: UInt64, watch: PartitionWatch)]] = []
    /// The number of entry accesses since the last fetch ended, which measures a fetch's work.
    private var steps = 0

    init(on shards: [PartitionShard], at now: MonotonicTime = 0) {
        self.shards = shards
        lastUsed = now
    }

    var count: Int { slots.count }
    /// The number of partitions that the session has memory for: its peak, or the size of its first
    /// request.
    var size: Int { max(entries.count, reservedCount) }

    var usedSlots: [Int] { entries.indices.filter { !self[$0].isForgotten } }

    func haveOneTopic(_ one: Int, _ other: Int) -> Bool { keys[one].hasTopic(of: keys[other]) }

    /// The only access to an entry, so that every step is counted.
    private(set) subscript(slot: Int) -> Entry {
        @inline(__always) get {
            steps &+= 1
            return entries[slot]
        }
        @inline(__always) _modify {
            steps &+= 1
            yield &entries[slot]
        }
    }

    // MARK: Requests

    func keep() { isKept = true }

    func advance(at now: MonotonicTime) {
        epoch = epoch == Int32.max ? 1 : epoch + 1
        lastUsed = now
    }

    /// Updates the partitions that are in the session, and appends the others.
    func put(_ topics: [FetchRequest.FetchTopic]) {
        if entries.isEmpty { reserveCapacity(topics.reduce(0) { $0 + $1.partitions.count }) }
        for topic in topics {
            var key = Key(topic: topic.topic, topicID: topic.topicId)
            for partition in topic.partitions {
                key.index = partition.partition
                let slot = slots[key] ?? add(key)
                self[slot].ask(partition)
                listAsDue(slot)
            }
        }
    }

    /// Reserves the exact size, since doubling could take twice the memory that the request is
    /// charged.
    private func reserveCapacity(_ count: Int) {
        reservedCount = count
        entries.reserveCapacity(count)
        keys.reserveCapacity(count)
        slots.reserveCapacity(count)
        due.reserveCapacity(count)
    }

    private func add(_ key: Key) -> Int {
        lastTurn += 1
        let slot = freeSlots.popLast() ?? entries.count
        if slot == entries.count {
            entries.append(Entry(turn: lastTurn))
            keys.append(key)
        } else {
            self[slot] = Entry(turn: lastTurn)
            keys[slot] = key
        }
        slots[key] = slot
        return slot
    }

    /// Removes partitions; ``begin(_:_:)`` must follow before the next ``put(_:)``.
    func forget(_ topics: [FetchRequest.ForgottenTopic]) {
        for topic in topics {
            var key = Key(topic: topic.topic, topicID: topic.topicId)
            for index in topic.partitions {
                key.index = index
                guard let slot = slots.removeValue(forKey: key) else { continue }
                cancelWatch(of: slot)
                self[slot].isForgotten = true
                freeSlots.append(slot)
            }
        }
    }

    // MARK: A fetch

    /// Begins a fetch, which ``endFetch()`` must end, and determines which partitions are ``due``.
    ///
    /// After a metadata change all partitions are authorized and looked up again, but only the
    /// affected ones are read.
    func begin(_ terms: Terms, _ authorization: inout FetchAuthorization) {
        precondition(
            slots.count + freeSlots.count == entries.count,
            "\(slots.count) used and \(freeSlots.count) free slots for \(entries.count) entries"
        )
        isFetching = true
        collectChanges()
        let hasOtherTerms = terms != self.terms
        let reviewsAll = hasOtherTerms || authorization.basis != basis
        if reviewsAll {
            (self.terms, basis) = (terms, authorization.basis)
            for slot in entries.indices where !self[slot].isForgotten {
                locate(slot, &authorization)
                if hasOtherTerms { mark(slot) }
            }
        }
        var kept = 0
        for index in due.indices {
            let slot = due[index]
            let entry = self[slot]
            if entry.isQuiet || entry.isForgotten {
                precondition(
                    entry.isForgotten || entry.watch != 0,
                    "partition \(keys[slot].index) in slot \(slot) is skipped without a watch"
                )
                self[slot].isListedAsDue = false
                continue
            }
            if !reviewsAll, case .refused = entry.source { locate(slot, &authorization) }
            due[kept] = slot
            kept += 1
        }
        due.removeLast(due.count - kept)
        sendCancellations()
    }

    private func locate(_ slot: Int, _ authorization: inout FetchAuthorization) {
        let source = authorization.source(of: keys[slot])
        guard source != self[slot].source else { return }
        cancelWatch(of: slot)
        self[slot].source = source
        mark(slot)
    }

    /// Marks the partitions whose watches have fired as due.
    func collectChanges() {
        changes.take(into: &changed)
        for watch in changed
        where watch.slot < entries.count && self[watch.slot].watch == watch.serial {
            self[watch.slot].watch = 0
            mark(watch.slot)
        }
        changed.removeAll(keepingCapacity: true)
    }

    private func mark(_ slot: Int) {
        self[slot].quietOffsets = 0..<0
        listAsDue(slot)
    }

    private func listAsDue(_ slot: Int) {
        guard !self[slot].isListedAsDue else { return }
        self[slot].isListedAsDue = true
        due.append(slot)
    }

    func makeWatch(for slot: Int) -> PartitionWatch {
        lastSerial += 1
        return PartitionWatch(slot: slot, serial: lastSerial)
    }

    /// Records that the watch is set on its partition.
    func adopt(_ watch: PartitionWatch) {
        let earlier = exchange(&self[watch.slot].watch, with: watch.serial)
        precondition(earlier == 0, "\(watch) replaces watch \(earlier), which is still set")
    }

    /// Records a read; `isSteady` means that its outcome can change only when its partition
    /// changes.
    func noteRead(_ outcome: ReadOutcome, at slot: Int, isSteady: Bool) {
        let entry = self[slot]
        let end = terms.isReadCommitted ? outcome.lastStableOffset : outcome.highWatermark
        // Divergence depends on the offset, so with a last fetched epoch no later offset is known
        // to be quiet.
        let last = entry.lastFetchedEpoch < 0 ? outcome.highWatermark : entry.fetchOffset
        let canBeQuiet = isSteady && entry.watch != 0 && end <= last && last < .max
        self[slot].quietOffsets = canBeQuiet ? end..<last + 1 : 0..<0
    }

    /// Records a partition's part of a response.
    ///
    /// With `servesLast`, a partition that returned records moves to the end of the serving order,
    /// so that none starves.
    ///
    /// - Returns: Whether the outcome is new to the client.
    func noteSent(_ outcome: ReadOutcome, at slot: Int, servesLast: Bool) -> Bool {
        let offsets = ReportedOffsets(outcome)
        if outcome.records.isEmpty {
            if !outcome.mustBeReported, self[slot].sent == offsets { return false }
        } else if servesLast {
            lastTurn += 1
            self[slot].turn = lastTurn
        }
        self[slot].sent = outcome.error == .none ? offsets : nil
        return true
    }

    /// Ends a fetch.
    ///
    /// - Returns: The number of steps that the fetch took.
    func endFetch() -> Int {
        isFetching = false
        if !isKept { clear() }
        defer { steps = 0 }
        return steps
    }

    // MARK: Ending

    /// Cancels the session's watches, either at once or after the fetch in progress, which may
    /// still set some.
    func close() {
        isKept = false
        if !isFetching { clear() }
    }

    private func clear() {
        for slot in entries.indices { cancelWatch(of: slot) }
        sendCancellations()
        slots.removeAll(keepingCapacity: entries.capacity <= 64)
        entries.emptyForNextFetch()
        keys.emptyForNextFetch()
        due.emptyForNextFetch()
        freeSlots = []
        reservedCount = 0
        changes.take(into: &changed)
        changed.emptyForNextFetch()
        basis = nil
    }

    private func cancelWatch(of slot: Int) {
        let entry = self[slot]
        guard entry.watch != 0, case .group(let group) = entry.source else { return }
        self[slot].watch = 0
        if cancelled.isEmpty { cancelled = shards.map { _ in [] } }
        cancelled[Placement.loop(of: group, of: shards.count)]
            .append((group, PartitionWatch(slot: slot, serial: entry.watch)))
    }

    private func sendCancellations() {
        guard !cancelled.isEmpty else { return }
        for (shard, watches) in zip(shards, cancelled) where !watches.isEmpty {
            changes.cancel(watches, on: shard)
        }
        cancelled = []
    }
}

extension FetchSession.Entry {
    fileprivate mutating func ask(_ partition: FetchRequest.FetchPartition) {
        if currentLeaderEpoch != LeaderEpoch(partition.currentLeaderEpoch)
            || lastFetchedEpoch != LeaderEpoch(partition.lastFetchedEpoch)
        {
            quietOffsets = 0..<0
        }
        fetchOffset = Offset(partition.fetchOffset)
        maxBytes = max(0, partition.partitionMaxBytes)
        currentLeaderEpoch = LeaderEpoch(partition.currentLeaderEpoch)
        lastFetchedEpoch = LeaderEpoch(partition.lastFetchedEpoch)
    }

    func readItem(
        of groupID: UInt64,
        _ mode: ReadMode,
        under terms: FetchSession.Terms,
        staysHere: Bool = false,
        waits: Bool = false
    ) -> ReadItem {
        var item = ReadItem(
            groupID: groupID,
            offset: fetchOffset,
            maxBytes: Int(maxBytes),
            mode: mode,
            currentLeaderEpoch: currentLeaderEpoch,
            lastFetchedEpoch: lastFetchedEpoch,
            mayFollow: terms.mayFollow,
            nearNodes: staysHere ? [] : terms.nearNodes,
            isReadCommitted: terms.isReadCommitted,
            waits: waits
        )
        item.copies = terms.isEncrypted
        return item
    }
}

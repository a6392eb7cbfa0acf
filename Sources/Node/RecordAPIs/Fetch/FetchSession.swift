import Bytes
import KafkaMessages
import KafkaProtocol
import NodeCore
import Partitions

/// The partitions of a fetch session, or of one fetch without a session, and which of them are due.
///
/// A partition is quiet while a read would find nothing that its client does not know; its watch
/// ends that. All others are due, and a fetch looks at those alone (decision 99).
final class FetchSession: @unchecked Sendable {
    // Unchecked: confined to the loop of its connection.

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
        fileprivate(set) var fetchOffset: Int64 = 0
        /// Partitions are served in the order of their turns.
        fileprivate(set) var turn: Int
        /// The serial of its watch; 0 without one.
        fileprivate(set) var watch = 0
        /// From these offsets a read would repeat the last one's offsets, and find nothing else.
        fileprivate var quietOffsets: Range<Int64> = 0..<0
        /// What the last response said of it; `nil` before the first, and after an error.
        fileprivate(set) var sent: ReportedOffsets?
        fileprivate(set) var source = FetchAuthorization.Source.refused(.unknownTopicOrPartition)
        fileprivate var isListedAsDue = false
        fileprivate var isForgotten = false
        fileprivate(set) var maxBytes: Int32 = 0
        fileprivate(set) var currentLeaderEpoch: Int32 = -1
        fileprivate(set) var lastFetchedEpoch: Int32 = -1

        var isQuiet: Bool { quietOffsets.contains(fetchOffset) }
    }

    /// What a request asks of all its partitions alike.
    struct Terms: Equatable {
        var isReadCommitted = false
        /// The consumer knows that it may read from followers (KIP-392).
        var mayFollow = false
        /// The nodes in its rack that it can reach, unless this is one of them.
        var nearNodes: [Int32] = []
        /// TLS needs the records in memory, and would read a region of a file again, unchecked.
        var isEncrypted = false
    }

    var usesTopicIDs = false
    /// The epoch that the next request must have.
    private(set) var epoch: Int32 = 1
    private(set) var lastUsed: Int64
    private(set) var terms = Terms()
    private var basis: FetchAuthorization.Basis?
    /// Whether it outlasts its fetch.
    private(set) var isKept = false
    private var isFetching = false

    private let shards: [PartitionShard]
    let changes = ChangedPartitions()
    // Both by slot.
    private var entries: [Entry] = []
    private(set) var keys: [Key] = []
    private var slots: [Key: Int] = [:]
    private var freeSlots: [Int] = []
    private var reservedCount = 0
    /// The slots that are not quiet, each once; during a fetch it only grows.
    private(set) var due: [Int] = []
    private var lastTurn = 0
    private var lastSerial = 0
    /// Empty between calls; it keeps its memory.
    private var changed: [PartitionWatch] = []
    /// By shard, the watches to withdraw.
    private var cancelled: [[(groupID: UInt64, watch: PartitionWatch)]] = []
    /// How often an entry was accessed since the last fetch ended: the measure of a fetch's work.
    private var steps = 0

    init(on shards: [PartitionShard], at now: Int64 = 0) {
        self.shards = shards
        lastUsed = now
    }

    var count: Int { slots.count }
    /// The partitions for which it has memory: the most that it ever had, or was first asked for.
    var size: Int { max(entries.count, reservedCount) }

    var usedSlots: [Int] { entries.indices.filter { !self[$0].isForgotten } }

    func haveOneTopic(_ one: Int, _ other: Int) -> Bool { keys[one].hasTopic(of: keys[other]) }

    /// The only way to an entry, so that no step goes uncounted.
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

    func advance(at now: Int64) {
        epoch = epoch == Int32.max ? 1 : epoch + 1
        lastUsed = now
    }

    /// Updates the partitions that it has, and adds the others at the end.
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

    /// Growing by doubling would take up to twice the memory for which a request is counted.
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

    /// ``begin(_:_:)`` must follow before the next ``put(_:)``.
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

    /// Begins a fetch, which ``endFetch()`` must end, and settles what is ``due``.
    ///
    /// After a change of the metadata all partitions are authorized and looked up again, but only
    /// those that it concerns are read.
    func begin(_ terms: Terms, _ authorization: inout FetchAuthorization) {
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

    /// Makes the partitions due whose watches have ended.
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

    /// The partition has taken the watch.
    func adopt(_ watch: PartitionWatch) { self[watch.slot].watch = watch.serial }

    /// Notes a read; it `isSteady` if its outcome can change only together with its partition.
    func noteRead(_ outcome: ReadOutcome, at slot: Int, isSteady: Bool) {
        let entry = self[slot]
        let end = terms.isReadCommitted ? outcome.lastStableOffset : outcome.highWatermark
        // Whether a log diverges depends on the offset, so then no later one is known to be quiet.
        let last = entry.lastFetchedEpoch < 0 ? outcome.highWatermark : entry.fetchOffset
        let canBeQuiet = isSteady && entry.watch != 0 && end <= last && last < .max
        self[slot].quietOffsets = canBeQuiet ? end..<last + 1 : 0..<0
    }

    /// Notes what a response says of a partition; with `servesLast` its turn is then the last, so
    /// that none starves.
    ///
    /// - Returns: Whether the client does not know it yet.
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

    /// - Returns: The steps that the fetch has taken.
    func endFetch() -> Int {
        isFetching = false
        if !isKept { clear() }
        defer { steps = 0 }
        return steps
    }

    // MARK: Ending

    /// Withdraws its watches: at once, or after the fetch in progress, which may still set some.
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
        if currentLeaderEpoch != partition.currentLeaderEpoch
            || lastFetchedEpoch != partition.lastFetchedEpoch
        {
            quietOffsets = 0..<0
        }
        fetchOffset = partition.fetchOffset
        maxBytes = max(0, partition.partitionMaxBytes)
        currentLeaderEpoch = partition.currentLeaderEpoch
        lastFetchedEpoch = partition.lastFetchedEpoch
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

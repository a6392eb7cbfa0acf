import KafkaProtocol
import Platform

/// A partition's state of idempotent producers: the last five batches of each, and their
/// transactions (KIP-98).
///
/// It has two layers: the committed state, which every replica has, and the staged batches, which
/// the leader has appended but not yet seen committed. A batch is checked against both, and moves
/// from the staged layer to the committed one.
package struct ProducerTable: Sendable, Equatable {
    package struct Batch: Sendable, Equatable {
        package let baseSequence: Int32
        package let lastSequence: Int32
        package let baseOffset: Offset
        /// The timestamp that the broker assigned, or -1.
        package var logAppendTime = RecordBatch.noTimestamp

        package static func == (a: Batch, b: Batch) -> Bool {
            (a.baseSequence, a.lastSequence, a.baseOffset)
                == (b.baseSequence, b.lastSequence, b.baseOffset)
        }
    }

    package struct Marker: Sendable, Equatable {
        package let offset: Offset
        package let coordinatorEpoch: LeaderEpoch
    }

    /// A value that changes when a marker of the producer is appended, or leadership changes.
    package struct TransactionStamp: Sendable, Equatable {
        fileprivate let leadership: Int
        /// The last marker's offset, or a negative number.
        fileprivate let marker: Int64
    }

    package struct Producer: Sendable, Equatable {
        package var epoch: Int16
        /// Oldest first, five at the most.
        package var recent: [Batch] = []
        /// When this replica got the last batch.
        package var lastActive: ClusterTime
        /// The largest timestamp of its last batch or marker, or ``lastActive`` if that was not stored.
        package var lastTimestamp: Int64
        /// The first offset of its open transaction.
        package var transactionStart: Offset?
        package var lastMarker: Marker?

        package init(epoch: Int16, recent: [Batch] = [], lastActive: ClusterTime) {
            self.epoch = epoch
            self.recent = recent
            self.lastActive = lastActive
            lastTimestamp = lastActive.rawValue
        }

        /// Ignores ``lastTimestamp``, which decides nothing and which not every format stores.
        package static func == (a: Producer, b: Producer) -> Bool {
            a.epoch == b.epoch && a.recent == b.recent && a.lastActive == b.lastActive
                && a.transactionStart == b.transactionStart && a.lastMarker == b.lastMarker
        }

        fileprivate mutating func commit(_ batch: RecordBatch, at time: ClusterTime) {
            if epoch != batch.producerEpoch {
                (epoch, recent, lastActive) = (batch.producerEpoch, [], time)
            }
            lastActive = max(lastActive, time)
            lastTimestamp = batch.maxTimestamp
            guard batch.hasSequence else { return }
            if recent.count == batchesKept { recent.remove(at: 0) }
            recent.append(summary(batch))
        }
    }

    private struct Staged: Sendable, Equatable {
        var epoch: Int16
        var batches: [Batch] = []
        /// The base offset of the last append, which may be a marker.
        var lastOffset = Offset.zero
        /// The transaction state across both layers.
        var isInTransaction: Bool
        var lastMarker: Marker?
        /// The time of the last append, on the leader's clock.
        var lastActive: ClusterTime = 0

        /// - Returns: Whether the batch begins a transaction.
        mutating func add(_ batch: RecordBatch, now: ClusterTime, spare: inout [Batch]) -> Bool {
            if batch.producerEpoch > epoch { (epoch, batches) = (batch.producerEpoch, []) }
            if batches.capacity == 0 { swap(&batches, &spare) }
            if batch.hasSequence { batches.append(summary(batch)) }
            (lastOffset, lastActive) = (batch.baseOffset, now)
            if let marker = TransactionMarker(batch) {
                isInTransaction = false
                lastMarker = Marker(offset: lastOffset, coordinatorEpoch: marker.coordinatorEpoch)
                return false
            }
            guard batch.beginsTransaction, !isInTransaction else { return false }
            isInTransaction = true
            return true
        }

        /// Forgets the batches up to a committed one, if later appends are still staged.
        mutating func drop(through offset: Offset) -> (lastActive: ClusterTime, hasMore: Bool) {
            if lastOffset > offset { batches.removeAll { $0.baseOffset <= offset } }
            return (lastActive, lastOffset > offset)
        }
    }

    package enum Verdict: Equatable {
        case new
        /// Committed before, at this offset.
        case duplicate(Offset, logAppendTime: Int64 = RecordBatch.noTimestamp)
        /// Appended before at this offset, and not yet committed.
        case duplicatePending(Offset, logAppendTime: Int64 = RecordBatch.noTimestamp)
        case rejected(ErrorCode)
        /// The producer may have outlived an earlier topic, or lost batches; this batch is accepted
        /// if it is sent again.
        case sendAgain
        /// The batch would begin a transaction beyond a limit, which the text names.
        case overLimit(String)
    }

    package static let batchesKept = 5
    private static let maxProducers = 100_000

    package private(set) var producers: [Int64: Producer] = [:]
    /// No producer with a larger id was ever forgotten.
    ///
    /// So an unknown producer with a larger id has nothing in the log. Ids are assigned in
    /// ascending blocks, so this holds for every new producer.
    package private(set) var forgottenThrough: Int64 = noneForgotten
    package static let noneForgotten: Int64 = -1
    package internal(set) var transactions = TransactionState()
    private var staged: [Int64: Staged] = [:]
    /// An empty array with the capacity of a finished entry's batches, for reuse by the next entry.
    private var spareBatches: [Batch] = []
    /// How many transactions begin in staged batches.
    private var stagedTransactions = 0
    private var leadership = 0
    /// Keeps a stamp from repeating when a marker is forgotten with its producer.
    private var forgottenMarkers: Int64 = 0
    /// The lowest retriably refused batch of each unknown producer, which its later batches must
    /// not overtake.
    private var refused = RecentProducers<(epoch: Int16, sequence: Int32)>()
    /// For each unknown producer, when it first sent a batch that does not start at sequence 0.
    private var unknownProducers = RecentProducers<(epoch: Int16, since: ClusterTime)>()
    /// The milliseconds after which a missing batch will not be resent: the Java client's delivery
    /// timeout.
    ///
    /// After giving up on a first batch, aiokafka continues with the next sequence numbers forever.
    package static let unknownProducerTimeout: Milliseconds = 120_000
    /// The log end when the topic's deletion was undone; only a leader sets it.
    ///
    /// A producer that has not written since may have used its sequence numbers on another topic of
    /// the same name.
    package var resumedAt = Offset.zero
    /// The offset at which the log continued after a possible loss of cached batches; only a leader
    /// sets it.
    ///
    /// A producer that has not written since may be ahead of the log, or unknown to it.
    package var lostBefore = Offset.zero

    package init() {}

    package static func == (a: ProducerTable, b: ProducerTable) -> Bool {
        a.producers == b.producers && a.staged == b.staged
            && a.forgottenThrough == b.forgottenThrough && a.transactions == b.transactions
    }

    init(producers: [Int64: Producer], forgottenThrough: Int64) {
        self.producers = producers
        self.forgottenThrough = forgottenThrough
    }

    /// Replaces the whole state with a checkpoint's.
    mutating func restore(from checkpoint: Checkpoint) {
        dropStaged()
        producers = checkpoint.producers
        forgottenThrough = checkpoint.forgottenThrough
        transactions = checkpoint.transactions
    }

    func store(in checkpoint: inout Checkpoint) {
        checkpoint.producers = producers
        checkpoint.forgottenThrough = forgottenThrough
        checkpoint.transactions = transactions
    }

    // MARK: The leader's view

    package func epoch(of producerID: Int64) -> Int16? {
        staged[producerID]?.epoch ?? producers[producerID]?.epoch
    }

    /// Whether the producer has an open transaction, in exactly that epoch.
    package func hasOpenTransaction(_ producer: ProducerIdentity) -> Bool {
        epoch(of: producer.id) == producer.epoch && isInTransaction(producer.id)
    }

    package func transactionStamp(of producerID: Int64) -> TransactionStamp {
        let marker = lastMarker(of: producerID)?.offset.rawValue ?? -1 - forgottenMarkers
        return TransactionStamp(leadership: leadership, marker: marker)
    }

    private func isInTransaction(_ id: Int64) -> Bool {
        staged[id]?.isInTransaction ?? (producers[id]?.transactionStart != nil)
    }

    private func lastMarker(of id: Int64) -> Marker? {
        staged[id]?.lastMarker ?? producers[id]?.lastMarker
    }

    // MARK: Checks

    /// Decides whether a batch or a marker may be appended, or is a duplicate.
    ///
    /// Producers below `firstNewProducerID` may have written
    /// to an earlier topic of the same name. `bumpsEpoch` is true in the protocol in which every
    /// transaction has its own epoch (KIP-890).
    package mutating func check(
        _ batch: RecordBatch,
        now: ClusterTime,
        firstNewProducerID: Int64 = 0,
        bumpsEpoch: Bool = false
    ) -> Verdict {
        guard batch.hasProducer else { return .new }
        guard batch.isTransactional else {
            let verdict = checkSequence(batch, now: now, firstNewProducerID: firstNewProducerID)
            guard verdict == .new, !transactions.open.isEmpty || stagedTransactions > 0,
                isInTransaction(batch.producerID)
            else { return verdict }
            return .rejected(.invalidTxnState)
        }
        if batch.isControl { return checkMarker(batch, bumpsEpoch: bumpsEpoch) }
        let known = epoch(of: batch.producerID)
        if let known, batch.producerEpoch < known { return .rejected(.invalidProducerEpoch) }
        if batch.hasSequence {
            if bumpsEpoch, known == nil, batch.baseSequence != 0 {
                return .rejected(.outOfOrderSequenceNumber)
            }
            let verdict = checkSequence(batch, now: now, firstNewProducerID: firstNewProducerID)
            guard verdict == .new else { return verdict }
        }
        return isInTransaction(batch.producerID) ? .new : checkLimits()
    }

    /// Checks a marker; a repeated marker is appended again, and ends no transaction (KAFKA-19999).
    private func checkMarker(_ batch: RecordBatch, bumpsEpoch: Bool) -> Verdict {
        guard let marker = TransactionMarker(batch) else { return .rejected(.invalidRecord) }
        let (id, markerEpoch) = (marker.producer.id, marker.producer.epoch)
        guard let known = epoch(of: id) else { return .new }
        // Such a marker has raised the epoch, so a transaction in that epoch is the next one.
        let isLate = bumpsEpoch && markerEpoch == known && known < .max && isInTransaction(id)
        if markerEpoch < known || isLate { return .rejected(.invalidProducerEpoch) }
        if let last = lastMarker(of: id), marker.coordinatorEpoch < last.coordinatorEpoch {
            return .rejected(.transactionCoordinatorFenced)
        }
        return .new
    }

    private func checkLimits() -> Verdict {
        let open = transactions.open.count + stagedTransactions
        if open >= TransactionState.maxOpen {
            return .overLimit(
                "the partition has \(open) open transactions, which is the limit; try again when"
                    + " some have ended"
            )
        }
        // Every open transaction must still be able to abort.
        guard transactions.aborted.count + open >= TransactionState.maxAborted else { return .new }
        return .overLimit(
            "the partition has reached its limit of \(TransactionState.maxAborted) aborted"
                + " transactions; shorten the topic's retention.ms, or delete.retention.ms if it is"
                + " compacted"
        )
    }

    private mutating func checkSequence(
        _ batch: RecordBatch,
        now: ClusterTime,
        firstNewProducerID: Int64
    ) -> Verdict {
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .duplicateTaken { return .new }
        #endif
        let committed = producers[batch.producerID]
        let pending = staged[batch.producerID]
        guard let epoch = pending?.epoch ?? committed?.epoch else {
            // The producer's first batch is missing, so its later batches must not be accepted
            // before it.
            if batch.producerID > forgottenThrough {
                if batch.baseSequence == 0 || hasUnknownProducerTimedOut(batch, now: now) {
                    return .new
                }
                guard batch.producerID < firstNewProducerID || lostBefore(batch) > .zero else {
                    return .rejected(.outOfOrderSequenceNumber)
                }
                return checkOutliving(batch)
            }
            guard let first = refused[batch.producerID], first.epoch == batch.producerEpoch,
                batch.baseSequence > first.sequence
            else { return .new }
            return .rejected(.outOfOrderSequenceNumber)
        }
        if batch.producerEpoch < epoch { return .rejected(.invalidProducerEpoch) }
        if batch.producerEpoch > epoch {
            return batch.baseSequence == 0 ? .new : checkGap(before: batch)
        }
        let sequences = (batch.baseSequence, batch.lastSequence)
        let isSame = { (known: Batch) in (known.baseSequence, known.lastSequence) == sequences }
        if let known = pending?.batches.first(where: isSame) {
            return .duplicatePending(known.baseOffset, logAppendTime: known.logAppendTime)
        }
        let recent = committed?.epoch == epoch ? committed?.recent ?? [] : []
        if let known = recent.first(where: isSame) {
            // This response may be lost too, so the producer is not idle.
            producers[batch.producerID]?.lastActive = max(now, committed?.lastActive ?? now)
            return .duplicate(known.baseOffset, logAppendTime: known.logAppendTime)
        }
        // Without a batch, the epoch is known from a marker.
        let last = (pending?.batches.last ?? recent.last)?.lastSequence ?? -1
        return batch.baseSequence == RecordBatch.sequence(last, plus: 1)
            ? .new : checkGap(before: batch)
    }

    private mutating func checkGap(before batch: RecordBatch) -> Verdict {
        guard staged[batch.producerID] == nil, let known = producers[batch.producerID],
            let last = known.recent.last?.baseOffset ?? known.lastMarker?.offset,
            last < max(resumedAt, lostBefore(batch))
        else { return .rejected(.outOfOrderSequenceNumber) }
        return checkOutliving(batch)
    }

    /// Transactional batches are never cached.
    private func lostBefore(_ batch: RecordBatch) -> Offset {
        batch.isTransactional ? .zero : lostBefore
    }

    /// Accepts a batch on its second attempt: clients retry from their oldest batch, so the lowest
    /// batch that arrives twice is their first.
    private mutating func checkOutliving(_ batch: RecordBatch) -> Verdict {
        let first = refused[batch.producerID]
        if first?.epoch == batch.producerEpoch, first?.sequence == batch.baseSequence {
            return .new
        }
        noteRefusal(of: batch)
        return .sendAgain
    }

    private mutating func hasUnknownProducerTimedOut(_ batch: RecordBatch, now: ClusterTime) -> Bool
    {
        if let known = unknownProducers[batch.producerID], known.epoch == batch.producerEpoch {
            unknownProducers[batch.producerID] = known
            return now - known.since >= Self.unknownProducerTimeout
        }
        unknownProducers[batch.producerID] = (batch.producerEpoch, now)
        return false
    }

    /// Records the refusal of a batch that its producer will resend.
    package mutating func refuse(_ batch: RecordBatch) {
        let id = batch.producerID
        guard batch.hasProducer, batch.hasSequence, epoch(of: id) == nil else { return }
        noteRefusal(of: batch)
    }

    private mutating func noteRefusal(of batch: RecordBatch) {
        let id = batch.producerID
        if let known = refused[id],
            (batch.producerEpoch, -batch.baseSequence) <= (known.epoch, -known.sequence)
        {
            // A producer that still retries stays among the recent ones.
            refused[id] = known
            return
        }
        refused[id] = (batch.producerEpoch, batch.baseSequence)
    }

    // MARK: Appends

    /// Records a batch that the leader has appended, with its offset assigned.
    package mutating func stage(_ batch: RecordBatch, now: ClusterTime) {
        guard batch.hasProducer else { return }
        if !refused.isEmpty { refused[batch.producerID] = nil }
        if !unknownProducers.isEmpty { unknownProducers[batch.producerID] = nil }
        // An accepted batch that is not transactional has no open transaction before it.
        let (id, epoch) = (batch.producerID, batch.producerEpoch)
        let isOpen = batch.isTransactional && isInTransaction(id)
        let begins = staged[id, default: Staged(epoch: epoch, isInTransaction: isOpen)]
            .add(batch, now: now, spare: &spareBatches)
        if begins { stagedTransactions += 1 }
    }

    /// Records a committed batch.
    ///
    /// `now` is used if this node did not stage the batch.
    package mutating func commit(
        _ batch: RecordBatch,
        now: @autoclosure () -> ClusterTime = .min
    ) {
        guard batch.hasProducer else { return }
        let (id, epoch) = (batch.producerID, batch.producerEpoch)
        var active = unstage(batch) ?? now()
        // A producer's own clock says little about how long it has been idle.
        if active == .min { active = ClusterTime(batch.maxTimestamp) }
        producers[id, default: Producer(epoch: epoch, lastActive: active)].commit(batch, at: active)
        if batch.isTransactional, var producer = producers[id] {
            commitTransactional(batch, of: &producer, at: active)
            producers[id] = producer
        }
        if producers.count > Self.maxProducers { dropLeastActive() }
    }

    /// - Returns: When its producer last appended; `nil` if nothing of that producer is staged.
    private mutating func unstage(_ batch: RecordBatch) -> ClusterTime? {
        guard !staged.isEmpty, let index = staged.index(forKey: batch.producerID) else {
            return nil
        }
        let (active, hasMore) = staged.values[index].drop(through: batch.baseOffset)
        if hasMore { return active }
        var batches = staged.remove(at: index).value.batches
        if batches.capacity <= 2 * Self.batchesKept {
            while !batches.isEmpty { batches.removeLast() }
            spareBatches = batches
        }
        return active
    }

    private mutating func commitTransactional(
        _ batch: RecordBatch,
        of producer: inout Producer,
        at time: ClusterTime
    ) {
        let offset = batch.baseOffset
        if let marker = TransactionMarker(batch) {
            transactions.end(marker, at: offset, start: producer.transactionStart)
            producer.transactionStart = nil
            producer.lastMarker = Marker(offset: offset, coordinatorEpoch: marker.coordinatorEpoch)
        } else if batch.beginsTransaction, producer.transactionStart == nil {
            transactions.begin(
                .init(producerID: batch.producerID, firstOffset: offset, since: time)
            )
            producer.transactionStart = offset
            stagedTransactions = max(0, stagedTransactions - 1)
        }
    }

    /// Drops the staged batches after a leadership change, since they may never be committed.
    package mutating func dropStaged() {
        leadership += 1
        stagedTransactions = 0
        staged = [:]
        refused = RecentProducers()
        unknownProducers = RecentProducers()
    }

    /// Forgets producers that have been idle since `moment`, unless
    /// they have an open transaction.
    package mutating func expire(before moment: ClusterTime) {
        forget(idle(since: moment))
    }

    private func idle(since moment: ClusterTime) -> [Int64] {
        producers.compactMap { id, producer in
            let isIdle = producer.lastActive < moment && producer.transactionStart == nil
            return isIdle && staged[id] == nil ? id : nil
        }
    }

    /// The command with which the leader evicts the producers that ``expire(before:)`` would
    /// forget; `nil` if there are none.
    package func eviction(before moment: ClusterTime, logEnd: Offset) -> ProducerEviction? {
        let ids = idle(since: moment).sorted().prefix(ProducerEviction.maxProducers)
        return ids.isEmpty ? nil : ProducerEviction(logEnd: logEnd, producerIDs: Array(ids))
    }

    /// Applies a committed eviction; the result depends only on the log.
    package mutating func apply(_ eviction: ProducerEviction) {
        let ids = eviction.producerIDs.filter { id in
            guard let producer = producers[id], producer.transactionStart == nil else {
                return false
            }
            let lastBatch = producer.recent.last?.baseOffset ?? .zero
            return max(lastBatch, producer.lastMarker?.offset ?? .zero) < eviction.logEnd
        }
        forget(ids)
    }

    private mutating func forget(_ ids: [Int64]) {
        for id in ids {
            if producers.removeValue(forKey: id)?.lastMarker != nil { forgottenMarkers += 1 }
            forgottenThrough = max(forgottenThrough, id)
        }
        // A dictionary never shrinks its storage by itself.
        guard producers.count < producers.capacity / 3 else { return }
        producers = Dictionary(uniqueKeysWithValues: producers.map { ($0.key, $0.value) })
    }

    private mutating func dropLeastActive() {
        // Drop a tenth at once, so that the sort is rare.
        let order = producers.filter { $0.value.transactionStart == nil }.sorted {
            ($0.value.lastActive, $0.key) < ($1.value.lastActive, $1.key)
        }
        forget(order.prefix(Self.maxProducers / 10).map(\.key))
    }

    fileprivate static func summary(_ batch: RecordBatch) -> Batch {
        Batch(
            baseSequence: batch.baseSequence,
            lastSequence: batch.lastSequence,
            baseOffset: batch.baseOffset,
            logAppendTime: batch.usesLogAppendTime ? batch.maxTimestamp : RecordBatch.noTimestamp
        )
    }
}

extension RecordBatch {
    /// False for markers and for the batches that coordinators write.
    fileprivate var hasSequence: Bool { baseSequence >= 0 }

    /// False for a batch that compaction has emptied, whose marker may be gone.
    fileprivate var beginsTransaction: Bool { isTransactional && !isControl && !isGap }
}

package import KafkaProtocol
import Platform

/// What the partition knows of idempotent producers: the last five batches of each (KIP-98).
///
/// Two layers: what is committed, which every replica has, and what the leader has appended and not
/// yet seen committed. A batch is checked against both, and moves from the second to the first.
package struct ProducerTable: Sendable, Equatable {
    package struct Batch: Sendable, Equatable {
        package let baseSequence: Int32
        package let lastSequence: Int32
        package let baseOffset: Offset
        /// The time that the broker stamped it with, or -1.
        package var logAppendTime = RecordBatch.noTimestamp

        package static func == (a: Batch, b: Batch) -> Bool {
            (a.baseSequence, a.lastSequence, a.baseOffset)
                == (b.baseSequence, b.lastSequence, b.baseOffset)
        }
    }

    package struct Producer: Sendable, Equatable {
        package var epoch: Int16
        /// Oldest first, five at the most.
        package var recent: [Batch] = []
        /// Milliseconds since 1970 of the last batch.
        package var lastActive: Int64

        package init(epoch: Int16, recent: [Batch] = [], lastActive: Int64) {
            self.epoch = epoch
            self.recent = recent
            self.lastActive = lastActive
        }
    }

    private struct Staged: Sendable, Equatable {
        var epoch: Int16
        var batches: [Batch]
        /// Milliseconds since 1970 of the last append, by the leader's clock.
        var lastActive: Int64 = 0
    }

    package enum Verdict: Equatable {
        case new
        /// Committed before, at this offset.
        case duplicate(Offset, logAppendTime: Int64 = RecordBatch.noTimestamp)
        /// Appended before at this offset, and not yet committed.
        case duplicatePending(Offset, logAppendTime: Int64 = RecordBatch.noTimestamp)
        case rejected(ErrorCode)
        /// The producer may have outlived an earlier topic: the batch is taken if it comes again.
        case sendAgain
    }

    package static let batchesKept = 5
    private static let maxProducers = 100_000

    package private(set) var producers: [Int64: Producer] = [:]
    /// Of producers with larger IDs nothing was ever forgotten.
    ///
    /// One that is not known has nothing in the log. IDs are given in ascending blocks, so that holds
    /// for every new producer.
    package private(set) var forgottenThrough: Int64 = noneForgotten
    package static let noneForgotten: Int64 = -1
    private var staged: [Int64: Staged] = [:]
    /// The lowest batch of each unknown producer that was refused for now: what was sent behind it
    /// must not overtake it.
    private var refused: [Int64: (epoch: Int16, sequence: Int32)] = [:]
    /// Since when producers that are not known have come with something else than their beginning.
    private var strangers: [Int64: (epoch: Int16, since: Int64)] = [:]
    /// Milliseconds after which a batch is not sent again: what the Java client waits for a delivery.
    ///
    /// aiokafka counts on after a first batch that it gave up, for ever.
    package static let patienceWithStrangers: Int64 = 120_000

    package init() {}

    package static func == (a: ProducerTable, b: ProducerTable) -> Bool {
        a.producers == b.producers && a.staged == b.staged
            && a.forgottenThrough == b.forgottenThrough
    }

    init(producers: [Int64: Producer], forgottenThrough: Int64) {
        self.producers = producers
        self.forgottenThrough = forgottenThrough
    }

    /// Whether a batch is the producer's next, or one it sent before.
    ///
    /// `now` is in milliseconds since 1970. Producers below `firstNewProducerID` may have written to
    /// an earlier topic of the same name.
    package mutating func check(
        _ batch: RecordBatch,
        now: Int64,
        firstNewProducerID: Int64 = 0
    ) -> Verdict {
        guard batch.hasProducer else { return .new }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .duplicateTaken { return .new }
        #endif
        let committed = producers[batch.producerID]
        let pending = staged[batch.producerID]
        guard let epoch = pending?.epoch ?? committed?.epoch else {
            // Its first batch was sent and is not here: what was sent behind it must not be first.
            if batch.producerID > forgottenThrough {
                if batch.baseSequence == 0 || isLongStrange(batch, now: now) { return .new }
                guard batch.producerID < firstNewProducerID else {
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
            return batch.baseSequence == 0 ? .new : .rejected(.outOfOrderSequenceNumber)
        }
        if let known = pending?.batches.first(where: { Self.same($0, batch) }) {
            return .duplicatePending(known.baseOffset, logAppendTime: known.logAppendTime)
        }
        let recent = committed?.epoch == epoch ? committed?.recent ?? [] : []
        if let known = recent.first(where: { Self.same($0, batch) }) {
            return .duplicate(known.baseOffset, logAppendTime: known.logAppendTime)
        }
        guard let last = pending?.batches.last ?? recent.last else { return .new }
        return batch.baseSequence == RecordBatch.sequence(last.lastSequence, plus: 1)
            ? .new : .rejected(.outOfOrderSequenceNumber)
    }

    /// Clients retry from their oldest batch on, so the lowest batch that comes twice is their first.
    private mutating func checkOutliving(_ batch: RecordBatch) -> Verdict {
        let first = refused[batch.producerID]
        if first?.epoch == batch.producerEpoch, first?.sequence == batch.baseSequence {
            return .new
        }
        noteRefusal(of: batch)
        return .sendAgain
    }

    private mutating func isLongStrange(_ batch: RecordBatch, now: Int64) -> Bool {
        if let known = strangers[batch.producerID], known.epoch == batch.producerEpoch {
            return now - known.since >= Self.patienceWithStrangers
        }
        if strangers.count >= Self.maxProducers { strangers = [:] }
        strangers[batch.producerID] = (batch.producerEpoch, now)
        return false
    }

    private static func same(_ known: Batch, _ batch: RecordBatch) -> Bool {
        known.baseSequence == batch.baseSequence && known.lastSequence == batch.lastSequence
    }

    /// A batch was refused that its producer will send again.
    package mutating func refuse(_ batch: RecordBatch) {
        let id = batch.producerID
        guard batch.hasProducer, producers[id] == nil, staged[id] == nil else { return }
        noteRefusal(of: batch)
    }

    private mutating func noteRefusal(of batch: RecordBatch) {
        let id = batch.producerID
        if let known = refused[id],
            (batch.producerEpoch, -batch.baseSequence) <= (known.epoch, -known.sequence)
        {
            return
        }
        if refused.count >= Self.maxProducers { refused = [:] }
        refused[id] = (batch.producerEpoch, batch.baseSequence)
    }

    /// The leader has appended a batch, whose offset is assigned.
    package mutating func stage(_ batch: RecordBatch, now: Int64) {
        guard batch.hasProducer else { return }
        refused[batch.producerID] = nil
        strangers[batch.producerID] = nil
        var entry = staged[batch.producerID] ?? Staged(epoch: batch.producerEpoch, batches: [])
        if batch.producerEpoch > entry.epoch {
            entry = Staged(epoch: batch.producerEpoch, batches: [])
        }
        entry.batches.append(Self.summary(batch))
        entry.lastActive = now
        staged[batch.producerID] = entry
    }

    /// The batch is committed.
    ///
    /// `now`, in milliseconds since 1970, counts where the batch was not appended here.
    package mutating func commit(
        _ batch: RecordBatch,
        now: @autoclosure () -> Int64 = Int64.min
    ) {
        guard batch.hasProducer else { return }
        // A producer's own clock says little about how long it has been idle.
        let heard = now()
        let active =
            staged[batch.producerID]?.lastActive ?? (heard > .min ? heard : batch.maxTimestamp)
        if var entry = staged[batch.producerID] {
            entry.batches.removeAll { $0.baseOffset <= batch.baseOffset }
            staged[batch.producerID] = entry.batches.isEmpty ? nil : entry
        }
        var producer =
            producers[batch.producerID]
            ?? Producer(epoch: batch.producerEpoch, lastActive: active)
        if producer.epoch != batch.producerEpoch {
            producer = Producer(epoch: batch.producerEpoch, lastActive: active)
        }
        producer.lastActive = max(producer.lastActive, active)
        if producer.recent.count == Self.batchesKept { producer.recent.removeFirst() }
        producer.recent.append(Self.summary(batch))
        producers[batch.producerID] = producer
        if producers.count > Self.maxProducers { dropLeastActive() }
    }

    /// Leadership is lost: what was appended and not committed may never be.
    package mutating func dropStaged() {
        staged = [:]
        refused = [:]
        strangers = [:]
    }

    /// Forgets producers not heard of since `moment`, in milliseconds since 1970.
    package mutating func expire(before moment: Int64) {
        for (id, producer) in producers
        where producer.lastActive < moment && staged[id] == nil {
            forget(id)
        }
    }

    private mutating func forget(_ id: Int64) {
        producers[id] = nil
        forgottenThrough = max(forgottenThrough, id)
    }

    private mutating func dropLeastActive() {
        // A tenth at once, so that it is rare.
        let order = producers.sorted {
            ($0.value.lastActive, $0.key) < ($1.value.lastActive, $1.key)
        }
        for (id, _) in order.prefix(Self.maxProducers / 10) { forget(id) }
    }

    private static func summary(_ batch: RecordBatch) -> Batch {
        Batch(
            baseSequence: batch.baseSequence,
            lastSequence: batch.lastSequence,
            baseOffset: batch.baseOffset,
            logAppendTime: batch.usesLogAppendTime ? batch.maxTimestamp : RecordBatch.noTimestamp
        )
    }
}

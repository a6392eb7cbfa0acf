import Coordinators
import KafkaProtocol
import LogStorage
import NodeCore

/// Charges a replica's producers, aborted transactions and feature state to the node, and decides
/// whether more fit.
struct PartitionMemory {
    /// An estimate: its entries in the table and in the last checkpoint, and its batches.
    private static let bytesPerProducer = 320
    private static let bytesPerAborted = MemoryLayout<AbortedTransaction>.stride
    /// A partition may always have this many, so that one topic's clients cannot block all others.
    private static let guaranteedProducers = 16
    private static let guaranteedAborted = 256

    /// Every client retries this error, and takes it to mean that nothing was written.
    private static let producersFull = AppendError(
        .notEnoughReplicas,
        "the broker's memory for producers is full; reuse producers, or raise memory.bytes"
    )
    private static let abortedFull = AppendError(
        .policyViolation,
        "the broker's memory for aborted transactions is full; shorten the topic's retention, or"
            + " raise memory.bytes"
    )

    private let producers: MemoryCharge
    private let aborted: MemoryCharge
    /// One for each registered ``PartitionState``.
    private let states: [MemoryCharge?]

    init(_ memory: StateMemory, states: [any PartitionState.Type]) {
        producers = MemoryCharge(to: memory.producers)
        aborted = MemoryCharge(to: memory.abortedTransactions)
        self.states = states.map { $0.memory(in: memory).map { MemoryCharge(to: $0) } }
    }

    /// Charges the log's producers and aborted transactions.
    ///
    /// - Returns: Whether the log has fewer producers than before.
    @discardableResult
    func charge(for log: PartitionLog) -> Bool {
        let before = producers.bytes
        producers.bytes = log.producers.producers.count * Self.bytesPerProducer
        aborted.bytes = log.producers.transactions.aborted.count * Self.bytesPerAborted
        return producers.bytes < before
    }

    func charge(_ bytes: Int, forState index: Int) { states[index]?.bytes = bytes }

    func release() {
        (producers.bytes, aborted.bytes) = (0, 0)
        for charge in states { charge?.bytes = 0 }
    }

    /// Never refuses a marker, a batch of an open transaction, or a known idempotent producer.
    func refusal(of batch: RecordBatch, in log: PartitionLog) -> AppendError? {
        guard batch.isTransactional else {
            guard producers.share.isFull, log.producers.epoch(of: batch.producerID) == nil,
                log.producers.producers.count >= Self.guaranteedProducers
            else { return nil }
            return producers.share.admits(Self.bytesPerProducer) ? nil : Self.producersFull
        }
        guard aborted.share.isFull, !batch.isControl,
            !log.producers.hasOpenTransaction(batch.producer),
            log.producers.transactions.aborted.count >= Self.guaranteedAborted
        else { return nil }
        return aborted.share.admits(Self.bytesPerAborted) ? nil : Self.abortedFull
    }
}

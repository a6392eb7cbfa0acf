import Bytes
import KafkaProtocol
import KafkaWire
import LogStorage
import Mirroring
import NodeCore
import Partitions
import Platform
import RaftRuntime

/// Fills one partition of a compaction's copy from its source, during one term of its leader;
/// confined to the partition's loop.
///
/// Until it is finished, the log is that of a mirror whose link has the source topic's ID.
final class PartitionCopy: @unchecked Sendable {
    // Unchecked: only ``ShardCopies`` uses it, and checks the loop.
    private enum Goal {
        case offset(Offset)
        /// The source's end, which is not known yet.
        case finish
        case finishAt(end: Offset, start: Offset)
    }

    /// Why a step has achieved nothing; it is tried again.
    struct Delay: Error, CustomStringConvertible {
        let description: String
    }

    let writer: MirrorWriter
    private let calls: CopyCalls
    private var goal = Goal.offset(0)

    init(_ writer: MirrorWriter, calls: CopyCalls) {
        self.writer = writer
        self.calls = calls
    }

    private var partition: Partition { writer.partition }

    func advance(to offset: Offset) {
        if case .offset(let old) = goal { goal = .offset(max(old, offset)) }
    }

    func finish() { if case .offset = goal { goal = .finish } }

    var hasWork: Bool {
        guard writer.leads, partition.log.mirror?.isPromoted != true else { return false }
        guard case .offset(let offset) = goal else { return true }
        return writer.end < offset && writer.checkpoint?.promotion == nil
    }

    // MARK: Steps

    /// Copies what one read of the source returns, or takes the next step of finishing.
    func step(on shard: isolated PartitionShard) async throws {
        switch goal {
        case .offset: try await copy(on: shard)
        case .finish:
            let source = try await ask(.inspect)
            goal = .finishAt(end: source.end, start: source.visibleStart)
        case .finishAt(let end, let start):
            // An earlier leader has chosen the end if the promotion has begun.
            if writer.checkpoint?.promotion == nil {
                guard writer.end >= end else { return try await copy(on: shard) }
                try begin(at: 0, on: shard)
                try writer.deleteRecords(before: start)
            }
            _ = try await writer.promote()
        }
    }

    private func ask(_ step: CopyCall.Step) async throws(Delay) -> CopyReport {
        let index = partition.id.partition
        let report = await calls.send(step, to: writer.linkID, partition: index, offset: writer.end)
        guard let report else { throw Delay(description: "its source cannot be read") }
        return report
    }

    private func begin(at origin: Offset, on shard: isolated PartitionShard) throws(RaftError) {
        guard writer.checkpoint == nil else { return }
        let now = max(0, shard.loop.clock.wall)
        try writer.save(
            MirrorCheckpoint(linkID: writer.linkID, origin: origin, start: origin, completeAt: now)
        )
    }

    private func copy(on shard: isolated PartitionShard) async throws {
        let budget = shard.memory.budget
        try checkSpace(on: shard)
        let end = writer.end
        let source = try await ask(.read)
        let bytes = source.records.count
        budget.add(bytes)
        defer { budget.add(-bytes) }
        await shard.scheduler.run(.cleaning) { ((), bytes) }
        let intake = await shard.codecWorker.run { decoder in
            var intake = MirrorIntake(
                source.records,
                logEnd: end,
                fetchOffset: max(end, source.start),
                highWatermark: source.end,
                isFirstInResponse: true
            )
            var unlimited = Int.max
            intake.checksRecords = false
            intake.advance(with: decoder, budget: &unlimited)
            return intake
        }
        guard !intake.batches.isEmpty, writer.end == end else {
            throw Delay(description: intake.failure?.description ?? "its source has sent no batch")
        }
        try checkSpace(on: shard)
        try begin(at: source.start, on: shard)
        for batch in intake.batches { try writer.propose(batch) }
        try writer.deleteRecords(before: writer.checkpoint?.start ?? 0)
        try await writer.settle()
    }

    /// The copy pauses whenever a produce would have to wait.
    private func checkSpace(on shard: isolated PartitionShard) throws(Delay) {
        if let failure = shard.refusal(by: partition, isMarker: false, false) {
            throw Delay(description: failure.message ?? "it takes no records")
        }
        guard !shard.memory.budget.isExhausted else {
            throw Delay(description: "the node is short of memory; raise memory.bytes")
        }
        // The remainder at the finish is bounded by the source's own limit.
        guard case .offset = goal,
            partition.log.producers.transactions.aborted.count >= TransactionState.maxAborted
        else { return }
        throw Delay(description: "it has reached the limit of aborted transactions")
    }
}

import KafkaProtocol
import NodeCore
import Platform

/// A produce request waiting for its batches to be committed.
///
/// Confined to the loop of the shard that appended them. There is one object per request and shard,
/// however many partitions it has. It starts with one hold: call ``release()`` once all its batches
/// are handed over.
package class ProduceWait {
    /// Added to the deadline of a batch that waits for this node's own disk and for no other replica.
    static let diskTimeout = Nanoseconds.seconds(5)

    package private(set) var results: [AppendResult] = []
    private var remaining = 1
    private(set) var deadline: MonotonicTime = 0
    /// The arrival time at the shard, on the system clock and the cluster clock; all its batches
    /// use this time.
    var arrival: (system: WallTime, cluster: ClusterTime) = (0, 0)
    private var codecAllowance: CodecWorker.Allowance?
    private var charged: (bytes: Int, budget: MemoryBudget)?

    init(count: Int, deadline: MonotonicTime) { reset(count: count, deadline: deadline) }

    /// The request's decompression allowance, created on first use.
    final var allowance: CodecWorker.Allowance {
        let allowance = codecAllowance ?? CodecWorker.Allowance()
        codecAllowance = allowance
        return allowance
    }

    /// Resets the wait for another request, again with one hold.
    final func reset(count: Int, deadline: MonotonicTime) {
        remaining = 1
        codecAllowance = nil
        results.removeAll(keepingCapacity: true)
        results.reserveCapacity(count)
        self.deadline = deadline
        for _ in 0..<count { results.append(AppendResult(error: .unknownServerError)) }
    }

    /// Called once, when no batch or hold is outstanding.
    func completed() {}

    /// Sets the outcome of a batch that needs no waiting.
    final func settle(_ slot: Int, _ result: consuming AppendResult) { results[slot] = result }

    /// Records that the batch in `slot` is appended; `result` applies once it is committed.
    final func expect(_ slot: Int, _ result: consuming AppendResult) {
        results[slot] = result
        hold()
    }

    /// Records that an expected batch is committed, or has failed.
    final func finish(_ slot: Int, error: ErrorCode? = nil) {
        if let error { results[slot] = AppendResult(error: error) }
        release()
    }

    /// Keeps the request waiting until ``release()``, for a batch that is settled or expected later.
    final func hold() {
        precondition(remaining > 0, "a batch joins a produce that has completed")
        remaining += 1
    }

    final func release() {
        precondition(remaining > 0, "a produce is released more often than it was held")
        remaining -= 1
        guard remaining == 0 else { return }
        if let charged { charged.budget.add(-charged.bytes) }
        charged = nil
        completed()
    }

    /// Counts memory that the request's own bytes do not cover, until it is done.
    func charge(_ bytes: Int, to budget: MemoryBudget) {
        budget.add(bytes)
        charged = ((charged?.bytes ?? 0) + bytes, budget)
    }
}

/// The point at which a produce is acknowledged.
package enum AppendPoint: Sendable {
    /// The batch is durable on this node.
    case written
    /// The batch is durable on a majority.
    case committed
}

/// The result of appending one batch.
package struct AppendResult: Sendable {
    /// The details are behind one reference, so that copying a success needs no reference counting.
    private final class Details: Sendable {
        let message: String?
        let rejectedRecords: [RejectedRecord]?

        init(_ message: String?, _ rejectedRecords: [RejectedRecord]?) {
            (self.message, self.rejectedRecords) = (message, rejectedRecords)
        }
    }

    package var error: ErrorCode
    package var baseOffset: Offset = -1
    /// The broker's timestamp, where the topic uses it.
    package var logAppendTime: Int64 = -1
    package var logStartOffset: Offset = -1
    /// The current leader, if the client asked the wrong node.
    package var leader: KnownLeader?
    private var details: Details?

    package var message: String? { details?.message }
    /// The records for which the batch was refused; ``message`` describes the first.
    package var rejectedRecords: [RejectedRecord]? { details?.rejectedRecords }

    package init(error: ErrorCode) { self.error = error }

    package init(error: ErrorCode, message: String?, rejectedRecords: [RejectedRecord]? = nil) {
        self.error = error
        if message != nil || rejectedRecords != nil { details = Details(message, rejectedRecords) }
    }

    package init(_ invalid: InvalidBatch) {
        let records = invalid.rejectedRecords
        self.init(error: invalid.errorCode, message: "\(invalid)", rejectedRecords: records)
    }

    init(baseOffset: Offset, logAppendTime: Int64, logStartOffset: Offset) {
        error = .none
        self.baseOffset = baseOffset
        self.logAppendTime = logAppendTime
        self.logStartOffset = logStartOffset
    }
}

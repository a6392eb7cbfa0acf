import KafkaProtocol
import NodeCore
import Platform
import Raft

/// The produces of one partition whose batches are appended and not yet acknowledged.
///
/// Confined to the partition's loop. Completing a produce runs its request's callback, which may add
/// another, so a produce always leaves its queue before it is completed.
final class ProducePurgatory {
    /// One batch of a request.
    struct Produce {
        let wait: ProduceWait
        let slot: Int
        /// -1 for a retry of a batch that is committed already.
        let lastOffset: Offset
        let deadline: MonotonicTime
    }

    private struct Indexed {
        let index: LogIndex
        let produce: Produce
    }

    /// The produces that wait for a majority, in offset order.
    private var committing = Queue<Produce>()
    /// The produces that wait for this node's disk or a majority, whichever is first, in index
    /// order.
    private var persisting = Queue<Indexed>()
    /// The produces that wait for more voters than a majority, in index order.
    private var replicating = Queue<Indexed>()
    /// No produce expires before this time.
    private var earliestDeadline = MonotonicTime.max

    var isEmpty: Bool { committing.isEmpty && persisting.isEmpty && replicating.isEmpty }

    /// Whether a produce waits for more voters than a majority.
    var awaitsReplicas: Bool { !replicating.isEmpty }

    // MARK: Adding

    func awaitCommit(_ produce: consuming Produce) {
        earliestDeadline = min(earliestDeadline, produce.deadline)
        committing.append(produce)
    }

    /// Adds the retry of an uncommitted batch, whose offset may be below that of later batches.
    func awaitCommit(ofRetry produce: Produce) {
        let later = committing.takeAll { $0.lastOffset > produce.lastOffset }
        awaitCommit(produce)
        for other in later { committing.append(other) }
    }

    func awaitDisk(_ produce: Produce, at index: LogIndex) {
        earliestDeadline = min(earliestDeadline, produce.deadline)
        persisting.append(Indexed(index: index, produce: produce))
    }

    func awaitReplicas(_ produce: Produce, at index: LogIndex) {
        earliestDeadline = min(earliestDeadline, produce.deadline)
        replicating.append(Indexed(index: index, produce: produce))
    }

    // MARK: Acknowledging

    func committed(below end: Offset) {
        while let first = committing.first, first.lastOffset < end {
            committing.popFirst()
            first.wait.finish(first.slot)
        }
        while let first = persisting.first?.produce, first.lastOffset < end {
            persisting.popFirst()
            first.wait.finish(first.slot)
        }
    }

    func persisted(through index: LogIndex) {
        while let first = persisting.first, first.index <= index {
            persisting.popFirst()
            first.produce.wait.finish(first.produce.slot)
        }
    }

    /// Enough voters have the entries through `index`, and the offsets below `end` are committed.
    func replicated(through index: LogIndex, committedBelow end: Offset) {
        while let first = replicating.first, first.index <= index, first.produce.lastOffset < end {
            replicating.popFirst()
            first.produce.wait.finish(first.produce.slot)
        }
    }

    // MARK: Failing

    /// Fails the produces whose deadline has passed; their batches may still be committed.
    func expire(at now: MonotonicTime) {
        guard earliestDeadline <= now else { return }
        var earliest = MonotonicTime.max
        let expired = takeAll { produce in
            if produce.deadline > now { earliest = min(earliest, produce.deadline) }
            return produce.deadline <= now
        }
        earliestDeadline = earliest
        if !expired.isEmpty { CoverageMark.produceTimedOut.hit() }
        fail(expired, with: .requestTimedOut)
    }

    func failAll(with error: ErrorCode) { fail(takeAll { _ in true }, with: error) }

    /// Fails the produces that wait for more voters than a majority.
    func failAwaitingReplicas(with error: ErrorCode) {
        fail(replicating.takeAll { _ in true }.map(\.produce), with: error)
    }

    private func takeAll(where isTaken: (Produce) -> Bool) -> [Produce] {
        var taken = committing.takeAll(where: isTaken)
        taken += persisting.takeAll { isTaken($0.produce) }.map(\.produce)
        taken += replicating.takeAll { isTaken($0.produce) }.map(\.produce)
        return taken
    }

    private func fail(_ produces: [Produce], with error: ErrorCode) {
        for produce in produces { produce.wait.finish(produce.slot, error: error) }
    }
}

extension Queue {
    /// Removes the matching elements; both they and the others keep their order.
    fileprivate mutating func takeAll(where isTaken: (Element) -> Bool) -> [Element] {
        var taken: [Element] = []
        for _ in 0..<count {
            guard let element = popFirst() else { break }
            if isTaken(element) { taken.append(element) } else { append(element) }
        }
        return taken
    }
}

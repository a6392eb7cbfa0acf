import Platform
import Synchronization

/// One limit on the bytes a node holds: requests in progress, batches not yet in segments, and
/// responses not yet sent.
///
/// At the limit connections stop reading, so that clients feel back-pressure and nothing is dropped.
///
/// | account | counted | when it is full |
/// |---|---|---|
/// | held | whole requests until they are answered, batches until they are in segments | no connection reads a further request |
/// | batches | of what is held, the batches | followers take no entries |
/// | responses | of what is held, the responses | fetches wait, stalled readers are closed: ``ResponsePool`` |
/// | arriving | what has arrived of requests too large for a connection's buffer | one goes on at a time: ``ArrivalPool`` |
///
/// A quarter of the memory is for what arrives, half of that for requests beyond a 32nd of all, so
/// that slow senders of large requests leave the rest to others. Another quarter, within what is held, is
/// for responses; they count as no more than that, so readers cannot stop producers.
package final class MemoryBudget: Sendable {
    package let messages: MessageLimits
    package let responses: ResponsePool
    package let limit: Int
    private let heldLimit: Int
    private let batchesLimit: Int
    private let ordinaryLength: Int
    private let ordinary: ArrivalPool
    private let large: ArrivalPool
    private let held: CreditCounter
    private let batches: CreditCounter
    private let closed = Atomic(false)
    /// Loops whose batches cannot be written to segments: what they hold is there to stay.
    private let stuck = Atomic<Int>(0)
    private let gate = Mutex<[UnsafeContinuation<Void, Never>]>([])

    package init(limit: Int) {
        precondition(limit > 0, "a budget of \(limit) bytes")
        self.limit = limit
        held = CreditCounter(limit: limit)
        batches = CreditCounter(limit: limit)
        messages = MessageLimits(memoryBytes: limit)
        responses = ResponsePool(limit: max(1, limit / 4))
        heldLimit = max(1, limit * 3 / 4)
        batchesLimit = max(1, limit * 7 / 8)
        ordinary = ArrivalPool(limit: max(1, limit / 8))
        large = ArrivalPool(limit: max(1, limit / 8))
        ordinaryLength = limit / 32
    }

    // MARK: What is held

    package var heldBytes: Int { held.value + overdrawnBytes }

    private var overdrawnBytes: Int { max(0, responses.bytes - responses.limit) }

    /// Counts `bytes` more, or fewer when negative.
    package func add(_ bytes: Int) {
        // In one order with a waiter's steps, or each could miss the other's.
        held.add(bytes)
        if bytes < 0 && closed.load(ordering: .sequentiallyConsistent) && !held.reaches(heldLimit) {
            open()
        }
    }

    /// Like ``add(_:)``, of committed batches that are not in segments.
    package func addBatches(_ bytes: Int) {
        batches.add(bytes)
        add(bytes)
    }

    /// Like ``add(_:)``, of responses.
    package func addResponses(_ bytes: Int) { add(responses.add(bytes)) }

    /// Requests do not count: they may wait for other nodes, whose requests wait for this one.
    package var isFullOfBatches: Bool { batches.reaches(batchesLimit) }

    /// While segments cannot be written nobody waits for room: no batch is taken in anyway, and
    /// what consumers ask for needs none.
    package func setStuck(_ isStuck: Bool) {
        stuck.add(isStuck ? 1 : -1, ordering: .relaxed)
        if isStuck { open() }
    }

    /// Whether some loop's segments cannot be written because their disk is full.
    package var isStuck: Bool { stuck.load(ordering: .relaxed) > 0 }

    /// Past the point where connections stop reading: requests in progress may not grow any more.
    package var isOverLimit: Bool { held.reaches(limit - overdrawnBytes) }

    package var isExhausted: Bool { held.reaches(heldLimit) && !isStuck }

    /// Returns at once while there is room; otherwise once there is.
    package func waitForCapacity() async {
        while isExhausted {
            await withUnsafeContinuation { continuation in
                gate.withLock { $0.append(continuation) }
                closed.store(true, ordering: .sequentiallyConsistent)
                // Room may have come between the look and the wait.
                if !isExhausted { open() }
            }
        }
    }

    private func open() {
        let waiting = gate.withLock { gate in
            closed.store(false, ordering: .sequentiallyConsistent)
            defer { gate = [] }
            return gate
        }
        for continuation in waiting { continuation.resume() }
    }

    // MARK: What arrives

    /// Where a request of that length is counted while it arrives.
    package func pool(for length: Int) -> ArrivalPool {
        length <= ordinaryLength ? ordinary : large
    }
}

/// A request that took too long to arrive while memory was short.
package struct SlowRequest: Error, CustomStringConvertible {

    package init() {}
    package var description: String { "a request arrives too slowly while memory is short" }
}

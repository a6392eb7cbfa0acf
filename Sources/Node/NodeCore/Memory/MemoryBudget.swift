import Platform
import Synchronization

/// One limit on the bytes that a node holds: requests in progress, batches not yet in segments, and
/// responses not yet sent.
///
/// At the limit connections stop reading, so that clients get back-pressure and nothing is dropped.
///
/// | account | counted | when it is full |
/// |---|---|---|
/// | held | whole requests until their response, batches until they are in segments | no connection reads a further request |
/// | batches | the batches among the held bytes | followers accept no entries |
/// | responses | the responses among the held bytes | fetches wait, stalled readers are closed: ``ResponsePool`` |
/// | arriving | the received bytes of requests too large for a connection's buffer | one request continues at a time: ``ArrivalPool`` |
///
/// A quarter of the memory is for arriving requests. Half of that is for requests larger than a
/// 32nd of all memory, so that slow senders of large requests leave the other half to others.
/// Another quarter, within the held bytes, is for responses. They are never counted as more than
/// that, so consumers cannot stop producers.
package final class MemoryBudget: Sendable {
    package let messages: MessageLimits
    package let responses: ResponsePool
    package let limit: Int
    /// At so many held bytes, connections stop reading.
    package let heldLimit: Int
    private let batchesLimit: Int
    private let ordinaryLength: Int
    private let ordinary: ArrivalPool
    private let large: ArrivalPool
    private let held: CreditCounter
    private let batches: CreditCounter
    private let closed = Atomic(false)
    /// The number of loops whose batches cannot be written to segments, and so stay in memory.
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

    // MARK: Held bytes

    package var heldBytes: Int { held.value + overdrawnBytes }

    private var overdrawnBytes: Int { max(0, responses.bytes - responses.limit) }

    /// Counts `bytes` more, or fewer when negative.
    package func add(_ bytes: Int) {
        // Sequentially consistent with a waiter's steps, or each side could miss the other's write.
        held.add(bytes)
        if bytes < 0 && closed.load(ordering: .sequentiallyConsistent) && !held.reaches(heldLimit) {
            open()
        }
    }

    /// Like ``add(_:)``, for committed batches that are not in segments.
    package func addBatches(_ bytes: Int) {
        batches.add(bytes)
        add(bytes)
    }

    /// Like ``add(_:)``, for responses.
    package func addResponses(_ bytes: Int) { add(responses.add(bytes)) }

    /// Whether batches alone fill the memory; requests do not count, since they may wait for other
    /// nodes whose requests wait for this one.
    package var isFullOfBatches: Bool { batches.reaches(batchesLimit) }

    /// Records whether a loop's segments cannot be written.
    ///
    /// Meanwhile no connection waits for memory: no batch is accepted anyway, and consumers'
    /// requests need none.
    package func setStuck(_ isStuck: Bool) {
        let loops = stuck.add(isStuck ? 1 : -1, ordering: .relaxed).newValue
        precondition(loops >= 0, "\(loops) loops are stuck")
        if isStuck { open() }
    }

    /// Whether some loop's segments cannot be written because their disk is full.
    package var isStuck: Bool { stuck.load(ordering: .relaxed) > 0 }

    /// Whether memory is past the point where connections stop reading, so that requests in
    /// progress must not grow.
    package var isOverLimit: Bool { held.reaches(limit - overdrawnBytes) }

    package var isExhausted: Bool { held.reaches(heldLimit) && !isStuck }

    /// Returns once memory is not exhausted, which may be at once.
    package func waitForCapacity() async {
        while isExhausted {
            await withUnsafeContinuation { continuation in
                gate.withLock { $0.append(continuation) }
                closed.store(true, ordering: .sequentiallyConsistent)
                // Memory may have been freed between the check and the registration.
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

    // MARK: Arriving requests

    /// The pool that counts a request of that length while it arrives.
    package func pool(for length: Int) -> ArrivalPool {
        length <= ordinaryLength ? ordinary : large
    }
}

/// A request that took too long to arrive while memory was short.
package struct SlowRequest: Error, CustomStringConvertible {

    package init() {}
    package var description: String { "a request arrives too slowly while memory is short" }
}

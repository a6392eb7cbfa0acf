import Bytes
import Synchronization

/// Counts the memory of responses over all connections, from the read of their records until the
/// socket has taken their last byte.
///
/// | in use | effect |
/// |---|---|
/// | any | a fetch reads at most half of what is free |
/// | three quarters: short | connections that have stopped reading are closed |
/// | all: full | fetches read no records; connections that read very slowly are closed |
/// | one and a half times: overdrawn | a large response of another kind closes its connection |
///
/// A response is counted once it exists, so each event loop can pass a threshold by one response.
package final class ResponsePool: Sendable {
    private static let leastShare = 64 << 10
    /// The memory that a woken fetch is expected to take: one batch of the default maximum size.
    private static let bytesPerWaiter = 1 << 20

    let limit: Int
    private let used = Atomic<Int>(0)
    private let waiting = Mutex<[Signal]>([])
    /// False only while `waiting` is empty; it lets a release skip the lock that all loops share.
    private let mayHaveWaiters = Atomic(false)

    init(limit: Int) { self.limit = limit }

    package var bytes: Int { used.load(ordering: .sequentiallyConsistent) }
    package var isShort: Bool { bytes >= limit - limit / 4 }
    package var isFull: Bool { bytes >= limit }
    package var isOverdrawn: Bool { bytes >= limit + limit / 2 }

    /// The bytes of records that a fetch may read now.
    package var share: Int { max(Self.leastShare, (limit - bytes) / 2) }

    /// Counts `count` bytes more, or fewer when negative; for ``MemoryBudget/addResponses(_:)``.
    ///
    /// - Returns: By how much the part within the limit has changed.
    func add(_ count: Int) -> Int {
        let (before, after) = used.add(count, ordering: .sequentiallyConsistent)
        if count < 0 && after < limit && mayHaveWaiters.load(ordering: .sequentiallyConsistent) {
            wake(1 + (limit - after) / Self.bytesPerWaiter)
        }
        return min(after, limit) - min(before, limit)
    }

    /// Fires `signal` once the pool is not full, in the order of the calls.
    package func notify(_ signal: Signal) {
        waiting.withLock {
            $0.append(signal)
            mayHaveWaiters.store(true, ordering: .sequentiallyConsistent)
        }
        // Memory may have been released before the signal was in the list.
        if !isFull { wake(1) }
    }

    package func forget(_ signal: Signal) { waiting.withLock { $0.removeAll { $0 === signal } } }

    private func wake(_ count: Int) {
        let woken = waiting.withLock { waiting -> [Signal] in
            if count >= waiting.count {
                mayHaveWaiters.store(false, ordering: .sequentiallyConsistent)
            }
            defer { waiting.removeFirst(min(count, waiting.count)) }
            return Array(waiting.prefix(count))
        }
        for signal in woken { signal.fire() }
    }
}

/// The records that a fetch has read, counted in the ``ResponsePool`` until its connection has
/// the response.
package final class RecordsCharge: Sendable {
    private let budget: MemoryBudget
    private let bytes = Atomic<Int>(0)

    package init(to budget: MemoryBudget) { self.budget = budget }

    package var pool: ResponsePool { budget.responses }
    package var byteCount: Int { bytes.load(ordering: .relaxed) }

    package func release(_ records: ByteRope) { add(bytes: -records.residentBytes) }

    package func releaseAll() { add(bytes: -byteCount) }

    /// Counts `count` bytes more, or fewer when negative.
    package func add(bytes count: Int) {
        guard count != 0 else { return }
        bytes.add(count, ordering: .relaxed)
        budget.addResponses(count)
    }
}

extension ByteRope {
    /// The memory that the rope keeps while it waits for a client; file pieces count only the pages
    /// that the socket has queued.
    package var residentBytes: Int {
        guard contiguous == nil else { return count }
        var inFiles = 0
        for case .file(let region) in pieces { inFiles += region.count }
        return count - inFiles + Swift.min(inFiles, ConnectionLimits.socketQueueBytes)
    }
}

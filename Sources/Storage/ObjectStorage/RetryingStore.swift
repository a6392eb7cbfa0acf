import Bytes
import Platform
import Synchronization

/// Repeats requests that found the store unavailable, counts them, and keeps the last failure.
///
/// All its attempts wait for the store's ``RequestPacer``.
package final class RetryingStore: ObjectStore {
    private enum Operation: String, CaseIterable { case put, get, list, delete }

    private struct State {
        var generator: SeededGenerator
        /// Per operation, the failure that no success has followed yet.
        var failures: [Operation: (error: ObjectStoreError, time: MonotonicTime)] = [:]
    }

    private static let firstBackoff = Nanoseconds.milliseconds(50)
    private static let longestBackoff = Nanoseconds.seconds(5)
    /// An operation that is not retried for this long no longer counts as failing.
    private static let failureLifetime = Nanoseconds.seconds(600)

    package let pacer: RequestPacer
    private let store: any ObjectStore
    private let attempts: Int
    private let timeLimit: Nanoseconds?
    private let loop: EventLoop
    private let counters: [Operation: (requests: Counter, failures: Counter)]
    private let throttled: Counter
    private let writtenBytes: Counter
    private let readBytes: Counter
    private let state: Mutex<State>

    /// No attempt starts later than `timeLimit` after its call; all users of a store share a `pacer`.
    package init(
        _ store: any ObjectStore,
        attempts: Int,
        timeLimit: Nanoseconds? = nil,
        pacer: RequestPacer? = nil,
        loop: EventLoop,
        generator: SeededGenerator,
        metrics: MetricsRegistry
    ) {
        self.store = store
        self.attempts = attempts
        self.timeLimit = timeLimit
        self.pacer = pacer ?? RequestPacer(loop: loop)
        self.loop = loop
        state = Mutex(State(generator: generator))
        var counters: [Operation: (requests: Counter, failures: Counter)] = [:]
        for operation in Operation.allCases {
            counters[operation] = (
                metrics.counter(
                    "chronik_object_store_requests_total",
                    "Requests sent to the object store, retries included.",
                    labels: ["operation": operation.rawValue]
                ),
                metrics.counter(
                    "chronik_object_store_failures_total",
                    "Requests to the object store that failed.",
                    labels: ["operation": operation.rawValue]
                )
            )
        }
        self.counters = counters
        throttled = metrics.counter(
            "chronik_object_store_throttled_total",
            "Requests to which the object store responded that it wants fewer."
        )
        writtenBytes = metrics.counter(
            "chronik_object_store_written_bytes_total",
            "Bytes of objects that the store has accepted."
        )
        readBytes = metrics.counter(
            "chronik_object_store_read_bytes_total",
            "Bytes read from the object store."
        )
    }

    package var url: String { store.url }

    /// Why the store does not work; `nil` if the last request of each kind succeeded.
    package var failure: ObjectStoreError? {
        let oldest = loop.clock.monotonic - Self.failureLifetime
        return state.withLock { state in
            Operation.allCases.compactMap { state.failures[$0] }.first { $0.time > oldest }?.error
        }
    }

    /// A conditional write also succeeds if the object has this body: a response may have been lost.
    package func put(
        _ key: String,
        _ body: ByteSlice,
        checksum: UInt32,
        _ condition: PutCondition
    ) async throws(ObjectStoreError) {
        do {
            try await retry(.put) { () async throws(ObjectStoreError) in
                try await store.put(key, body, checksum: checksum, condition)
            }
            writtenBytes.increment(by: body.count)
        } catch {
            guard error.reason == .alreadyExists, try await holds(body, at: key) else {
                throw error
            }
        }
    }

    private func holds(_ body: ByteSlice, at key: String) async throws(ObjectStoreError) -> Bool {
        do {
            return try await get(key, .whole(limit: body.count)) == body
        } catch {
            guard error.reason == .damaged else { throw error }
            return false
        }
    }

    package func get(_ key: String, _ part: ObjectPart) async throws(ObjectStoreError) -> ByteSlice
    {
        let bytes = try await retry(.get) { () async throws(ObjectStoreError) in
            try await store.get(key, part)
        }
        readBytes.increment(by: bytes.count)
        return bytes
    }

    package func list(
        prefix: String,
        after token: String?
    ) async throws(ObjectStoreError) -> ObjectPage {
        try await retry(.list) { () async throws(ObjectStoreError) in
            try await store.list(prefix: prefix, after: token)
        }
    }

    package func delete(_ keys: [String]) async throws(ObjectStoreError) -> [ObjectStoreError] {
        try await retry(.delete, throttling: { $0.first { $0.reason == .throttled } }) {
            () async throws(ObjectStoreError) -> [ObjectStoreError] in
            try await store.delete(keys)
        }
    }

    /// `throttling` finds the store's request for fewer requests in a result.
    private func retry<T>(
        _ operation: Operation,
        throttling: (T) -> ObjectStoreError? = { _ in nil },
        _ request: () async throws(ObjectStoreError) -> T
    ) async throws(ObjectStoreError) -> T {
        var (attempt, backoff) = (1, Self.firstBackoff)
        let deadline = timeLimit.map { loop.clock.monotonic + $0 }
        while true {
            let start = try await pacer.admit(by: deadline)
            let pause: Nanoseconds
            counters[operation]?.requests.increment()
            do {
                let result = try await request()
                pace(after: throttling(result), ofRequestAt: start)
                record(nil, of: operation)
                return result
            } catch {
                // These are responses of a store that works.
                let isResponse = [.notFound, .alreadyExists, .damaged].contains(error.reason)
                if !isResponse { counters[operation]?.failures.increment() }
                if isResponse || error.reason == .throttled {
                    pace(after: isResponse ? nil : error, ofRequestAt: start)
                }
                let jitter = state.withLock { [backoff] in $0.generator.below(Int(backoff.rawValue))
                }
                pause = backoff / 2 + Nanoseconds(Int64(jitter))
                guard error.isTransient, attempt < attempts,
                    loop.clock.monotonic + pause < deadline ?? .max
                else {
                    record(isResponse ? nil : error, of: operation)
                    throw error
                }
            }
            await loop.sleep(for: pause)
            (attempt, backoff) = (attempt + 1, min(2 * backoff, Self.longestBackoff))
        }
    }

    private func pace(after throttling: ObjectStoreError?, ofRequestAt start: MonotonicTime) {
        guard let throttling else { return pacer.speedUp() }
        throttled.increment()
        pacer.slowDown(for: throttling, ofRequestAt: start)
    }

    private func record(_ error: ObjectStoreError?, of operation: Operation) {
        let now = loop.clock.monotonic
        state.withLock { $0.failures[operation] = error.map { ($0, now) } }
    }
}

extension ObjectSource {
    /// All objects under a prefix, sorted by key; more than `limit` are an error.
    package func listAll(
        prefix: String,
        limit: Int
    ) async throws(ObjectStoreError) -> [ObjectPage.Entry] {
        var entries: [ObjectPage.Entry] = []
        var token: String?
        // Pages may be empty, so they are limited too.
        for _ in 0...limit {
            let page = try await list(prefix: prefix, after: token)
            entries += page.entries
            token = page.nextToken
            guard entries.count <= limit else { break }
            if token == nil { return entries.sorted { $0.key < $1.key } }
        }
        throw error(
            .damaged,
            prefix,
            "more than \(limit) objects; remove the objects of other programs"
        )
    }
}

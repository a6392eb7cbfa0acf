import Bytes
import ClusterMetadata
import Cryptography
import LogStorage
import NodeCore
import ObjectStorage
import Platform
import Raft
import RaftRuntime
import Synchronization

/// Why an object was not written or read; the reason names the remedy if there is one.
struct TransferFailure: Error {
    let reason: String
}

/// Writes and reads the objects of windows, each with one attempt and a timeout.
final class ReplicationStore: Sendable {
    let bucket: Bucket
    private let settings: BucketReplicationSettings
    /// Not the bucket's own: a retry or a check of the prefix would take longer than the timeout.
    private let store: RetryingStore
    private let memory: ObjectMemory
    private let loop: EventLoop
    /// Encrypts and decrypts.
    private let worker: Worker
    private let random: SecureRandom
    private let writer: UInt64
    private let objects: Counter

    init(
        _ store: any ObjectStore,
        of bucket: Bucket,
        settings: BucketReplicationSettings,
        budget: MemoryBudget,
        on platform: any HostPlatform,
        metrics: MetricsRegistry
    ) {
        self.bucket = bucket
        self.settings = settings
        var generator = platform.makeGenerator()
        writer = generator.next()
        loop = platform.loops[0]
        self.store = RetryingStore(
            store,
            attempts: 1,
            loop: loop,
            generator: generator,
            metrics: metrics
        )
        memory = ObjectMemory(budget)
        worker = platform.makeWorker(name: "replication")
        worker.reuseLargeBuffers()
        random = SecureRandom(platform)
        objects = metrics.counter(
            "chronik_bucket_replication_objects_total",
            "Objects that this node has written for followers in other racks."
        )
    }

    /// Writes a window's object, and returns a notice per follower; `nil` if it would be too small.
    ///
    /// A follower without appends has a notice without pieces.
    func write(
        _ appends: [[GroupAppend]],
        window: UInt64
    ) async throws(TransferFailure) -> [ObjectNotice]? {
        let layout = await worker.run { ObjectLayout(appends) }
        guard layout.size >= max(1, settings.minObjectBytes) else { return nil }
        guard bucket.ownership.isConfirmed else {
            throw TransferFailure(
                reason: bucket.failure.map { "\($0)" }
                    ?? "the object store's prefix is not yet confirmed as this cluster's"
            )
        }
        let reservation = try ObjectMemory.Reservation(layout.size, in: memory)
        let key = random.bytes(GCMCipher.keyBytes)
        let (body, notices) = await worker.run { [writer] in
            let notices = appends.map {
                ObjectNotice(
                    writer: writer,
                    window: window,
                    cipherKey: key,
                    pieces: $0.map(layout.piece)
                )
            }
            return (ObjectBody(layout.encrypt(with: key)), notices)
        }
        let name = ObjectNotice.objectKey(writer: writer, window: window)
        try await withTimeout(of: "PUT") { [store] () async throws(TransferFailure) in
            defer { withExtendedLifetime(reservation) {} }
            do throws(ObjectStoreError) {
                try await store.put(name, body.bytes, checksum: body.checksum, .unverified)
            } catch {
                throw TransferFailure(reason: "\(error)")
            }
        }
        objects.increment()
        return notices
    }

    /// Reads and authenticates a follower's appends.
    func read(
        _ notice: ObjectNotice,
        from leader: ReplicaID,
        to follower: ReplicaID
    ) async throws(TransferFailure) -> [GroupMessage] {
        let ranges = notice.ranges
        let bytes = (ranges + notice.pieces.map(\.range)).reduce(0) { $0 + $1.count }
        let reservation = try ObjectMemory.Reservation(bytes, in: memory)
        defer { withExtendedLifetime(reservation) {} }
        let parts = try await withTimeout(of: "GET") { [self] () async throws(TransferFailure) in
            defer { withExtendedLifetime(reservation) {} }
            return try await get(ranges, of: notice.objectKey)
        }
        let pieces = ReceivedPieces(notice, parts: parts)
        let messages = await worker.run { pieces?.decrypt(from: leader, to: follower) }
        guard let messages else {
            CoverageMark.replicationObjectRefused.hit()
            let error = store.error(.damaged, notice.objectKey, "the object was altered")
            throw TransferFailure(reason: "\(error)")
        }
        return messages
    }

    private func get(
        _ ranges: [Range<Int>],
        of key: String
    ) async throws(TransferFailure) -> [(offset: Int, bytes: ByteSlice)] {
        let results = await loop.mapInTasks(ranges) {
            [store] range -> Result<ByteSlice, TransferFailure> in
            do throws(ObjectStoreError) {
                return .success(try await store.get(key, .range(range)))
            } catch {
                let remedy = error.reason == .notFound ? "; all nodes need the same store" : ""
                return .failure(TransferFailure(reason: "\(error)\(remedy)"))
            }
        }
        return try zip(ranges, results).map { (range, result) throws(TransferFailure) in
            (range.lowerBound, try result.get())
        }
    }

    /// A request cannot be cancelled, so after the timeout `body` goes on and keeps its memory.
    private func withTimeout<Value: Sendable>(
        of request: String,
        _ body: @escaping @Sendable () async throws(TransferFailure) -> Value
    ) async throws(TransferFailure) -> Value {
        let first = FirstResult<Result<Value, TransferFailure>>()
        let timer = loop.schedule(after: settings.timeout) { [settings] in
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .storeAwaited { return }
            #endif
            let reason =
                "a \(request) took more than \(settings.timeoutMilliseconds) ms; check the object store"
            first.offer(.failure(TransferFailure(reason: reason)))
        }
        defer { timer.cancel() }
        Task.immediate(executorPreference: loop) {
            do throws(TransferFailure) {
                first.offer(.success(try await body()))
            } catch {
                first.offer(.failure(error))
            }
        }
        return try await first.value().get()
    }
}

/// Keeps the first of several results for one waiting task.
private final class FirstResult<Value: Sendable>: Sendable {
    private let result = Mutex<Value?>(nil)
    private let signal = Signal()

    func offer(_ value: Value) {
        result.withLock { $0 = $0 ?? value }
        signal.fire()
    }

    func value() async -> Value {
        while true {
            await signal.wait()
            if let value = result.withLock({ $0 }) { return value }
        }
    }
}

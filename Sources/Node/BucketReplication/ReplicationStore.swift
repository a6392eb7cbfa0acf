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

/// Writes and reads the objects of windows, each within a timeout.
final class ReplicationStore: Sendable {
    /// A surcharge is named for this long after the node's last object.
    private static let surchargeLifetime = Nanoseconds.seconds(600)

    let bucket: Bucket
    /// The store of `replication.bucket.url`, for requests without a timeout.
    let own: RetryingStore?
    private let underlying: any ObjectStore
    private let lastUse = Mutex<MonotonicTime?>(nil)
    private let settings: BucketReplicationSettings
    /// Not the bucket's own: its retries or a check of the prefix would take longer than the timeout.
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
        let loop = platform.loops[0]
        self.loop = loop
        let own = settings.store.map {
            RetryingStore(
                $0,
                attempts: 4,
                loop: loop,
                generator: platform.makeGenerator(),
                metrics: metrics
            )
        }
        self.own = own
        underlying = settings.store ?? store
        self.store = RetryingStore(
            settings.store ?? store,
            attempts: 3,
            timeLimit: settings.timeout,
            pacer: own?.pacer ?? bucket.pacer,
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

    /// Why the store is the wrong one for these objects, with the remedy; `nil` if it is not in use.
    var surcharge: String? {
        guard let last = lastUse.withLock({ $0 }),
            loop.clock.monotonic - last < Self.surchargeLifetime,
            let surcharge = underlying.surcharge(under: ObjectNotice.prefix)
        else { return nil }
        return "replication writes each byte to \(store.url), which \(surcharge); set"
            + " replication.bucket.url to a bucket that has never had versioning, in the standard class"
    }

    /// It omits the object's key, so that a lasting failure keeps one reason.
    private func describe(_ error: ObjectStoreError) -> String { "\(store.url): \(error.detail)" }

    /// Writes a window's object, and returns a notice per follower; `nil` if it would be too small.
    ///
    /// A follower without appends has a notice without pieces.
    func write(
        _ appends: [[GroupAppend]],
        window: UInt64
    ) async throws(TransferFailure) -> [ObjectNotice]? {
        let layout = await worker.run { ObjectLayout(appends) }
        guard layout.size >= max(1, settings.minObjectBytes) else { return nil }
        guard own != nil || bucket.ownership.isConfirmed else {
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
        try await withTimeout(of: "PUT") { [self] () async throws(TransferFailure) in
            defer { withExtendedLifetime(reservation) {} }
            do throws(ObjectStoreError) {
                try await store.put(name, body.bytes, checksum: body.checksum, .unverified)
            } catch {
                throw TransferFailure(reason: describe(error))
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
            throw TransferFailure(reason: "\(store.url): an object was altered")
        }
        return messages
    }

    private func get(
        _ ranges: [Range<Int>],
        of key: String
    ) async throws(TransferFailure) -> [(offset: Int, bytes: ByteSlice)] {
        let results = await loop.mapInTasks(ranges) {
            [self] range -> Result<ByteSlice, TransferFailure> in
            do throws(ObjectStoreError) {
                return .success(try await store.get(key, .range(range)))
            } catch {
                let remedy = error.reason == .notFound ? "; all nodes need the same store" : ""
                return .failure(TransferFailure(reason: describe(error) + remedy))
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
        lastUse.withLock { $0 = loop.clock.monotonic }
        let first = FirstResult<Result<Value, TransferFailure>>()
        let timer = loop.schedule(in: settings.timeout) { [settings] in
            #if CHRONIK_PLANT
            if PlantedMistake.inForce == .storeAwaited { return }
            #endif
            let reason =
                "a \(request) took more than \(settings.timeoutMilliseconds) ms; check the object"
                + " store, or raise replication.bucket.timeout.ms"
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

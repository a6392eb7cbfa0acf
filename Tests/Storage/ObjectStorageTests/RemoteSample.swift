import Bytes
import KafkaProtocol
import LogStorage
import ObjectStorage
import Platform
import Simulator
import TestSupport
import Testing

/// A partition's extents in a simulated store, and a reader for them.
final class RemoteSample: @unchecked Sendable {
    /// Counts the requests that are in flight at once.
    private final class Meter: ObjectSource, @unchecked Sendable {
        let store: SimulatedObjectStore
        var inFlight = 0
        var mostInFlight = 0

        init(_ store: SimulatedObjectStore) { self.store = store }

        var url: String { store.url }

        func get(_ key: String, _ part: ObjectPart) async throws(ObjectStoreError) -> ByteSlice {
            inFlight += 1
            mostInFlight = max(mostInFlight, inFlight)
            defer { inFlight -= 1 }
            return try await store.get(key, part)
        }

        func list(prefix: String, after token: String?) async throws(ObjectStoreError) -> ObjectPage
        {
            try await store.list(prefix: prefix, after: token)
        }
    }

    let world: StoreWorld
    let reader: RemoteReader
    let blockBytes: Int
    var extents: [RemoteExtent] = []
    private(set) var batches: [RecordBatch] = []
    private(set) var mostCachedBytes = 0
    private let meter: Meter
    private var objects: UInt64 = 0

    init(cacheBytes: Int = 4 << 20, blockBytes: Int = 4 << 10, seed: UInt64 = 1) {
        world = StoreWorld(seed: seed)
        meter = Meter(world.store)
        self.blockBytes = blockBytes
        reader = RemoteReader(
            meter,
            cacheBytes: cacheBytes,
            blockBytes: blockBytes,
            loop: world.platform.loops[0],
            worker: world.platform.makeWorker(name: "remote-reads"),
            metrics: MetricsRegistry()
        )
    }

    var store: SimulatedObjectStore { world.store }
    var mostInFlight: Int { meter.mostInFlight }
    var end: Offset { extents.last?.offsets.upperBound ?? .zero }

    /// One record per timestamp.
    static func batch(at offset: Offset, bytes: Int = 950, times: [Int64] = [0]) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: times[0])
        let value = ByteSlice([UInt8](repeating: UInt8(offset.rawValue % 251), count: bytes))
        for time in times { builder.append(key: nil, value: value, timestamp: time) }
        let batch = builder.finish()
        batch.assign(baseOffset: offset, leaderEpoch: LeaderEpoch(1))
        return batch
    }

    /// Puts an extent into an object of its own, behind another partition's.
    func store(_ batches: [RecordBatch]) -> RemoteExtent {
        objects += 1
        let name = ObjectName(incarnation: 1, writer: 1, sequence: objects)
        var builder = ObjectBuilder(name: name, blockBytes: blockBytes)
        _ = builder.add([Self.batch(at: .zero, bytes: 7)], uploaded: 0)
        let extent = builder.add(batches, uploaded: 0)
        store.objects[name.key] = builder.finish().bytes
        return extent
    }

    func append(_ batches: [RecordBatch]) {
        extents.append(store(batches))
        self.batches += batches.filter { !$0.isGap }
    }

    /// Batches of one record and about 1 KiB.
    func append(extents count: Int, of batches: Int, bytes: Int = 950) {
        for _ in 0..<count {
            append((0..<Int64(batches)).map { Self.batch(at: end + $0, bytes: bytes) })
        }
    }

    func key(ofExtent number: Int) -> String { extents[number].content?.object.key ?? "" }

    func read(
        _ offsets: Range<Offset>,
        maxBytes: Int = 3_000,
        minOneBatch: Bool = true,
        stream: UInt64 = 1,
        waits: Bool = false
    ) -> RemoteFetch.Outcome {
        defer { mostCachedBytes = max(mostCachedBytes, reader.cachedBytes) }
        return reader.read(
            RemoteFetch(
                extents.drop { $0.offsets.upperBound <= offsets.lowerBound },
                offsets: offsets,
                epochs: LeaderEpochs(),
                maxBytes: maxBytes,
                minOneBatch: minOneBatch,
                stream: stream,
                waits: waits
            )
        )
    }

    /// Waits for downloads as a fetch does.
    func fetch(
        _ offsets: Range<Offset>,
        maxBytes: Int = 3_000,
        minOneBatch: Bool = true,
        stream: UInt64 = 1
    ) async throws(ObjectStoreError) -> (records: ByteRope, end: Offset) {
        var waits = false
        while true {
            switch read(
                offsets,
                maxBytes: maxBytes,
                minOneBatch: minOneBatch,
                stream: stream,
                waits: waits
            ) {
            case .records(let found): return (found.records, found.end)
            case .failed(let error): throw error
            case .pending where !waits: waits = true
            case .pending(let download):
                await withUnsafeContinuation { (continuation: UnsafeContinuation<Void, Never>) in
                    _ = download.notify { continuation.resume() }
                }
            }
        }
    }

    /// Fetches to the end or to the first error.
    func consume(
        _ offsets: Range<Offset>,
        maxBytes: Int = 3_000,
        stream: UInt64 = 1
    ) async -> (batches: [RecordBatch], error: ObjectStoreError?) {
        var (found, next) = ([RecordBatch](), offsets.lowerBound)
        while next < offsets.upperBound {
            do {
                let read = try await fetch(
                    next..<offsets.upperBound,
                    maxBytes: maxBytes,
                    stream: stream
                )
                let batches = Self.batches(in: read.records)
                guard read.end > next, batches.last?.nextOffset == read.end else {
                    Issue.record("a fetch from \(next) ends at \(read.end)")
                    break
                }
                expectTrue(batches.count == 1 || read.records.count <= maxBytes)
                found += batches
                next = read.end
            } catch {
                return (found, error)
            }
        }
        return (found, nil)
    }

    func consumeAll() throws -> (batches: [RecordBatch], error: ObjectStoreError?) {
        try world.run { await self.consume(.zero..<self.end) }
    }

    static func batches(in records: ByteRope) -> [RecordBatch] {
        var (batches, rest) = ([RecordBatch](), records.joined() ?? ByteSlice())
        while let batch = try? RecordBatch.framed(rest) {
            batches.append(batch)
            rest = rest.dropFirst(batch.bytes.count)
        }
        #expect(rest.isEmpty)
        return batches
    }

    func wait(seconds: Int64) throws {
        try world.run { await self.world.platform.loops[0].sleep(nanoseconds: .seconds(seconds)) }
    }
}

import Bytes
import ClusterMetadata
import Compression
import KafkaProtocol
import Platform
import Testing

@testable import LogStorage
@testable import ShareDelivery

/// A queue with a log in memory, whose updates are committed when the test says so.
struct QueueRig {
    var batches: [RecordBatch] = []
    var aborted: [AbortedTransaction] = []
    var progress = ShareProgress(stateEpoch: 1, start: 0)
    var queue: ShareQueue
    var now = ClockReading(clusterTime: 1_000_000, monotonic: 0)
    var compactedEnd: Offset = 0
    private(set) var end: Offset = 0
    /// The offsets that all reads have covered.
    private(set) var readCount: Int64 = 0

    init(_ configure: (inout ShareGroupConfiguration) -> Void = { _ in }) {
        var configuration = ShareGroupConfiguration()
        configure(&configuration)
        let limits = QueueLimits(
            records: configuration.maxRecordLocks + 20_000,
            waiting: 20_000,
            deliverable: configuration.maxRecordLocks,
            cacheBytes: .max
        )
        queue = ShareQueue(progress, configuration, limits)
    }

    mutating func limit(records: Int, waiting: Int) {
        (queue.limits.records, queue.limits.waiting) = (records, waiting)
    }

    var waitingCount: Int64 { queue.waiting(progress, now: now).count(before: end) }

    /// One batch; a job without a due time has no header.
    mutating func append(jobs: [(key: String?, due: ClusterTime?)]) {
        var builder = RecordBatchBuilder(baseTimestamp: now.clusterTime.rawValue)
        for (key, due) in jobs {
            let headers: [(key: String, value: ByteSlice?)] =
                due.map { [("due", ByteSlice("\($0)"))] } ?? []
            builder.append(key: key.map { ByteSlice($0) }, value: nil, headers: headers)
        }
        append(builder.finish())
    }

    mutating func append(
        keys: [String?],
        valueBytes: Int = 20,
        headers: [(key: String, value: ByteSlice?)] = [],
        codec: Codec = .none,
        producer: Int64? = nil
    ) {
        var builder = RecordBatchBuilder(baseTimestamp: now.clusterTime.rawValue)
        if let producer { (builder.producerID, builder.kind) = (producer, .transactional) }
        let value = ByteSlice([UInt8](repeating: 7, count: valueBytes))
        for key in keys {
            builder.append(key: key.map { ByteSlice($0) }, value: value, headers: headers)
        }
        append(codec == .none ? builder.finish() : builder.finish(compressedBy: Compressor(codec)))
    }

    mutating func append(count: Int, valueBytes: Int = 20) {
        append(keys: Array(repeating: nil, count: count), valueBytes: valueBytes)
    }

    mutating func append(_ batch: RecordBatch) {
        batch.assign(baseOffset: end, leaderEpoch: LeaderEpoch(1))
        batches.append(batch)
        end = batch.nextOffset
    }

    /// At most four batches, as a read of a log is limited.
    func excerpt(of offsets: Range<Offset>) -> LogExcerpt {
        let read = batches[batches.firstPosition { $0.offsets.upperBound > offsets.lowerBound }...]
            .prefix(4)
        let bytes = ByteSlice(read.flatMap(\.bytes.array))
        let end = read.last?.offsets.upperBound ?? end
        var excerpt = LogExcerpt(bytes, offsets: offsets.lowerBound..<end, aborted: aborted)
        excerpt.end(at: offsets.upperBound)
        let fields = RecordIndex.Fields(queue.configuration)
        if excerpt.needsIndex(for: fields) { excerpt.index(fields, with: RecordDecoder()) }
        return excerpt
    }

    mutating func nextRead() -> Range<Offset>? { queue.nextRead(progress, end: end, now: now) }

    mutating func finishRead(of offsets: Range<Offset>) {
        let excerpt = excerpt(of: offsets)
        readCount += excerpt.offsets.length
        queue.admit(excerpt, progress, compactedEnd: compactedEnd, now: now)
    }

    mutating func read() {
        for _ in 0..<100_000 {
            guard let offsets = nextRead() else { return }
            finishRead(of: offsets)
        }
        Issue.record("the reads do not end")
    }

    /// Accepts all that is delivered, until nothing is.
    mutating func drain() throws -> [Offset] {
        var accepted: [Offset] = []
        while true {
            let delivery = fetch()
            guard delivery.recordCount > 0 || queue.hasUpdates else { return accepted }
            try queue.acknowledge(
                delivery.acquired.map { .init($0.offsets, .accept) },
                by: 1,
                now: now
            )
            commit()
            accepted += delivery.offsets
        }
    }

    mutating func commit() {
        while queue.hasUpdates { commit(queue.takeUpdates()) }
    }

    /// Through the encoding, which refuses updates that overlap.
    mutating func commit(_ updates: [ShareUpdate]) {
        var out = ByteWriter()
        out.write(updates)
        var reader = ByteReader(out.finishContiguous())
        progress.apply((try? reader.readShareUpdates()) ?? { preconditionFailure("\(updates)") }())
        queue.committed(updates, now: now)
    }

    mutating func fetch(
        by owner: UInt32 = 1,
        records: Int = 500,
        bytes: Int = .max,
        isStrict: Bool = true
    ) -> Delivery {
        read()
        var limits = DeliveryLimits(records: records, bytes: bytes, isStrict: isStrict)
        return queue.acquire(for: owner, &limits, now: now)
    }

    mutating func acknowledge(
        _ offsets: Range<Offset>,
        _ kind: Acknowledgement.Kind,
        by owner: UInt32 = 1
    ) throws {
        try queue.acknowledge([Acknowledgement(offsets, kind)], by: owner, now: now)
        commit()
    }

    mutating func advance(_ milliseconds: Milliseconds) {
        now = ClockReading(
            clusterTime: now.clusterTime + milliseconds,
            monotonic: now.monotonic + milliseconds
        )
        queue.advance(to: now)
        commit()
    }

    mutating func failOver() { queue = ShareQueue(progress, queue.configuration, queue.limits) }
}

extension Delivery {
    var offsets: [Offset] { acquired.flatMap(\.offsets) }

    var deliveries: [Int16] {
        acquired.flatMap { range in range.offsets.map { _ in range.deliveries } }
    }

    /// The records in its batches, which must be intact.
    func records() throws -> [Record] {
        var (rest, records) = (batches.joined() ?? ByteSlice(), [Record]())
        while !rest.isEmpty {
            let batch = try RecordBatch.framed(rest)
            guard batch.isIntact else {
                throw InvalidBatch.checksum(found: 0, stated: batch.checksum)
            }
            records += try batch.records()
            rest = rest.dropFirst(batch.bytes.count)
        }
        return records
    }
}

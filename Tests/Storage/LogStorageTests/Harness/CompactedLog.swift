import Bytes
import Compression
import KafkaProtocol
import Platform
import Simulator
import Testing

@testable import LogStorage

/// A log on a simulated disk that is cleaned step by step, and every record it was ever given.
final class CompactedLog: CleaningHost {
    let disk: SimulatedFileSystem
    private let simulation: Simulation
    private let configuration: LogConfiguration
    private(set) var log: PartitionLog
    private(set) var history: [Record] = []
    private(set) var steps = 0
    /// Called before each step of a pass.
    var beforeStep: () throws -> Void = {}
    var now: ClusterTime = 10_000

    init(seed: UInt64 = 1, segmentBytes: Int = 1 << 20, retention: Milliseconds = -1) throws {
        simulation = Simulation(seed: seed)
        disk = SimulatedFileSystem(simulation)
        configuration = LogConfiguration(
            segmentBytes: segmentBytes,
            indexIntervalBytes: 128,
            retentionMilliseconds: retention
        )
        log = try Self.open(disk, configuration)
    }

    deinit { log.discard() }

    private static func open(
        _ disk: FileSystem,
        _ configuration: LogConfiguration
    ) throws -> PartitionLog {
        let log = try PartitionLog.open(
            directory: LogFixture.claimed("/data/topics/changelog-0", disk),
            configuration: configuration,
            cache: TailCache(budget: 64 << 20)
        )
        try log.leftovers.removeExplained(disk)
        return log
    }

    /// Opens what a power cut has left.
    func restart() throws {
        log.discard()
        if disk.isOn { disk.cutPower() }
        disk.powerOn()
        disk.changesUntilPowerCut = .max
        log = try Self.open(disk, configuration)
    }

    var state: CompactionState { CompactionState(log.sections) }

    // MARK: Writing

    static func batch(
        _ records: [(key: String?, value: String?)],
        _ compressor: Compressor = Compressor(.none),
        producer: (id: Int64, sequence: Int32)? = nil
    ) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: 1_000)
        if let producer {
            (builder.producerID, builder.baseSequence) = producer
            builder.producerEpoch = 0
        }
        for (key, value) in records {
            builder.append(key: key.map { ByteSlice($0) }, value: value.map { ByteSlice($0) })
        }
        return builder.finish(compressedBy: compressor)
    }

    func append(_ batch: RecordBatch) {
        let epoch = LeaderEpoch(1)
        batch.assign(baseOffset: log.logEndOffset, leaderEpoch: epoch)
        log.append(batch: batch, raftIndex: log.appliedRaftIndex + 1, term: epoch, now: now)
        history += (try? batch.records()) ?? []
    }

    func put(_ key: String?, _ value: String?) { append(Self.batch([(key, value)])) }

    /// Flushes; later batches go to a new segment.
    func roll() {
        flush()
        log.sealNewestSegment()
    }

    /// Applies a leader's decision, with the log's end for `upTo` unless it is given.
    func decide(upTo: Int64? = nil, dropBefore: Int64 = 0) {
        var state = state
        let command = CompactionCommand(
            upTo: upTo.map { Offset($0) } ?? log.logEndOffset,
            dropBefore: Offset(dropBefore),
            cleanEverywhere: Offset(dropBefore),
            time: now
        )
        state.apply(command, logEnd: log.logEndOffset)
        state.store(in: &log.sections)
    }

    /// Runs passes until the decisions are carried out; returns what each has done.
    @discardableResult
    func clean(keyMapBytes: Int = 1 << 16) async throws -> [CleaningCounts] {
        var passes: [CleaningCounts] = []
        while state.needsCleaning {
            try #require(passes.count <= history.count + 1, "the cleaner makes no progress")
            var pass = CleaningPass(log, keyMapBytes: keyMapBytes, host: self)
            passes.append(try await pass.run())
        }
        return passes
    }

    // MARK: The host

    func perform(_ step: @escaping @Sendable () throws -> Int) throws {
        steps += 1
        try beforeStep()
        _ = try step()
    }

    /// Nothing else works on the log, so waiting could not help.
    func pause() throws(CleaningInterrupted) { throw CleaningInterrupted() }

    func flush() {
        guard let work = log.beginFlush(now: now, membership: ByteSlice()) else { return }
        try? log.finishFlush(work.perform())
    }

    // MARK: Reading

    /// What a consumer is sent from the log's start to its end, in fetches of `maxBytes`.
    func fetched(maxBytes: Int = 1 << 20) throws -> [RecordBatch] {
        var (next, batches) = (log.logStartOffset, [RecordBatch]())
        while next < log.logEndOffset {
            var rest: ByteSlice
            switch log.read(from: next, maxBytes: maxBytes, minOneBatch: true) {
            case .bytes(let found): rest = try LogFixture.contents(of: found.records)
            case .cold(let read): rest = try LogFixture.contents(of: read.perform().records)
            case .offsetOutOfRange: rest = ByteSlice()
            }
            try #require(!rest.isEmpty, "a consumer is stuck at offset \(next)")
            while !rest.isEmpty {
                let batch = try RecordBatch.framed(rest)
                try #require(batch.isIntact && batch.nextOffset > next)
                batches.append(batch)
                next = batch.nextOffset
                rest = rest.dropFirst(batch.bytes.count)
            }
        }
        return batches
    }

    func records() throws -> [Record] { try fetched().flatMap { (try? $0.records()) ?? [] } }

    func offsets() throws -> [Int64] { try records().map(\.offset.rawValue) }

    /// The model: what survives the decisions so far, by the records alone.
    var survivors: [Record] {
        let state = state
        var newest: [[UInt8]: Offset] = [:]
        for record in history where record.offset < state.upTo {
            if let key = record.key { newest[key.array] = record.offset }
        }
        return history.filter { record in
            guard let key = record.key, record.offset < state.upTo else { return true }
            return newest[key.array] == record.offset
                && (record.value != nil || record.offset >= state.dropBefore)
        }
    }

    /// The table that a consumer of these records ends with.
    static func table(_ records: [Record]) -> [[UInt8]: [UInt8]] {
        var table: [[UInt8]: [UInt8]] = [:]
        for record in records {
            if let key = record.key { table[key.array] = record.value?.array }
        }
        return table
    }
}

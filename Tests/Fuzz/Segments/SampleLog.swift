import Bytes
import Compression
import FuzzDriver
import KafkaProtocol
import Platform
import Simulator

@testable import LogStorage

/// A small flushed log on a disk of its own; the same count of batches gives the same batches.
final class SampleLog {
    static let now: ClusterTime = 1_000_000
    static let configuration = LogConfiguration(segmentBytes: 700, indexIntervalBytes: 150)

    let disk = SimulatedFileSystem(Simulation(seed: 1))
    let directory: ClaimedDirectory
    private(set) var log: PartitionLog
    private(set) var batches: [RecordBatch] = []

    init(batches count: Int) {
        let directory = ClaimedDirectory(
            PartitionDirectory(path: "/topics/t-0", files: disk),
            topicID: "t"
        )
        self.directory = directory
        log = Self.open(directory)
        for n in 0..<count { append(Self.batch(n), term: LeaderEpoch(Int32(1 + n / 5))) }
        log.requireCheckpoint()
        require(flush(), "the sample log cannot be flushed")
    }

    deinit { log.discard() }

    private static func open(_ directory: ClaimedDirectory) -> PartitionLog {
        do {
            return try PartitionLog.open(
                directory: directory,
                configuration: configuration,
                cache: TailCache(budget: 1 << 20)
            )
        } catch {
            finding("a log with a valid checkpoint does not open: \(error)")
        }
    }

    func reopen() {
        log.discard()
        log = Self.open(directory)
    }

    /// Three records, of which the second is a tombstone.
    static func batch(_ number: Int, codec: Codec = .none) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: 1_000 * Int64(number))
        builder.producerID = 7
        builder.producerEpoch = 0
        builder.baseSequence = Int32(3 * number)
        for n in 0..<3 {
            builder.append(key: ByteSlice("key \(n)"), value: n == 1 ? nil : ByteSlice("value"))
        }
        return builder.finish(compressedBy: Compressor(codec))
    }

    func append(_ batch: RecordBatch, term: LeaderEpoch) {
        batch.assign(baseOffset: log.logEndOffset, leaderEpoch: term)
        log.append(batch: batch, raftIndex: log.appliedRaftIndex + 1, term: term, now: Self.now)
        batches.append(batch)
    }

    /// Returns whether it succeeded.
    func flush() -> Bool {
        guard let work = log.beginFlush(now: Self.now, membership: ByteSlice()) else { return true }
        return (try? log.finishFlush(FlushRound([work]).perform()[0])) != nil
    }

    func end(_ producerID: Int64, _ outcome: TransactionMarker.Outcome) {
        let producer = ProducerIdentity(id: producerID, epoch: 0)
        let marker = TransactionMarker(producer: producer, outcome: outcome, coordinatorEpoch: 1)
        append(marker.batch(timestamp: 1_000), term: max(log.epochs.latest, log.appliedTerm))
    }

    /// Adds five entries: an aborted, a committed and an open transaction.
    func addTransactions() {
        for id: Int64 in [1, 2, 3] {
            var builder = RecordBatchBuilder(baseTimestamp: 1_000)
            (builder.producerID, builder.producerEpoch, builder.baseSequence) = (id, 0, 0)
            builder.kind = .transactional
            builder.append(key: ByteSlice("key"), value: ByteSlice("value"))
            append(builder.finish(), term: log.epochs.latest)
        }
        end(1, .abort)
        end(2, .commit)
        require(flush(), "the sample log cannot be flushed")
    }

    /// Gives the log a gap, a generation and a compaction section.
    func compact() {
        var state = CompactionState()
        let command = CompactionCommand(
            upTo: Offset(9),
            dropBefore: .zero,
            cleanEverywhere: Offset(6),
            time: Self.now
        )
        state.apply(command, logEnd: log.logEndOffset)
        state.store(in: &log.sections)
        guard let rewrite = log.beginRewrite(of: Offset(0)..<Offset(1)),
            (try? rewrite.append(batches[2])) != nil, (try? rewrite.finish()) != nil,
            log.finishRewrite(rewrite), flush()
        else { finding("the sample log cannot be rewritten") }
    }
}

/// Puts the right CRC at the end of a checkpoint, so that what lies behind that check is reached.
func correctChecksum(ofCheckpoint bytes: ByteSlice) {
    guard bytes.count > 4 else { return }
    let checksum = bytes.prefix(bytes.count - 4).withUnsafeBytes { CRC32C.checksum($0) }
    bytes.patchBigEndian(checksum, at: bytes.count - 4)
}

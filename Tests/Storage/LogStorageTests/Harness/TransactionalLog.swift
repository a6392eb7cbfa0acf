import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// Transactions on a ``CompactedLog``, and a `read_committed` consumer of it.
extension CompactedLog {
    var transactions: TransactionState { log.producers.transactions }

    static func transactional(
        _ records: [(key: String?, value: String?)] = [("key", "value")],
        by id: Int64 = 7,
        epoch: Int16 = 0,
        sequence: Int32
    ) -> RecordBatch {
        var builder = RecordBatchBuilder(baseTimestamp: 1_000)
        (builder.producerID, builder.producerEpoch, builder.baseSequence) = (id, epoch, sequence)
        builder.kind = .transactional
        for (key, value) in records {
            builder.append(key: key.map { ByteSlice($0) }, value: value.map { ByteSlice($0) })
        }
        return builder.finish()
    }

    static func marker(
        _ outcome: TransactionMarker.Outcome,
        by id: Int64 = 7,
        epoch: Int16 = 0,
        coordinator: LeaderEpoch = 1
    ) -> RecordBatch {
        let producer = ProducerIdentity(id: id, epoch: epoch)
        return TransactionMarker(
            producer: producer,
            outcome: outcome,
            coordinatorEpoch: coordinator
        )
        .batch(timestamp: 1_000)
    }

    /// Appends to the producer's transaction, which this may begin.
    func send(_ id: Int64, _ records: (key: String?, value: String?)...) {
        let last = log.producers.producers[id]?.recent.last?.lastSequence ?? -1
        append(Self.transactional(records, by: id, sequence: last + 1))
    }

    func end(_ id: Int64, _ outcome: TransactionMarker.Outcome) {
        append(Self.marker(outcome, by: id))
    }

    /// Aborts so many transactions of one record, each of two offsets.
    func abort(count: Int, by id: Int64 = 7) {
        for _ in 0..<count {
            send(id, ("aborted", "1"))
            end(id, .abort)
        }
    }

    /// The offsets of the markers that are left.
    func markers() throws -> [Int64] {
        try fetched().filter(\.isControl).map(\.baseOffset.rawValue)
    }

    /// What Kafka's Java consumer returns up to the last stable offset, as `key=value` or `key`.
    func committed(maxBytes: Int = 1 << 20) throws -> [String] {
        func text(_ bytes: ByteSlice) -> String { String(decoding: bytes.array, as: UTF8.self) }
        var (next, found) = (log.logStartOffset, [String]())
        while next < log.lastStableOffset {
            var (rest, listed) = try fetchCommitted(from: next, maxBytes: maxBytes)
            try #require(!rest.isEmpty, "a consumer is stuck at offset \(next)")
            listed.sort { $0.firstOffset > $1.firstOffset }
            var aborting: Set<Int64> = []
            while !rest.isEmpty {
                let batch = try RecordBatch.framed(rest)
                while let first = listed.last, first.firstOffset <= batch.lastOffset {
                    aborting.insert(listed.removeLast().producerID)
                }
                if TransactionMarker(batch)?.outcome == .abort { aborting.remove(batch.producerID) }
                if !batch.isControl, !(batch.isTransactional && aborting.contains(batch.producerID))
                {
                    for record in try batch.records() where record.offset >= next {
                        found.append(
                            (record.key.map(text) ?? "")
                                + (record.value.map { "=" + text($0) } ?? "")
                        )
                    }
                }
                next = batch.nextOffset
                rest = rest.dropFirst(batch.bytes.count)
            }
            #expect(listed.isEmpty, "transactions are listed that begin after the records")
        }
        expectEqual(next, log.lastStableOffset)
        return found
    }

    private func fetchCommitted(
        from offset: Offset,
        maxBytes: Int
    ) throws -> (ByteSlice, [AbortedTransaction]) {
        let found: ReadBatches
        switch log.read(
            from: offset,
            before: log.lastStableOffset,
            maxBytes: maxBytes,
            minOneBatch: true
        ) {
        case .bytes(let read): found = read
        case .cold(let read): found = try read.perform()
        case .offsetOutOfRange: found = ReadBatches(ByteRope(), end: offset)
        }
        let aborted = transactions.aborted.overlapping(offset..<found.end)
        return (try LogFixture.contents(of: found.records), aborted)
    }

    /// Replaces another log by a snapshot of this one.
    func sendSnapshot(to other: CompactedLog) throws {
        let snapshot = log.snapshot()
        let intake = LogSnapshotIntake(
            directory: other.log.directory,
            raftIndex: snapshot.raftIndex,
            membership: ByteSlice(),
            configuration: other.log.configuration,
            own: other.log.prefix
        )
        while intake.next < snapshot.byteCount {
            let count = Int(min(1 << 16, snapshot.byteCount - intake.next))
            try intake.write(try snapshot.read(at: intake.next, count: count))
        }
        other.log.beginReplacing()
        other.log.finishReplacing(with: try intake.install())
        try snapshot.release()
    }
}

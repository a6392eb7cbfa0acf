import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// What a partition's leader accepts of transactional batches and markers.
struct TransactionalProducerTests {
    /// A leader whose appends are committed at once, or stay staged until ``commit()``.
    private final class Leader {
        var table = ProducerTable()
        private let commitsAtOnce: Bool
        private var staged: [RecordBatch] = []
        private var next = Offset.zero

        init(commitsAtOnce: Bool = true) { self.commitsAtOnce = commitsAtOnce }

        @discardableResult
        func append(_ batch: RecordBatch, bumpsEpoch: Bool = false) -> ProducerTable.Verdict {
            let verdict = table.check(batch, now: 0, bumpsEpoch: bumpsEpoch)
            guard verdict == .new else { return verdict }
            batch.assign(baseOffset: next, leaderEpoch: LeaderEpoch(1))
            next = batch.nextOffset
            table.stage(batch, now: 0)
            staged.append(batch)
            if commitsAtOnce { commit() }
            return verdict
        }

        func commit() {
            for batch in staged { table.commit(batch, now: 0) }
            staged = []
        }

        func isOpen(epoch: Int16) -> Bool {
            table.hasOpenTransaction(ProducerIdentity(id: 7, epoch: epoch))
        }
    }

    private func data(_ sequence: Int32, epoch: Int16 = 0, by id: Int64 = 7) -> RecordBatch {
        CompactedLog.transactional(by: id, epoch: epoch, sequence: sequence)
    }

    private func marker(
        epoch: Int16 = 0,
        coordinator: LeaderEpoch = 1,
        by id: Int64 = 7
    ) -> RecordBatch {
        CompactedLog.marker(.abort, by: id, epoch: epoch, coordinator: coordinator)
    }

    @Test(arguments: [false, true])
    func `in the old protocol sequences go on across markers`(commitsAtOnce: Bool) {
        let leader = Leader(commitsAtOnce: commitsAtOnce)
        expectEqual(leader.append(data(0)), .new)
        expectTrue(leader.isOpen(epoch: 0))
        expectTrue(!leader.isOpen(epoch: 1))
        let plain = LogFixture.batch(producerID: 7, epoch: 0, sequence: 1)
        expectEqual(leader.append(plain), .rejected(.invalidTxnState))
        expectEqual(leader.append(marker()), .new)
        expectTrue(!leader.isOpen(epoch: 0))
        expectEqual(leader.append(data(2)), .rejected(.outOfOrderSequenceNumber))
        expectEqual(leader.append(data(1)), .new)
        leader.commit()
        expectEqual(leader.append(data(0)), .duplicate(Offset(0)))
        expectEqual(leader.table.transactions.open.map(\.firstOffset), [Offset(2)])
    }

    @Test(arguments: [false, true])
    func `a marker of a higher epoch fences, and sequences begin again`(commitsAtOnce: Bool) {
        let leader = Leader(commitsAtOnce: commitsAtOnce)
        leader.append(data(0))
        expectEqual(leader.append(marker(epoch: 1, coordinator: 5)), .new)
        expectEqual(leader.append(data(1)), .rejected(.invalidProducerEpoch))
        expectEqual(leader.append(data(-1)), .rejected(.invalidProducerEpoch))
        expectEqual(leader.append(marker(coordinator: 5)), .rejected(.invalidProducerEpoch))
        expectEqual(leader.append(data(1, epoch: 1)), .rejected(.outOfOrderSequenceNumber))
        expectEqual(leader.append(data(0, epoch: 2)), .new)
        expectEqual(
            leader.append(marker(epoch: 2, coordinator: 4)),
            .rejected(.transactionCoordinatorFenced)
        )
        expectTrue(leader.isOpen(epoch: 2))
    }

    // KAFKA-19999
    @Test(arguments: [false, true], [false, true])
    func `a marker that is sent again succeeds, and ends nothing`(
        commitsAtOnce: Bool,
        bumpsEpoch: Bool
    ) {
        let leader = Leader(commitsAtOnce: commitsAtOnce)
        let epoch: Int16 = bumpsEpoch ? 1 : 0
        leader.append(data(0), bumpsEpoch: bumpsEpoch)
        for coordinator: LeaderEpoch in [1, 1, 2] {
            let again = marker(epoch: epoch, coordinator: coordinator)
            expectEqual(leader.append(again, bumpsEpoch: bumpsEpoch), .new)
        }
        leader.commit()
        expectEqual(leader.table.transactions.aborted.count, 1)
        #expect(leader.table.transactions.open.isEmpty)
    }

    @Test(arguments: [false, true])
    func `in the new protocol a late marker does not end the next transaction`(commitsAtOnce: Bool)
    {
        let leader = Leader(commitsAtOnce: commitsAtOnce)
        leader.append(marker(epoch: 1), bumpsEpoch: true)
        expectEqual(leader.append(data(0, epoch: 1), bumpsEpoch: true), .new)
        expectEqual(
            leader.append(marker(epoch: 1), bumpsEpoch: true),
            .rejected(.invalidProducerEpoch)
        )
        // The largest epoch cannot be raised.
        leader.append(data(0, epoch: .max, by: 8), bumpsEpoch: true)
        expectEqual(leader.append(marker(epoch: .max, by: 8), bumpsEpoch: true), .new)
    }

    @Test func `in the new protocol even a forgotten producer begins at sequence 0`() {
        let leader = Leader()
        leader.table = ProducerTable(producers: [:], forgottenThrough: 100)
        expectEqual(leader.append(data(3), bumpsEpoch: true), .rejected(.outOfOrderSequenceNumber))
        expectEqual(leader.append(data(3)), .new)
    }

    @Test(arguments: [false, true])
    func `a coordinator's batches have no sequence`(commitsAtOnce: Bool) {
        let leader = Leader(commitsAtOnce: commitsAtOnce)
        for _ in 0..<2 { expectEqual(leader.append(data(-1, epoch: 3), bumpsEpoch: true), .new) }
        expectTrue(leader.isOpen(epoch: 3))
        leader.commit()
        expectEqual(leader.table.transactions.open.map(\.firstOffset), [.zero])
    }

    @Test func `what was staged is gone with the leadership`() {
        let leader = Leader(commitsAtOnce: false)
        leader.append(data(0))
        leader.commit()
        leader.append(marker(epoch: 1))
        leader.table.dropStaged()
        expectTrue(leader.isOpen(epoch: 0))
    }

    @Test
    func `a stamp changes with the producer's markers and with leadership, and never returns`() {
        let leader = Leader(commitsAtOnce: false)
        var stamps = [leader.table.transactionStamp(of: 7)]
        func isNew() -> Bool {
            let stamp = leader.table.transactionStamp(of: 7)
            defer { stamps.append(stamp) }
            return !stamps.contains(stamp)
        }
        leader.append(marker(by: 8))
        leader.append(data(0))
        expectTrue(!isNew())
        leader.append(marker())
        expectTrue(isNew())
        leader.commit()
        expectTrue(!isNew())
        leader.table.expire(before: 1)
        expectTrue(isNew())
        leader.table.dropStaged()
        expectTrue(isNew())
    }

    @Test func `a producer with an open transaction neither expires nor is evicted`() {
        var table = ProducerTable(
            producers: Dictionary(
                uniqueKeysWithValues: (100..<100_099).map {
                    (Int64($0), ProducerTable.Producer(epoch: 0, lastActive: 50))
                }
            ),
            forgottenThrough: -1
        )
        table.commit(data(0), now: 1)
        table.commit(LogFixture.batch(producerID: 8, epoch: 0, sequence: 0), now: 2)
        expectTrue(table.producers[7] != nil && table.producers[8] == nil)
        table.expire(before: 100)
        expectEqual(Array(table.producers.keys), [7])
    }

    @Test func `no transaction begins beyond the limit of open ones`() {
        let leader = Leader(commitsAtOnce: false)
        let limit = Int64(TransactionState.maxOpen)
        for id in 0..<limit {
            leader.append(data(0, by: id))
            if id == limit / 2 { leader.commit() }
        }
        guard case .overLimit = leader.append(data(0, by: limit)) else {
            Issue.record("one more was accepted")
            return
        }
        expectEqual(leader.append(data(1, by: 7)), .new)
        leader.append(marker())
        leader.commit()
        expectEqual(leader.append(data(0, by: limit)), .new)
    }

    @Test func `no transaction begins that could not be aborted within the limit`() throws {
        let leader = Leader()
        func chunk(_ number: Int) -> [AbortedTransaction] {
            (0..<AbortedIndex.chunkEntries).map {
                let marker = Offset(Int64(1 + number * AbortedIndex.chunkEntries + $0))
                return AbortedTransaction(producerID: 1, firstOffset: .zero, markerOffset: marker)
            }
        }
        let (full, rest) = (TransactionState.maxAborted - 1)
            .quotientAndRemainder(dividingBy: AbortedIndex.chunkEntries)
        leader.table.transactions.aborted = try AbortedIndex(
            chunks: (0..<full).map { AbortedIndex.Chunk(chunk($0)) },
            skipped: 0,
            recent: Array(chunk(full).prefix(rest)),
            compactedBefore: .zero,
            logEnd: Offset(.max)
        )
        expectEqual(leader.append(data(0)), .new)
        guard case .overLimit = leader.append(data(0, by: 8)) else {
            Issue.record("one more was accepted")
            return
        }
        leader.table.transactions.aborted.remove(before: Offset(2))
        expectEqual(leader.append(data(0, by: 8)), .new)
    }
}

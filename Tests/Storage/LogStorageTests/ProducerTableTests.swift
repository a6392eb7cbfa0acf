import Bytes
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage

/// Idempotent producers (KIP-98): nothing twice, nothing out of order, nothing from the fenced.
struct ProducerTableTests {
    private func batch(
        _ sequence: Int32,
        records: Int = 1,
        epoch: Int16 = 0,
        producer: Int64 = 7,
        at offset: Int64 = 0,
        timestamp: Int64 = 1_000
    ) -> RecordBatch {
        let batch = LogFixture.batch(
            records: records,
            valueBytes: 4,
            timestamp: timestamp,
            producerID: producer,
            epoch: epoch,
            sequence: sequence
        )
        batch.assign(baseOffset: Offset(offset), leaderEpoch: LeaderEpoch(1))
        return batch
    }

    /// A table with batches of one record, sequences and offsets from 0.
    private func table(committed count: Int32) -> ProducerTable {
        var table = ProducerTable()
        for n in 0..<count { table.commit(batch(n, at: Int64(n))) }
        return table
    }

    private func check(_ table: ProducerTable, _ batch: RecordBatch) -> ProducerTable.Verdict {
        var table = table
        return table.check(batch, now: 0)
    }

    @Test func `an eviction spares who retried or has appended since, on every replica`() throws {
        var (leader, follower) = (ProducerTable(), ProducerTable())
        for id: Int64 in 0..<3 {
            leader.commit(batch(0, producer: id, at: id), now: 10)
            follower.commit(batch(0, producer: id, at: id), now: 9_000)
        }
        expectEqual(leader.check(batch(0, producer: 0), now: 500), .duplicate(Offset(0)))
        var out = ByteWriter(capacity: 32)
        try unwrap(leader.eviction(before: 100, logEnd: Offset(3))).write(to: &out)
        var reader = ByteReader(out.finishContiguous())
        let eviction = try ProducerEviction(from: &reader)
        for var replica in [leader, follower] {
            replica.commit(batch(1, producer: 1, at: 3), now: 10)
            replica.apply(eviction)
            expectEqual(replica.producers.keys.sorted(), [0, 1])
            expectEqual(check(replica, batch(1, producer: 2)), .new)
        }
    }

    @Test func `a refused batch that is retried is not overtaken, however many are refused`() {
        var table = ProducerTable(producers: [:], forgottenThrough: .max)
        for id: Int64 in 100..<2_100 {
            if id % 500 == 100 { table.refuse(batch(3)) }
            table.refuse(batch(0, producer: id))
        }
        expectEqual(check(table, batch(4)), .rejected(.outOfOrderSequenceNumber))
    }

    @Test func `a batch without a producer is always new and leaves no trace`() {
        var table = ProducerTable()
        let plain = LogFixture.batch()
        expectEqual(check(table, plain), .new)
        table.stage(plain, now: 0)
        table.commit(plain)
        expectEqual(check(table, plain), .new)
        expectEqual(table, ProducerTable())
    }

    @Test func `the next in order is new, a gap is not`() {
        let table = table(committed: 3)
        expectEqual(check(table, batch(3)), .new)
        for sequence in [4, 100, .max] as [Int32] {
            expectEqual(check(table, batch(sequence)), .rejected(.outOfOrderSequenceNumber))
        }
        expectEqual(check(table, batch(0, producer: 8)), .new, "of another producer")
    }

    @Test func `a producer nobody knows begins at 0`() {
        var table = ProducerTable()
        expectEqual(check(table, batch(42)), .rejected(.outOfOrderSequenceNumber))
        expectEqual(check(table, batch(42, epoch: 3)), .rejected(.outOfOrderSequenceNumber))
        expectEqual(check(table, batch(0, epoch: 3)), .new)
        table.commit(batch(0, epoch: 3))
        expectEqual(check(table, batch(1, epoch: 3)), .new)
    }

    /// aiokafka never begins anew: the batch that had its first sequences was given up before it left.
    @Test func `a producer that goes on without its beginning is taken once nothing can follow`() {
        var table = ProducerTable()
        let end = ClusterTime(ProducerTable.unknownProducerTimeout.rawValue)
        for time in [0, 60_000, end - 1] {
            expectEqual(table.check(batch(7), now: time), .rejected(.outOfOrderSequenceNumber))
        }
        expectEqual(table.check(batch(9), now: end), .new)
        table.stage(batch(9), now: end)
        expectEqual(table.check(batch(10), now: end), .new)
        expectEqual(table.check(batch(11), now: end), .rejected(.outOfOrderSequenceNumber))
    }

    @Test func `a producer with a clock ahead of all others is forgotten like them`() {
        var table = ProducerTable()
        table.commit(batch(0, timestamp: .max), now: 1_000)
        table.expire(before: 1_001)
        #expect(table.producers.isEmpty)
    }

    @Test func `a first batch that is lost with its leader is not overtaken by what follows it`() {
        var table = ProducerTable()
        for n in Int32(0)..<3 { table.stage(batch(n, at: Int64(n)), now: 0) }
        table.dropStaged()
        expectEqual(check(table, batch(3)), .rejected(.outOfOrderSequenceNumber))
        expectEqual(check(table, batch(0)), .new)
    }

    @Test func `one that may have been forgotten begins anywhere, a newer one does not`() throws {
        let fixture = try LogFixture()
        fixture.append(LogFixture.batch(timestamp: 1_000, producerID: 7, epoch: 0, sequence: 0))
        fixture.append(LogFixture.batch(timestamp: 5_000, producerID: 9, epoch: 0, sequence: 0))
        fixture.log.producers.expire(before: 3_000)
        try fixture.flush()
        for _ in 0..<2 {
            let table = fixture.log.producers
            expectEqual(check(table, batch(42, producer: 7)), .new)
            expectEqual(check(table, batch(42, producer: 3)), .new)
            expectEqual(check(table, batch(1, producer: 9)), .new)
            expectEqual(check(table, batch(42, producer: 8)), .rejected(.outOfOrderSequenceNumber))
            try fixture.reopen()
        }
    }

    @Test func `a checkpoint that does not say who was forgotten may have forgotten anybody`()
        throws
    {
        let fixture = try LogFixture()
        let whole = Checkpoint().encoded(.initial)
        var bytes = whole.withUnsafeBytes { Array($0.dropLast(12)) }
        bytes[5] = 2
        let sum = bytes.withUnsafeBytes { CRC32C.checksum($0) }
        for shift in [24, 16, 8, 0] as [UInt32] { bytes.append(UInt8(sum >> shift & 0xFF)) }
        let old = try Checkpoint(decoding: ByteSlice(bytes), in: fixture.claimed.place)
        expectEqual(old.forgottenThrough, .max)
    }

    @Test func `a first batch that was refused is not overtaken by what follows it`() {
        var table = ProducerTable(producers: [:], forgottenThrough: 7)
        table.refuse(batch(0))
        expectEqual(check(table, batch(1)), .rejected(.outOfOrderSequenceNumber))
        table.refuse(batch(1))
        expectEqual(check(table, batch(0)), .new)
        table.stage(batch(0), now: 0)
        expectEqual(check(table, batch(1)), .new)
        table.dropStaged()
        expectEqual(check(table, batch(1)), .new)
    }

    @Test func `a producer is idle from its last append on, whatever its own clock says`() {
        var table = ProducerTable()
        table.stage(batch(0, timestamp: 1_000), now: 50_000)
        table.commit(batch(0, timestamp: 1_000))
        table.expire(before: 50_000)
        expectEqual(check(table, batch(5)), .rejected(.outOfOrderSequenceNumber))
        table.expire(before: 50_001)
        expectEqual(check(table, batch(5)), .new)
    }

    @Test func `each of the last five batches is a duplicate with its own offset`() {
        let table = table(committed: 8)
        for sequence in Int32(3)..<8 {
            expectEqual(check(table, batch(sequence)), .duplicate(Offset(Int64(sequence))))
        }
        for sequence in Int32(0)..<3 {
            expectEqual(check(table, batch(sequence)), .rejected(.outOfOrderSequenceNumber))
        }
    }

    @Test func `a batch that begins like another and ends elsewhere is no duplicate`() {
        var table = ProducerTable()
        table.commit(batch(0, records: 5))
        expectEqual(check(table, batch(0, records: 5)), .duplicate(.zero))
        expectEqual(check(table, batch(0, records: 4)), .rejected(.outOfOrderSequenceNumber))
        expectEqual(check(table, batch(1, records: 4)), .rejected(.outOfOrderSequenceNumber))
        expectEqual(check(table, batch(5, records: 2)), .new)
    }

    @Test func `an older epoch is fenced, a newer one begins at 0`() {
        var table = ProducerTable()
        table.commit(batch(0, epoch: 3))
        expectEqual(check(table, batch(1, epoch: 2)), .rejected(.invalidProducerEpoch))
        expectEqual(check(table, batch(0, epoch: 2)), .rejected(.invalidProducerEpoch))
        expectEqual(check(table, batch(1, epoch: 4)), .rejected(.outOfOrderSequenceNumber))
        expectEqual(check(table, batch(0, epoch: 4)), .new)
        table.commit(batch(0, epoch: 4, at: 1))
        expectEqual(check(table, batch(1, epoch: 3)), .rejected(.invalidProducerEpoch))
        expectEqual(check(table, batch(0, epoch: 4)), .duplicate(Offset(1)))
        expectEqual(table.producers[7]?.recent.count, 1, "batches of the old epoch are forgotten")
    }

    @Test func `sequences go on at 0 after the largest`() {
        var table = ProducerTable()
        table.commit(batch(.max - 2, records: 2, at: 0))
        expectEqual(check(table, batch(0)), .rejected(.outOfOrderSequenceNumber))
        table.commit(batch(.max, at: 2))
        expectEqual(check(table, batch(0)), .new)
        table.commit(batch(.max, records: 3, at: 3))
        expectEqual(table.producers[7]?.recent.last?.lastSequence, 1)
        expectEqual(check(table, batch(2)), .new)
    }

    // MARK: Appended and not yet committed

    @Test func `what is appended counts before it is committed`() {
        var table = table(committed: 2)
        table.stage(batch(2, at: 2), now: 0)
        expectEqual(check(table, batch(2)), .duplicatePending(Offset(2)))
        expectEqual(check(table, batch(3)), .new)
        expectEqual(check(table, batch(1)), .duplicate(Offset(1)))
        expectEqual(check(table, batch(4)), .rejected(.outOfOrderSequenceNumber))
        table.commit(batch(2, at: 2))
        expectEqual(check(table, batch(2)), .duplicate(Offset(2)))
    }

    @Test func `what was appended and never committed is forgotten with the leadership`() {
        var table = table(committed: 2)
        for n in Int32(2)..<5 { table.stage(batch(n, at: Int64(n)), now: 0) }
        expectEqual(check(table, batch(5)), .new)
        table.dropStaged()
        expectEqual(check(table, batch(5)), .rejected(.outOfOrderSequenceNumber))
        expectEqual(check(table, batch(2)), .new)
    }

    @Test func `a newer epoch that is only appended fences already`() {
        var table = table(committed: 2)
        table.stage(batch(0, epoch: 1, at: 2), now: 0)
        expectEqual(check(table, batch(2)), .rejected(.invalidProducerEpoch))
        expectEqual(check(table, batch(0, epoch: 1)), .duplicatePending(Offset(2)))
        expectEqual(check(table, batch(1, epoch: 1)), .new)
    }

    @Test func `batches are committed one by one while others wait`() {
        var table = ProducerTable()
        for n in Int32(0)..<10 { table.stage(batch(n, at: Int64(n)), now: 0) }
        for n in Int32(0)..<10 {
            table.commit(batch(n, at: Int64(n)))
            expectEqual(check(table, batch(n)), .duplicate(Offset(Int64(n))))
            if n < 9 { expectEqual(check(table, batch(9)), .duplicatePending(Offset(9))) }
            expectEqual(check(table, batch(10)), .new)
        }
    }

    // MARK: Forgetting

    @Test func `inactive producers are forgotten, but not while something is under way`() {
        var table = ProducerTable()
        table.commit(batch(0, producer: 1, timestamp: 1_000))
        table.commit(batch(0, producer: 2, timestamp: 5_000))
        table.commit(batch(0, producer: 3, timestamp: 1_000))
        table.stage(batch(1, producer: 3, at: 9), now: 0)
        table.expire(before: 3_000)
        expectEqual(table.producers.keys.sorted(), [2, 3])
        expectEqual(check(table, batch(5, producer: 1)), .new)
    }

    @Test func `the number of producers has a limit; the least active go`() {
        var table = ProducerTable()
        let one = batch(0)
        for producer in Int64(0)...100_000 {
            one.bytes.patchBigEndian(producer, at: 43)
            one.bytes.patchBigEndian(producer, at: 35)
            table.commit(one)
        }
        expectEqual(table.producers.count, 90_001)
        expectTrue(table.producers[0] == nil && table.producers[9_999] == nil)
        expectTrue(table.producers[10_000] != nil && table.producers[100_000] != nil)
    }

    @Test func `the table comes back with the log, and a duplicate is still one`() throws {
        let fixture = try LogFixture()
        for n in Int32(0)..<7 {
            fixture.append(LogFixture.batch(records: 2, producerID: 7, epoch: 1, sequence: n * 2))
        }
        try fixture.flush()
        let before = fixture.log.producers
        try fixture.reopen()
        expectEqual(fixture.log.producers, before)
        let again = LogFixture.batch(records: 2, producerID: 7, epoch: 1, sequence: 10)
        expectEqual(fixture.log.producers.check(again, now: 0), .duplicate(Offset(10)))
    }

    @Test func `a follower remembers a producer from when it received its batch`() {
        var table = ProducerTable()
        let batch = LogFixture.batch(timestamp: 1_000, producerID: 4, epoch: 0, sequence: 0)
        table.commit(batch, now: 500_000)
        table.expire(before: 400_000)
        expectEqual(table.check(batch, now: 500_000), .duplicate(batch.baseOffset))
        table.expire(before: 600_000)
        expectEqual(table.check(batch, now: 600_000), .new)
    }
}

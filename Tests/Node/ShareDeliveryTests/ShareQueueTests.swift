import Bytes
import ClusterMetadata
import Compression
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage
@testable import ShareDelivery

struct ShareQueueTests {
    @Test func `a record is settled only once its acceptance is committed`() throws {
        var rig = QueueRig()
        rig.append(count: 4)
        expectEqual(rig.fetch().offsets, [0, 1, 2, 3])
        try rig.queue.acknowledge([Acknowledgement(0..<2, .accept)], by: 1, now: rig.now)
        expectEqual(rig.progress.start, 0)
        expectEqual(rig.fetch(by: 2).offsets, [])
        rig.commit()
        rig.failOver()
        expectEqual(rig.progress.start, 2)
        expectEqual(rig.fetch(by: 2).offsets, [2, 3])
    }

    @Test func `acknowledgements are taken all or none, and only from the lock's holder`() throws {
        var rig = QueueRig()
        rig.append(count: 4)
        _ = (rig.fetch(records: 2), rig.fetch(by: 2))
        for offsets in [0..<3, 2..<4, 4..<5, 0..<Offset.max] {
            #expect(throws: ShareError.notAcquired) { try rig.acknowledge(offsets, .accept) }
        }
        expectEqual(rig.queue.window.lockedCount, 4)
        try rig.acknowledge(0..<2, .accept)
        #expect(throws: ShareError.notAcquired) { try rig.acknowledge(0..<2, .accept) }
    }

    @Test func `a slow record holds up no others`() throws {
        var rig = QueueRig { $0.maxRecordLocks = 100 }
        rig.limit(records: 200, waiting: 100)
        for _ in 0..<100 { rig.append(count: 50) }
        expectEqual(rig.fetch(by: 9, records: 1).offsets, [0])
        var accepted = 0
        while let range = rig.fetch().acquired.first?.offsets {
            #expect(rig.queue.window.lockedCount <= 100)
            try rig.acknowledge(range, .accept)
            accepted += range.count
        }
        expectEqual(accepted, 4_999)
        expectEqual(rig.progress.ranges.map(\.offsets), [0..<1])
    }

    @Test func `a lock expires unless it is renewed`() throws {
        var rig = QueueRig { $0.lockDurationMs = 100 }
        rig.append(count: 2)
        _ = rig.fetch()
        rig.advance(90)
        try rig.acknowledge(0..<1, .renew)
        rig.advance(20)
        let again = rig.fetch(by: 2)
        expectEqual(again.offsets, [1])
        expectEqual(again.deliveries, [2])
        try rig.acknowledge(0..<1, .accept)
        rig.queue.configuration.allowsRenewal = false
        #expect(throws: ShareError.self) { try rig.acknowledge(1..<2, .renew, by: 2) }
    }

    @Test func `a record that crashes its workers is isolated before its last delivery`() throws {
        var rig = QueueRig()
        rig.append(count: 8)
        var sizes: [Int] = []
        while case let delivery = rig.fetch(records: 8),
            let range = delivery.acquired.first?.offsets
        {
            sizes.append(delivery.recordCount)
            if delivery.offsets.contains(3) {
                rig.queue.releaseAll(of: 1)
                rig.commit()
            } else {
                try rig.acknowledge(range, .accept)
            }
        }
        expectEqual(sizes, [8, 8, 8, 4, 1, 1, 1, 1, 4])
        expectEqual(
            Array(rig.progress.ranges),
            [
                ShareUpdate(3..<4, .archiving(deliveries: 5, .exhausted))
            ]
        )
    }

    @Test(arguments: 2...10)
    func `a poisonous job takes no other with it`(limit: Int) throws {
        var rig = QueueRig { $0.deliveryLimit = limit }
        rig.append(count: 100)
        while case let delivery = rig.fetch(), delivery.recordCount > 0 {
            if delivery.offsets.contains(7) { rig.queue.releaseAll(of: 1) }
            for range in delivery.acquired where !delivery.offsets.contains(7) {
                try rig.acknowledge(range.offsets, .accept)
            }
            rig.commit()
        }
        let letter = ShareUpdate(7..<8, .archiving(deliveries: Int16(limit), .exhausted))
        expectEqual(Array(rig.progress.unsettled(in: 0..<100)), [letter])
    }

    @Test func `what was compacted before a group started is not its loss`() throws {
        var rig = QueueRig()
        rig.progress = ShareProgress(stateEpoch: 1, start: 0, compactedBefore: 3)
        for _ in 0..<3 { rig.append(count: 3) }
        (rig.batches, rig.compactedEnd) = ([rig.batches[2]], 6)
        expectTrue(try rig.drain() == [6, 7, 8] && rig.progress.totals.expired == 3)
    }

    @Test(arguments: [false, true])
    func `redeliveries halve from the size of the delivery that failed`(failsOver: Bool) throws {
        var rig = QueueRig { $0.deliveryLimit = 10 }
        rig.append(count: 100)
        var sizes: [Int] = []
        for attempt in 1...10 {
            if failsOver, attempt == 7 { rig.failOver() }
            let delivery = rig.fetch(records: attempt < 7 ? 500 : 100)
            sizes.append(delivery.recordCount)
            try rig.acknowledge(try unwrap(delivery.acquired.first).offsets, .release)
        }
        expectEqual(sizes, [100, 100, 100, 100, 100, 50, 25, 12, 6, 1])
    }

    @Test func `scenario 29: a failover with the start inside a batch gives no overlapping ranges`()
        throws
    {
        var rig = QueueRig()
        rig.append(count: 10)
        rig.append(count: 2)
        _ = rig.fetch(records: 10)
        try rig.acknowledge(0..<3, .accept)
        try rig.acknowledge(4..<6, .release)
        try rig.acknowledge(7..<8, .accept)
        rig.failOver()
        let delivery = rig.fetch(isStrict: false)
        expectEqual(delivery.offsets, [3, 4, 5, 6, 8, 9, 10, 11])
        expectEqual(delivery.deliveries, [1, 2, 2, 1, 1, 1, 1, 1])
    }

    @Test func `scenario 30: retention passes locked records, which are then acknowledged`() throws
    {
        var rig = QueueRig()
        for _ in 0..<3 { rig.append(count: 4) }
        _ = rig.fetch(records: 4)
        rig.batches.removeFirst(2)
        rig.queue.expire(before: 8, rig.progress)
        try rig.acknowledge(0..<2, .accept)
        try rig.acknowledge(2..<4, .release)
        expectEqual(rig.progress.start, 8)
        expectEqual(rig.progress.totals.expired, 6)
        expectEqual(rig.fetch().offsets, [8, 9, 10, 11])
    }

    @Test(arguments: [false, true])
    func `scenario 31: progress continues after compaction has removed released records`(
        failsOver: Bool
    ) throws {
        var rig = QueueRig()
        for _ in 0..<3 { rig.append(count: 3) }
        _ = rig.fetch()
        try rig.acknowledge(0..<9, .release)
        let thinned = try BatchRecords(rig.batches[1], decoder: RecordDecoder()).removing {
            $0.offset != Offset(4)
        }
        (rig.batches, rig.compactedEnd) = ([thinned], 9)
        if failsOver { rig.failOver() } else { rig.queue.dropBatches() }
        expectEqual(rig.fetch().offsets, [4])
        expectEqual(rig.fetch().offsets, [])
        try rig.acknowledge(4..<5, .accept)
        expectEqual(rig.progress.start, 9)
        expectEqual(rig.progress.totals.expired, 8)
    }

    @Test func `scenario 32: a record above the byte limit arrives, alone`() {
        var rig = QueueRig()
        rig.append(count: 1, valueBytes: 10_000)
        rig.append(count: 1)
        expectEqual(rig.fetch(bytes: 100).offsets, [0])
    }

    @Test func `scenario 56: after a release within a batch, only what is sent is acquired`() throws
    {
        var rig = QueueRig { $0.maxRecordLocks = 20 }
        for _ in 0..<3 { rig.append(count: 10) }
        expectEqual(rig.fetch().recordCount, 20)
        try rig.acknowledge(5..<15, .release)
        let delivery = rig.fetch(by: 2, bytes: 1)
        expectEqual(delivery.offsets, [5, 6, 7, 8, 9])
        expectEqual(rig.queue.window.lockedCount, 15)
        try expectEqual(delivery.records().map(\.offset), delivery.offsets)
    }

    @Test func `a batch is acquired to its end unless the limit is strict`() {
        var rig = QueueRig()
        for _ in 0..<3 { rig.append(count: 10) }
        expectEqual(rig.fetch(records: 12, isStrict: false).recordCount, 20)
        expectEqual(rig.fetch(records: 3).recordCount, 3)
    }

    @Test func `markers and aborted records are settled without a delivery`() throws {
        var rig = QueueRig { $0.readsCommitted = true }
        for (producer, outcome) in [(7, TransactionMarker.Outcome.abort), (7, .commit)] {
            rig.append(keys: [nil, nil], producer: Int64(producer))
            let identity = ProducerIdentity(id: Int64(producer), epoch: 0)
            rig.append(
                TransactionMarker(producer: identity, outcome: outcome, coordinatorEpoch: 0).batch(
                    timestamp: 0
                )
            )
        }
        rig.aborted = [
            AbortedTransaction(producerID: 7, firstOffset: .zero, markerOffset: Offset(2))
        ]
        rig.compactedEnd = rig.end
        expectEqual(rig.fetch().offsets, [3, 4])
        try rig.acknowledge(3..<5, .accept)
        expectEqual(rig.progress.start, 6)
        expectEqual(rig.progress.totals.expired, 0)
    }

    @Test func `the back-off doubles up to its limit, also across a failover`() throws {
        var rig = QueueRig { ($0.retryBackoffMs, $0.retryBackoffMaxMs) = (100, 300) }
        rig.append(count: 1)
        _ = rig.fetch()
        for wait: Milliseconds in [100, 200, 300] {
            try rig.acknowledge(0..<1, .release)
            rig.failOver()
            rig.advance(wait)
            expectEqual(rig.fetch().offsets, [])
            rig.advance(1)
            expectEqual(rig.fetch().offsets, [0])
        }
        rig.queue.releaseAll(of: 1)
        rig.commit()
        expectEqual(rig.fetch(by: 2).deliveries, [5])
    }

    @Test func `a delayed record waits without a lock, and lets later ones pass`() {
        var rig = QueueRig { ($0.deliveryDelayMs, $0.deliveryTimeHeader) = (50, "due") }
        let late = rig.now.clusterTime + 500
        rig.append(keys: [nil], headers: [("due", ByteSlice("\(late)"))], codec: .zstd)
        let binary = ByteSlice(withUnsafeBytes(of: (late + 100).rawValue.bigEndian, Array.init))
        rig.append(keys: [nil], headers: [("due", binary)])
        rig.append(keys: [nil], headers: [("due", ByteSlice("soon")), ("other", binary)])
        var arrivals: [[Offset]] = [rig.fetch().offsets]
        for step: Milliseconds in [49, 1, 449, 1, 100] {
            rig.advance(step)
            arrivals.append(rig.fetch().offsets)
        }
        expectEqual(arrivals, [[], [], [2], [], [0], [1]])
    }

    @Test func `below feature level 4, reading pauses at the limit of waiting records`() {
        var rig = QueueRig { $0.deliveryDelayMs = 50 }
        rig.limit(records: 32, waiting: 20)
        rig.queue.limits.defers = false
        for _ in 0..<10 { rig.append(count: 10) }
        expectEqual(rig.fetch().offsets, [])
        expectEqual(rig.queue.window.count, 32)
    }

    @Test(arguments: [Codec.none, .lz4])
    func `only a key's oldest unsettled record is delivered, in a thinned batch`(
        codec: Codec
    ) throws {
        var rig = QueueRig { ($0.ordersByKey, $0.retryBackoffMs) = (true, 10) }
        rig.append(keys: ["a", "b", "a", nil, nil] + (0..<200).map { _ in "a" }, codec: codec)
        expectEqual(rig.fetch().offsets, [0, 1, 3, 4])
        try rig.acknowledge(0..<1, .release)
        expectEqual(rig.fetch().offsets, [])
        rig.advance(11)
        try expectEqual(rig.fetch().records().map(\.offset), [.zero])
        try rig.acknowledge(0..<1, .reject)
        rig.failOver()
        expectEqual(rig.fetch().offsets, [1, 3, 4])
        rig.commit([ShareUpdate(0..<1, .deadLettered)])
        expectEqual(rig.fetch().offsets, [2])
    }

    @Test func `a batch with more records than an index has entries is delivered in order`() throws
    {
        var rig = QueueRig { $0.ordersByKey = true }
        let count = RecordIndex.maxEntries + 10
        rig.append(keys: (0..<count).map { "\($0)" }, valueBytes: 0)
        var next: Offset = 0
        while let range = rig.fetch(records: 2_000).acquired.first?.offsets {
            expectEqual(range.lowerBound, next)
            try rig.acknowledge(range, .accept)
            next = range.upperBound
        }
        #expect(next.rawValue == count)
    }

    @Test(arguments: 1...sized(12, full: 40) as ClosedRange<UInt64>)
    func `every record is settled once, in its key's order, whatever members and leaders do`(
        seed: UInt64
    ) throws {
        var random = SeededGenerator(seed: seed)
        var rig = QueueRig {
            ($0.ordersByKey, $0.maxRecordLocks, $0.lockDurationMs) = (seed % 2 == 0, 12, 40)
            ($0.deliveryLimit, $0.retryBackoffMs) = (3, Milliseconds(seed % 3))
        }
        rig.limit(records: 32, waiting: 20)
        let keys = (0..<120).map { _ in "\(Int.random(in: 0..<9, using: &random))" }
        for first in stride(from: 0, to: keys.count, by: 6) {
            rig.append(keys: Array(keys[first..<first + 6]))
        }
        var settled: Set<Offset> = []
        var held: [(owner: UInt32, offset: Offset)] = []
        for _ in 0..<20_000 where rig.progress.start < rig.end {
            let owner = UInt32.random(in: 1...3, using: &random)
            switch Int.random(in: 0..<40, using: &random) {
            case 0: rig.failOver()
            case 1: rig.queue.dropBatches()
            case 2: rig.queue.releaseAll(of: owner)
            case 3...6: rig.advance(3)
            case 7...9:
                let letters = rig.progress.ranges.filter(\.isArchiving)
                rig.commit(letters.map { ShareUpdate($0.offsets, .deadLettered) })
                for offset in letters.flatMap(\.offsets) {
                    expectTrue(settled.insert(offset).inserted)
                }
            case 10...19:
                let delivery = rig.fetch(by: owner, records: 4, isStrict: seed % 5 > 0)
                #expect(
                    Set(try delivery.records().map(\.offset)).isSuperset(
                        of: delivery.offsets
                    )
                )
                expectTrue(delivery.deliveries.allSatisfy { $0 <= 3 })
                expectTrue(settled.isDisjoint(with: delivery.offsets))
                for offset in delivery.offsets where seed % 2 == 0 {
                    let earlier = (0..<offset).filter {
                        keys[Int($0.rawValue)] == keys[Int(offset.rawValue)]
                    }
                    #expect(settled.isSuperset(of: earlier))
                }
                held += delivery.offsets.map { (owner, $0) }
            default:
                guard let place = held.indices.randomElement(using: &random) else { continue }
                let (owner, offset) = held.remove(at: place)
                let kinds: [Acknowledgement.Kind] = [.accept, .accept, .release, .reject]
                let kind = kinds[Int.random(in: 0..<4, using: &random)]
                if (try? rig.acknowledge(offset..<offset + 1, kind, by: owner)) != nil,
                    kind == .accept
                {
                    expectTrue(settled.insert(offset).inserted)
                }
            }
        }
        expectTrue(settled.count == keys.count)
        expectTrue(rig.progress.ranges.isEmpty)
    }
}

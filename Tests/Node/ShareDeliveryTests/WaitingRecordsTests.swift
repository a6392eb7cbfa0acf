import ClusterMetadata
import KafkaProtocol
import Platform
import TestSupport
import Testing

@testable import LogStorage
@testable import ShareDelivery

/// Records that wait for a time or for their key, beyond what the window holds.
struct WaitingRecordsTests {
    private static let day: Milliseconds = 86_400_000

    private func makeRig(
        _ configure: (inout ShareGroupConfiguration) -> Void = { _ in }
    ) -> QueueRig {
        var rig = QueueRig {
            ($0.deliveryTimeHeader, $0.maxRecordLocks) = ("due", 100)
            configure(&$0)
        }
        rig.limit(records: 164, waiting: 64)
        return rig
    }

    @Test(arguments: [false, true])
    func `jobs for tomorrow take no place in the window, and cost an urgent job no read`(
        ordersByKey: Bool
    ) throws {
        var rig = makeRig { $0.ordersByKey = ordersByKey }
        let due = rig.now.clusterTime + Self.day
        for batch in 0..<30 { rig.append(jobs: (0..<100).map { ("\(batch).\($0)", due) }) }
        expectTrue(
            try rig.drain() == [] && rig.queue.window.count == 0 && rig.waitingCount == 3_000
        )
        rig.append(jobs: [("urgent", nil)])
        expectTrue(try rig.drain() == [3_000] && rig.readCount == 3_001)
        rig.failOver()
        rig.append(jobs: [("urgent", nil)])
        rig.advance(Self.day - 1)
        try expectEqual(rig.drain(), [3_001])
        rig.advance(1)
        try expectEqual(rig.drain().sorted(), Array(0..<3_000))
        expectTrue(rig.queue.reader.deferred.isEmpty)
        expectTrue(rig.queue.reader.byteCount == 0)
    }

    @Test func `jobs in back-off hold up no others`() throws {
        var rig = makeRig { $0.retryBackoffMs = 60_000 }
        for _ in 0..<10 { rig.append(count: 100) }
        for first in stride(from: Offset(0), to: 1_000, by: 100) {
            expectEqual(rig.fetch().offsets, Array(first..<first + 100))
            try rig.acknowledge(first..<first + 100, .release)
        }
        rig.append(count: 1)
        expectTrue(try rig.drain() == [1_000] && rig.waitingCount == 1_000)
        rig.advance(60_001)
        expectEqual(rig.fetch(records: 1).deliveries, [2])
        try expectEqual(rig.drain().count, 999)
    }

    @Test(arguments: [false, true])
    func `jobs behind a failing key hold up no others, and keep their order`(
        countsKeys: Bool
    ) throws {
        var rig = makeRig { ($0.ordersByKey, $0.retryBackoffMs) = (true, 60_000) }
        rig.queue.limits.mayCountKeys = countsKeys
        for _ in 0..<6 { rig.append(keys: Array(repeating: "failing", count: 100)) }
        rig.append(keys: ["other"])
        expectEqual(rig.fetch().offsets, [0, 600])
        try rig.acknowledge(0..<1, .release)
        try rig.acknowledge(600..<601, .accept)
        expectTrue(try rig.drain() == [] && rig.waitingCount == 600)
        let listed = rig.queue.waiting(rig.progress, now: rig.now).jobs(
            in: rig.excerpt(of: 0..<200),
            limit: 150
        )
        expectEqual(listed.map(\.reason), [.backoff] + Array(repeating: .key, count: 149))
        rig.advance(60_001)
        try expectEqual(rig.drain(), Array(0..<600))
    }

    @Test func `a slow key leaves space for a fast one`() throws {
        var rig = makeRig { $0.ordersByKey = true }
        rig.limit(records: 2_660, waiting: 2_560)
        for key in ["slow", "fast"] {
            for _ in 0..<(key == "slow" ? 30 : 2) {
                rig.append(keys: Array(repeating: key, count: 100))
            }
        }
        expectEqual(rig.fetch(by: 2, records: 1).offsets, [0])
        try expectEqual(rig.drain(), Array(3_000..<3_200))
        // Ten jobs per read of the 200 at most.
        #expect(rig.readCount <= 3_200 + 20 * 200)
    }

    @Test func `a delay counts from now if a timestamp is ahead, also for the next leader`() throws
    {
        var rig = makeRig { $0.deliveryDelayMs = 60_000 }
        rig.now.clusterTime += Self.day
        for _ in 0..<5 { rig.append(count: 100) }
        rig.now.clusterTime -= Self.day
        try expectEqual(rig.drain(), [])
        rig.advance(30_000)
        rig.failOver()
        try expectEqual(rig.drain(), [])
        rig.advance(30_000)
        try expectEqual(rig.drain(), [])
        rig.advance(1)
        expectTrue(try rig.drain().count == 500 && rig.progress.totals.redeliveries == 0)
    }

    @Test(arguments: ["clock", "leader", "configuration"])
    func `no back-off outlasts its maximum`(change: String) throws {
        var rig = makeRig {
            ($0.ordersByKey, $0.retryBackoffMs) = (true, change == "configuration" ? Self.day : 200)
            $0.retryBackoffMaxMs = max(1_000, $0.retryBackoffMs)
        }
        rig.append(keys: ["a", "a"])
        _ = rig.fetch()
        let error = change == "configuration" ? 0 : 365 * Self.day
        rig.now.clusterTime += error
        try rig.acknowledge(0..<1, .release)
        rig.now.clusterTime -= error
        rig.queue.configuration.retryBackoffMaxMs = 1_000
        if change == "leader" { rig.failOver() }
        rig.advance(0)
        try expectEqual(rig.drain(), [])
        rig.advance(1_001)
        expectTrue(try rig.drain() == [0, 1] && rig.progress.totals.redeliveries == 1)
    }

    @Test(arguments: [false, true])
    func `overdue jobs are archived without a member, and behind a full window`(
        ordersByKey: Bool
    ) throws {
        var rig = makeRig { $0.ordersByKey = ordersByKey }
        let due = rig.now.clusterTime + Self.day
        rig.append(jobs: [("held", nil)])
        for _ in 0..<5 { rig.append(jobs: (0..<100).map { ("\($0 % 7)", due) }) }
        for batch in 0..<3 { rig.append(jobs: (0..<100).map { ("\(batch).\($0)", nil) }) }
        expectEqual(rig.fetch(records: 1).offsets, [0])
        rig.queue.archiveOverdue(before: 501)
        #expect(throws: ShareError.overdue) { try rig.acknowledge(0..<1, .renew) }
        try rig.acknowledge(0..<1, .release)
        var letters: [ShareUpdate] = []
        for _ in 0..<100 where rig.progress.start < 501 {
            rig.read()
            rig.commit()
            let owed = rig.progress.archiving(from: 0, limit: .max)
            letters += owed
            rig.commit(owed.map { ShareUpdate($0.offsets, .deadLettered) })
        }
        expectEqual(letters.flatMap(\.offsets).sorted(), Array(0..<501))
        expectEqual(letters[0].outcome, .archiving(deliveries: 1, .expired))
        try expectEqual(rig.drain().sorted(), Array(501..<801))
    }

    @Test func `a full state stops the cursor, but not the jobs that fall due`() throws {
        var rig = makeRig()
        rig.append(jobs: [(nil, rig.now.clusterTime + Self.day), (nil, nil)])
        try expectEqual(rig.drain(), [1])
        rig.queue.limits.mayGrowState = false
        rig.append(count: 1)
        expectTrue(
            try rig.drain() == [] && rig.queue.reader.isStalled(rig.progress, rig.queue.limits)
        )
        rig.advance(Self.day)
        try expectEqual(rig.drain(), [0, 2])
    }

    @Test func `waiting jobs leave a window that has shrunk`() throws {
        var rig = makeRig { $0.retryBackoffMs = 60_000 }
        rig.append(count: 50)
        _ = rig.fetch()
        try rig.acknowledge(0..<50, .release)
        rig.limit(records: 16, waiting: 8)
        rig.append(count: 1)
        try expectEqual(rig.drain(), [50])
    }

    @Test(arguments: [false, true])
    func `owed dead letters cannot grow the state without bound`(defers: Bool) throws {
        var rig = makeRig()
        (rig.queue.limits.defers, rig.queue.limits.mayGrowState) = (defers, !defers)
        for _ in 0..<100 { rig.append(count: 10) }
        for _ in 0..<2 {
            while let offsets = rig.fetch().acquired.first?.offsets {
                for offset in offsets {
                    try rig.acknowledge(
                        offset..<offset + 1,
                        offset.rawValue % 2 == 0 ? .reject : .accept
                    )
                }
            }
            rig.failOver()
        }
        #expect((1...164).contains(rig.progress.ranges.count))
    }

    @Test func `a wrong timestamp does not delay a job beyond the time in its header`() throws {
        var rig = makeRig { $0.deliveryDelayMs = 60_000 }
        let now = rig.now.clusterTime
        rig.now.clusterTime += 365 * Self.day
        rig.append(jobs: [(nil, now + Self.day)])
        rig.now.clusterTime = now
        try expectEqual(rig.drain(), [])
        rig.advance(Self.day - 1)
        try expectEqual(rig.drain(), [])
        rig.failOver()
        rig.advance(1)
        try expectEqual(rig.drain(), [0])
    }

    @Test func `spans widen instead of growing in number, and keep their earliest time`() {
        var deferred = DeferredRanges()
        for number in 0..<Int64(3 * DeferredRanges.maxSpans) {
            deferred.add([
                .init(
                    offsets: Offset(5_000 * number)..<Offset(5_000 * number + 1),
                    due: number == 7_000 ? 5 : 9
                )
            ])
        }
        #expect(deferred.spans.count <= DeferredRanges.maxSpans)
        expectNil(deferred.firstDue(at: 4, before: .max))
        let due = deferred.firstDue(at: 5, before: .max) ?? 0..<0
        expectTrue(due.contains(35_000_000))
        expectTrue(due.length < 100_000)
    }

    @Test func `keys are counted up and down, beyond the width of a count`() {
        let keys = (0..<3_000).map { number in withUnsafeBytes(of: number) { KeyHash($0) } }
        var counts = KeyCounts()
        for key in keys + Array(repeating: keys[0], count: 300) { counts.add(key) }
        for key in keys[1_000...] + Array(repeating: keys[0], count: 299) { counts.remove(key) }
        expectEqual(keys.map(counts.count), keys.indices.map { $0 == 0 ? 2 : $0 < 1_000 ? 1 : 0 })
    }

    /// After each pause, exactly the jobs that are due and first of their keys have been delivered.
    @Test(arguments: 1...sized(6, full: 60) as ClosedRange<UInt64>)
    func `no waiting job is early, late or out of order, whatever happens between reads`(
        seed: UInt64
    ) throws {
        var random = SeededGenerator(seed: seed)
        func below(_ bound: Int) -> Int { Int.random(in: 0..<bound, using: &random) }
        var rig = makeRig {
            ($0.ordersByKey, $0.retryBackoffMs, $0.retryBackoffMaxMs) = (
                seed % 4 > 0, 15_000, 15_000
            )
            ($0.maxRecordLocks, $0.deliveryLimit, $0.lockDurationMs) = (6, 100, Self.day)
        }
        rig.limit(records: 14, waiting: 8)
        let keyCount = [3, 20, 200][Int(seed % 3)]
        var open: [Offset: (key: String?, due: ClusterTime)] = [:]
        var reading: Range<Offset>?
        func eligible() -> [Offset] {
            var seen: Set<String> = []
            return open.sorted { $0.key < $1.key }.filter { _, job in
                let isFirst = job.key.map {
                    !rig.queue.configuration.ordersByKey || seen.insert($0).inserted
                }
                return isFirst != false && job.due <= rig.now.clusterTime
            }.map(\.key)
        }
        func work(releases: Bool) throws -> Bool {
            var limits = DeliveryLimits(records: 4, bytes: .max, isStrict: true)
            let offsets = rig.queue.acquire(for: 1, &limits, now: rig.now).offsets
            try #require(Set(offsets).isSubset(of: eligible()))
            for offset in offsets {
                let isReleased = releases && below(3) == 0
                try rig.acknowledge(offset..<offset + 1, isReleased ? .release : .accept)
                if isReleased {
                    open[offset]?.due = rig.now.clusterTime + 15_001
                } else {
                    open[offset] = nil
                }
            }
            return !offsets.isEmpty
        }
        func pause() throws {
            if let offsets = reading.take() { rig.finishRead(of: offsets) }
            repeat { rig.read() } while try work(releases: false)
            try #require(eligible() == [])
            expectTrue(rig.waitingCount == open.count)
            expectTrue(rig.queue.window.count <= 14)
        }
        for _ in 0..<400 {
            switch below(40) {
            case 0: (reading, _) = (nil, rig.failOver())
            case 1: rig.queue.limits.mayCountKeys = seed % 5 > 0 || below(2) == 0
            case 2: try pause()
            case 3...5: rig.advance(Milliseconds(below(9_000)))
            case 6...10:
                let jobs: [(key: String?, due: ClusterTime?)] = (0...below(12)).map { _ in
                    (
                        below(8) == 0 ? nil : "\(below(keyCount))",
                        below(3) == 0 ? rig.now.clusterTime + Milliseconds(below(60_000)) : nil
                    )
                }
                for (offset, job) in zip(rig.end..., jobs) {
                    open[offset] = (job.key, job.due ?? 0)
                }
                rig.append(jobs: jobs)
            case 11...28:
                if let offsets = reading.take() {
                    rig.finishRead(of: offsets)
                } else {
                    reading = rig.nextRead()
                }
            default: _ = try work(releases: true)
            }
        }
        rig.advance(60_000)
        try pause()
        expectTrue(open.isEmpty)
        expectTrue(rig.progress.start == rig.end)
    }
}

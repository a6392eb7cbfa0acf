import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// Compaction of transactional records and their markers.
struct TransactionCleaningTests {
    // KAFKA-14055
    @Test func `a record with a marker's key leaves the marker alone`() async throws {
        let log = try CompactedLog()
        let keys = ["\0\0\0\0", "\0\0\0\u{1}"]
        log.send(7, (keys[1], "committed"))
        log.end(7, .commit)
        log.send(7, ("a", "aborted"))
        log.end(7, .abort)
        log.put(keys[0], "later")
        log.send(7, ("b", "1"))
        log.end(7, .commit)
        log.decide()
        try await log.clean()
        try expectEqual(log.markers(), [1, 3, 6])
        try expectEqual(log.committed(), [keys[1] + "=committed", keys[0] + "=later", "b=1"])
    }

    // KAFKA-13727
    @Test func `aborted records stay hidden when the key map fills within a segment`() async throws
    {
        let log = try CompactedLog()
        let expected = (0..<40).map { "key \($0)=committed" }
        for n in 0..<40 {
            log.send(1, ("key \(n)", "committed"))
            log.end(1, .commit)
            log.send(2, ("key \(n)", "aborted"))
            if n % 10 == 9 { log.end(2, .abort) }
        }
        log.decide(dropBefore: log.log.logEndOffset.rawValue)
        log.beforeStep = { [unowned log] in
            let seen = try log.committed()
            expectEqual(seen, expected)
        }
        expectTrue(try await log.clean(keyMapBytes: 600).count > 2)
        expectTrue(try log.committed() == expected && log.offsets().count == 80)
        expectEqual(log.transactions.aborted.count, 0)
    }

    // KAFKA-8351
    @Test func `a marker in a later segment outlives its records`() async throws {
        let log = try CompactedLog(segmentBytes: 100)
        log.put("old", "1")
        log.send(1, ("a", "1"), ("b", "1"))
        log.send(2, ("b", "aborted"))
        log.put("old", "2")
        log.end(1, .commit)
        log.end(2, .abort)
        log.put("a", "2")
        log.decide(dropBefore: 0)
        try await log.clean()
        expectTrue(try log.markers() == [5, 6] && log.offsets() == [2, 4, 5, 6, 7])
        log.decide(dropBefore: 8)
        try await log.clean()
        expectTrue(try log.markers() == [5] && log.committed() == ["b=1", "old=2", "a=2"])
        log.put("b", "2")
        log.decide(dropBefore: 8)
        try await log.clean()
        expectTrue(try log.markers().isEmpty && log.committed() == ["old=2", "a=2", "b=2"])
    }

    @Test func `a marker stays for a record behind the first change of an earlier segment`()
        async throws
    {
        let log = try CompactedLog()
        log.put("first", nil)
        log.send(1, ("a", "1"))
        for _ in 0..<3 { log.put(nil, String(repeating: "x", count: 200_000)) }
        log.roll()
        log.put(nil, String(repeating: "x", count: 600_000))
        log.roll()
        log.end(1, .commit)
        log.put("gone", nil)
        log.decide()
        try await log.clean()
        log.decide(dropBefore: 8)
        try await log.clean()
        try expectEqual(log.markers(), [6])
    }

    // Redpanda #6487
    @Test func `nothing is cleaned while a transaction below the decision is open`() async throws {
        let log = try CompactedLog()
        log.put("key", "committed")
        log.send(7, ("key", "open"))
        // As after a restart that has kept the decision, and not yet applied the marker again.
        log.decide()
        await #expect(throws: CleaningInterrupted.self) { try await log.clean() }
        log.end(7, .abort)
        try await log.clean()
        expectTrue(try log.committed() == ["key=committed"] && log.offsets() == [0, 2])
    }

    // Redpanda #13609
    @Test func `consumers reach the end, and the last stable offset, past removed markers`()
        async throws
    {
        let log = try CompactedLog()
        log.abort(count: 2)
        log.decide(dropBefore: 4)
        try await log.clean()
        expectTrue(try log.committed().isEmpty && log.markers().isEmpty)
        log.abort(count: 1)
        log.send(8, ("open", "1"))
        log.decide(upTo: 6, dropBefore: 6)
        try await log.clean()
        expectTrue(try log.committed().isEmpty && log.offsets() == [6])
        // The header that keeps a sequence begins no transaction.
        var derived = ProducerTable()
        for segment in log.log.segments {
            var reader = try SegmentReader(segment, from: .zero, epochs: log.log.epochs)
            while let batch = try reader.next() { derived.commit(batch) }
        }
        expectEqual(derived.transactions.open.map(\.producerID), [8])
        expectEqual(derived.producers[7]?.recent.last?.lastSequence, 2)
    }

    /// Replicas differ in segments, key maps, restarts and the decisions that they clean after.
    @Test(arguments: 1...sized(3, full: 8) as ClosedRange<UInt64>)
    func `replicas end with the same records and markers, and the committed table`(
        seed: UInt64
    ) async throws {
        var generator = SeededGenerator(seed: seed)
        let (eager, lazy) = (
            try CompactedLog(segmentBytes: 400), try CompactedLog(segmentBytes: 3_000)
        )
        let plain = try CompactedLog()
        var dropBefore: Int64 = 0
        for step in 1...200 {
            let (id, choice) = (Int64(generator.below(3)), generator.below(10))
            let key = "key \(generator.below(12))"
            let value = generator.below(5) == 0 ? nil : "\(step)"
            for log in [eager, lazy, plain] {
                switch choice {
                case 0: log.put(key, value)
                case 1...5: log.send(id, (key, value), ("other \(step % 5)", value))
                default: log.end(id, choice < 8 ? .commit : .abort)
                }
            }
            guard step % 25 == 0 else { continue }
            let upTo = plain.log.firstUnstableOffset.rawValue
            for log in [eager, lazy] { log.decide(upTo: upTo, dropBefore: dropBefore) }
            dropBefore = upTo
            try await eager.clean(keyMapBytes: 500)
            eager.flush()
            try eager.restart()
            try expectEqual(table(eager.committed(maxBytes: 300)), table(plain.committed()))
        }
        try await lazy.clean()
        try expectEqual(eager.records(), lazy.records())
        try expectEqual(eager.committed(), lazy.committed())
        expectTrue(try eager.markers().count < plain.markers().count)
    }

    private func table(_ records: [String]) -> [Substring: Substring] {
        var table: [Substring: Substring] = [:]
        for parts in records.map({ $0.split(separator: "=") }) {
            table[parts[0]] = parts.dropFirst().first
        }
        return table
    }
}

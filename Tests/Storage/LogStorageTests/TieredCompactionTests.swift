import Bytes
import KafkaProtocol
import Platform
import Simulator
import TestSupport
import Testing

@testable import LogStorage

/// The bucket as one more replica of a compacted log.
struct TieredCompactionTests {
    /// A value, its tombstone, an aborted transaction and a value that stays, at offsets 0 to 4.
    private func uploadedLog() throws -> TieredReplicas {
        let group = try TieredReplicas()
        group[0].put("deleted", "old")
        group[0].put("deleted", nil)
        group[0].abort(count: 1)
        group[0].put("kept", "1")
        group.apply(try group.storeTail())
        return group
    }

    private func manifest(of group: TieredReplicas) throws -> PartitionManifest {
        try #require(PartitionManifest(group.capture(), of: group[0].log, now: 0))
    }

    @Test func `tombstones and aborted entries stay until the bucket is clean`() async throws {
        let group = try uploadedLog()
        group.decide(cleanEverywhere: 5, dropBefore: 5)
        try await group[0].clean()
        expectTrue(try group[0].offsets() == [1, 3, 4] && group[0].transactions.aborted.count == 1)
        try expectEqual(group.storedOffsets(), [0, 1, 2, 3, 4])
        group.apply(try group.storeCleaned())
        expectTrue(try group.storedOffsets() == [1, 3, 4] && group.storeCleaned() == nil)
        group.decide(cleanEverywhere: 5, dropBefore: 5)
        try await group[0].clean()
        expectTrue(try group[0].offsets() == [4] && group[0].transactions.aborted.count == 0)
    }

    @Test func `an upload that a decision has overtaken does not count`() async throws {
        let group = try uploadedLog()
        let raw = group.remote.extents[0]
        group.decide()
        try await group[0].clean()
        group.apply(try group.storeCleaned())
        group.decide(cleanEverywhere: 5)
        group.apply(raw)
        try expectEqual(group.storedOffsets(), [1, 3, 4])
    }

    @Test func `a decision that is applied again goes no further than it did`() async throws {
        let group = try uploadedLog()
        let (log, end) = (group[0].log, Offset(5))
        group.decide(cleanEverywhere: 5)
        let index = log.appliedRaftIndex
        try await group[0].clean()
        group.apply(try group.storeCleaned())
        let again = CompactionCommand(upTo: end, dropBefore: .zero, cleanEverywhere: end, time: 0)
        log.apply(again, raftIndex: index)
        expectEqual(group[0].state.cleanEverywhere, .zero)
    }

    @Test func `a stale replica uploads nothing of a log that was compacted first`() async throws {
        let group = try TieredReplicas(segmentBytes: [1 << 20, 1 << 20])
        for replica in group.replicas {
            replica.put("deleted", "old")
            replica.put("deleted", nil)
        }
        group.decide(cleanEverywhere: 2, dropBefore: 2)
        try await group[0].clean()
        try expectNil(group.storeTail(from: 1, batches: 1))
        group.apply(try group.storeTail(from: 0))
        expectTrue(try group.storedOffsets() == [] && group.remote.end == Offset(2))
    }

    @Test func `a capture holds compaction at its open transaction, and is void beyond it`() throws
    {
        let group = try TieredReplicas()
        group[0].put("key", "committed")
        group[0].send(7, ("key", "open at the cut"))
        var holds = CompactionHolds()
        do {
            let capture = group.capture()
            holds.add(capture)
            group[0].end(7, .commit)
            group.apply(try group.storeTail())
            expectEqual(holds.limit, Offset(1))
            group.decide(upTo: 1)
            #expect(PartitionManifest(capture, of: group[0].log, now: 0) != nil)
            group.decide(upTo: 2)
            expectNil(PartitionManifest(capture, of: group[0].log, now: 0))
        }
        expectEqual(holds.limit, Offset(.max))
    }

    @Test func `a replica that still has a marker does not list it for the bucket`() async throws {
        let group = try TieredReplicas(segmentBytes: [1 << 20, 1 << 20])
        for replica in group.replicas { replica.abort(count: 1) }
        group.apply(try group.storeTail())
        group.decide()
        try await group[0].clean()
        group.apply(try group.storeCleaned())
        expectEqual(group[1].log.abortedInBucket.count, 1)
        group.decide(cleanEverywhere: 2, dropBefore: 2)
        expectTrue(
            group[1].transactions.aborted.count == 1 && group[1].log.abortedInBucket.count == 0
        )
    }

    @Test func `a downloaded log drops the tombstones that the bucket still had`() async throws {
        let group = try uploadedLog()
        group.decide()
        try await group[0].clean()
        group.apply(try group.storeCleaned())
        group.decide(cleanEverywhere: 5, dropBefore: 5)
        let restored = try group.restore(manifest(of: group))
        expectTrue(!restored.state.isStale)
        expectTrue(!restored.state.needsCleaning)
        try await group.download(into: restored)
        expectTrue(try restored.offsets() == [1, 3, 4] && !restored.state.isStale)
        try restored.restart()
        try await restored.clean()
        try expectEqual(restored.offsets(), [4])
    }

    @Test func `a download begins inside a batch, and ends if the start passes it`() async throws {
        let group = try TieredReplicas()
        group[0].append(CompactedLog.batch([("a", "1"), ("b", "1"), ("c", "1")]))
        group.apply(try group.storeTail())
        group[0].log.deleteRecords(before: Offset(1))
        let (whole, emptied) = (
            try group.restore(manifest(of: group)), try group.restore(manifest(of: group))
        )
        try await group.download(into: whole)
        try expectEqual(whole.committed(), ["b=1", "c=1"])
        emptied.beforeStep = { [unowned emptied] in emptied.log.deleteRecords(before: Offset(3)) }
        await #expect(throws: CleaningInterrupted.self) { try await group.download(into: emptied) }
        emptied.flush()
        expectTrue(!emptied.disk.paths.contains { $0.hasSuffix(".log") })
    }

    @Test func `a download takes a batch once that two extents share`() async throws {
        let group = try TieredReplicas()
        group[0].append(CompactedLog.batch([("a", "1"), ("b", "1"), ("c", "1")]))
        group[0].put("d", "1")
        let (whole, copy) = (try group.storeTail(), try group.storeTail())
        group.apply(whole)
        group.apply(copy?.clamped(to: Offset(1)..<Offset(4)))
        expectEqual(group.remote.extents.map(\.offsets.lowerBound), [0, 1])
        let restored = try group.restore(manifest(of: group))
        try await group.download(into: restored)
        try expectEqual(restored.committed(), ["a=1", "b=1", "c=1", "d=1"])
    }

    @Test func `a download goes on after a power cut at any change of the disk`() async throws {
        let group = try TieredReplicas()
        for number in 0..<6 {
            group[0].put("key \(number)", "value")
            group.apply(try group.storeTail())
        }
        let (saved, expected) = (try manifest(of: group), try group[0].committed())
        var resumed = 0
        for changes in 1... {
            let restored = try group.restore(saved, segmentBytes: 200)
            restored.disk.changesUntilPowerCut = changes
            _ = try? await group.download(into: restored)
            let wasCut = !restored.disk.isOn
            try restored.restart()
            if try await group.download(into: restored) == 1 { resumed += 1 }
            restored.put("later", "1")
            restored.flush()
            try restored.restart()
            try expectEqual(restored.committed(), expected + ["later=1"], "change \(changes)")
            if !wasCut { break }
        }
        #expect(resumed > 0)
    }

    /// Leaders alternate and clean at different times, uploads arrive late, and half of the logs are
    /// compacted before their first upload.
    @Test(arguments: 1...sized(2, full: 6) as ClosedRange<UInt64>)
    func `every manifest restores the committed table`(seed: UInt64) async throws {
        var generator = SeededGenerator(seed: seed)
        let group = try TieredReplicas(segmentBytes: [400, 1_500, 1 << 20])
        var model = Model()
        var late: [RemoteExtent] = []
        var cut: (capture: PartitionManifest.Capture, model: Model)?
        var (holds, restores) = (CompactionHolds(), 0)
        for step in 1...500 {
            let leader = generator.below(3)
            let (log, state) = (group[leader].log, group[leader].state)
            switch generator.below(16) {
            case 0..<6: model.write(step, to: group, &generator)
            case 6:
                // Only the leader is live; the others may be stale afterwards.
                group.decide(
                    upTo: min(log.firstUnstableOffset, holds.limit).rawValue
                        * Int64(generator.below(2)),
                    cleanEverywhere: state.cleanedThrough.rawValue,
                    dropBefore: state.cleanEverywhere.rawValue
                )
            case 7, 8, 9: try await group[leader].clean()
            case 10, 11:
                guard seed % 2 == 0 || step > 150 else { continue }
                let extent = try group.storeTail(from: leader, batches: 1 + generator.below(20))
                if let extent { late.append(extent) }
                group.apply(extent)
            case 12, 13:
                let extent = try group.storeCleaned(
                    from: leader,
                    maxBytes: 1 + generator.below(4_000)
                )
                if let extent { late.append(extent) }
                group.apply(extent)
            case 14:
                if generator.below(4) == 0 { group.apply(late.randomElement(using: &generator)) }
            default:
                guard let (capture, saved) = cut else {
                    cut = (group.capture(leader), model)
                    if let cut { holds.add(cut.capture) }
                    continue
                }
                guard let manifest = PartitionManifest(capture, of: log, now: 0) else {
                    #expect(group.remote.end < capture.end)
                    if !group.remote.isTiered { cut = nil }
                    continue
                }
                let restored = try group.restore(manifest, segmentBytes: 600)
                try await group.download(into: restored)
                try saved.check(restored)
                restored.decide(dropBefore: restored.log.logEndOffset.rawValue)
                try await restored.clean()
                try expectEqual(restored.committed().count, saved.table.count)
                try saved.check(restored)
                (cut, restores) = (nil, restores + 1)
            }
        }
        #expect(restores > 0)
    }

    /// The committed records, by offset.
    private struct Model {
        private typealias Entry = (offset: Offset, key: String, value: String?)

        private var committed: [Entry] = []
        private var open: [[Entry]] = [[], []]

        var table: [String: String] {
            committed.sorted { $0.offset < $1.offset }.reduce(into: [:]) { $0[$1.key] = $1.value }
        }

        mutating func write(_ step: Int, to group: TieredReplicas, _ random: inout SeededGenerator)
        {
            let (producer, choice) = (random.below(2), random.below(8))
            let (key, value) = ("key \(random.below(8))", random.below(3) == 0 ? nil : "\(step)")
            let entry = (group[0].log.logEndOffset, key, value)
            switch choice {
            case 0..<3:
                for replica in group.replicas { replica.put(key, value) }
                committed.append(entry)
            case 3, 4:
                for replica in group.replicas { replica.send(Int64(producer), (key, value)) }
                open[producer].append(entry)
            default:
                for replica in group.replicas {
                    replica.end(Int64(producer), choice == 5 ? .abort : .commit)
                }
                if choice != 5 { committed += open[producer] }
                open[producer] = []
            }
        }

        func check(_ restored: CompactedLog) throws {
            let read = try restored.committed(maxBytes: 500)
            let written = Set(committed.map { $0.key + ($0.value.map { "=" + $0 } ?? "") })
            expectTrue(read.allSatisfy(written.contains))
            var found: [String: String] = [:]
            for fields in read.map({ $0.split(separator: "=").map(String.init) }) {
                found[fields[0]] = fields.dropFirst().first
            }
            expectEqual(found, table)
        }
    }
}

import Platform
import TestSupport
import Testing

@testable import WriteAheadLog

/// Files at either end of the log that are deleted or cut, which no later batch reveals.
struct MissingFileTests {
    enum Loss: CaseIterable, Sendable {
        case oldestDeleted, newestDeleted, newestEmptied, newestCutToHeader, newestCutInBatch
        case newestCutBetweenBatches, newestHeaderFlipped, allDeleted
    }

    private func file(_ sequence: UInt64) -> String { "/wal/" + FileName.log(sequence) }

    /// A log whose newest file has several batches; after many, its first files are released.
    private func log(batches: Int) throws -> LogHarness {
        let harness = LogHarness()
        let log = try harness.open()
        for _ in 0..<batches { harness.write() }
        while try last(harness).offset < 3 * WALBlock.size { harness.write() }
        if try last(harness).file > 4 { log.release(before: 3) }
        harness.machine.settle()
        return harness
    }

    private func last(_ harness: LogHarness) throws -> WALPosition {
        try unwrap(harness.positions[harness.acknowledged - 1])
    }

    /// Returns the file that the error must name.
    private func inflict(_ loss: Loss, on harness: LogHarness) throws -> String {
        let position = try last(harness)
        let (oldest, newest) = (file(try unwrap(harness.log).oldestFile), file(position.file))
        func cut(to size: Int) { harness.files.change(newest) { $0.removeLast($0.count - size) } }
        switch loss {
        case .oldestDeleted:
            try harness.files.remove(oldest)
            return oldest
        case .newestDeleted: try harness.files.remove(newest)
        case .newestEmptied: cut(to: 0)
        case .newestCutToHeader: cut(to: WALBlock.size)
        case .newestCutInBatch: cut(to: position.end - 1)
        case .newestCutBetweenBatches: cut(to: WALBlock.roundedDown(position.offset))
        case .newestHeaderFlipped: harness.files.change(newest) { $0[25] ^= 1 }
        case .allDeleted:
            for path in harness.paths where path.hasSuffix(".wal") {
                try harness.files.remove(path)
            }
            return oldest
        }
        return newest
    }

    @Test(arguments: Loss.allCases, [false, true])
    func `without peers the log is refused and unchanged`(loss: Loss, isClean: Bool) throws {
        for batches in [1, 40] {
            let harness = try log(batches: batches)
            if isClean { expectNil(harness.close()) }
            let path = try inflict(loss, on: harness)
            let before = harness.files.paths.map(harness.files.contents)
            #expect {
                try harness.open()
            } throws: { error in
                guard case .damaged(path, _, let remedy) = error as? WALError else { return false }
                return remedy.contains("chronik-server repair")
            }
            expectEqual(harness.files.paths.map(harness.files.contents), before)
        }
    }

    @Test(arguments: Loss.allCases, [false, true])
    func `with peers every start reports the loss until its files are released`(
        loss: Loss,
        isClean: Bool
    ) throws {
        for batches in [1, 40] {
            let harness = try log(batches: batches)
            let term = harness.submitted.map { TestRecord.record($0).term }.max() ?? 0
            if isClean { expectNil(harness.close()) }
            _ = try inflict(loss, on: harness)
            try harness.files.syncDirectory("/wal")
            harness.survivesDamage = true
            var generator = SeededGenerator(seed: 1)
            // Power cuts while it opens, a crash and a stop before any write, then after writes.
            for cut in 1...16 {
                harness.files.comeBack()
                harness.files.cutAt = cut
                _ = try? harness.open()
                harness.files.restart(&generator)
            }
            try harness.open()
            for round in 0..<4 {
                if round >= 2 { harness.write(2) }
                let all = harness.submitted
                if round % 2 == 1 { expectNil(harness.close()) }
                try harness.open()
                expectEqual(harness.found, all)
                let reported = try unwrap(harness.damage.last?.damage, "round \(round)")
                if loss != .oldestDeleted { #expect(reported.highestTerm >= term) }
            }
            for _ in 0..<20 { harness.write() }
            harness.log?.release(before: .max)
            harness.machine.settle()
            try harness.open()
            expectTrue(harness.damage.isEmpty)
            expectTrue(!harness.found.isEmpty)
        }
    }

    /// Without a batch in the newest file, a crash came between the bounds' update and the write.
    @Test(arguments: [false, true])
    func `a missing file before the newest is named`(newestHasBatch: Bool) throws {
        let harness = try log(batches: 40)
        let missing = try last(harness).file
        while try last(harness).file == missing { harness.write() }
        if !newestHasBatch {
            harness.files.change(file(missing + 1)) {
                $0.replaceSubrange(WALBlock.size..., with: $0[WALBlock.size...].map { _ in 0 })
            }
        }
        try harness.files.remove(file(missing))
        #expect {
            try harness.open()
        } throws: { error in
            guard case .damaged(file(missing), _, let remedy) = error as? WALError else {
                return false
            }
            return remedy.contains("the file is missing")
        }
    }

    @Test func `a prepared file that is deleted, cut or flipped is no loss`() throws {
        let harness = try log(batches: 40)
        while !harness.files.exists(file(try last(harness).file + 1)) { harness.write() }
        let prepared = file(try last(harness).file + 1)
        let newest = harness.submitted.last
        for change in 0..<3 {
            let copy = LogHarness(harness.files.duplicate())
            if change == 0 { try copy.files.remove(prepared) }
            copy.files.change(prepared) { if change == 1 { $0 = [] } else { $0[25] ^= 1 } }
            try copy.open()
            expectEqual(copy.found.last, newest)
            for _ in 0..<20 { copy.write() }
            let all = copy.submitted
            try copy.open()
            expectEqual(copy.found, all)
        }
    }

    @Test func `damaged bounds are rebuilt`() throws {
        let harness = try log(batches: 40)
        let newest = try last(harness).file
        for at in Array(0..<20) + Array(WALBlock.size..<WALBlock.size + 52) {
            for isCut in [false, true] {
                let copy = LogHarness(harness.files.duplicate())
                copy.files.change(LogHarness.boundsPath) {
                    if isCut { $0.removeLast($0.count - at) } else { $0[at] ^= 1 }
                }
                try copy.open()
                expectEqual(copy.found.last, harness.submitted.last)
                let bounds = try LogBounds.read(copy.files, "/wal")
                expectEqual(bounds.oldest, 3)
                expectEqual(bounds.tail?.sequence, newest)
            }
        }
    }

    @Test func `a log without bounds opens on a full disk`() throws {
        let harness = try log(batches: 40)
        // As release 0.1.0 does when it opens the log.
        for path in harness.files.paths where path.hasSuffix(".new") {
            try harness.files.remove(path)
        }
        expectTrue(!harness.files.exists(LogHarness.boundsPath))
        let newest = harness.submitted.last
        harness.files.capacity = harness.files.usedBytes
        try harness.open()
        expectTrue(harness.found.last == newest)
        expectTrue(!harness.files.exists(LogHarness.boundsPath))
    }

    @Test func `the bounds cost one sync per file and none per commit`() throws {
        let harness = LogHarness()
        harness.configuration.termHeadroom = .max
        try harness.open()
        var syncs = 0
        harness.files.failure = { operation, path in
            if operation == .sync, path == LogHarness.boundsPath { syncs += 1 }
            return nil
        }
        for _ in 0..<40 { harness.write() }
        expectEqual(syncs, Int(try last(harness).file) - 1)
    }
}

import Bytes
import Platform
import Raft
import TestSupport
import Testing
import WriteAheadLog

@testable import RaftRuntime

/// A follower that caches small entries, and what a restart finds of them.
struct EntryCacheTests {
    private final class SmallEntries: EntryCachePolicy {
        func mayCache(_ entry: RaftEntry) -> Bool { entry.payload.count < 90 }
        var flushedIndex = LogIndex.zero
        func makeEntriesDurable() {}
    }

    private let follower: StoringFollower
    private let policy = SmallEntries()

    init() throws {
        follower = try StoringFollower()
        try beginCaching()
    }

    private func beginCaching() throws {
        let manager = try follower.replica.manager
        manager.journal = CacheJournal(
            of: manager,
            id: .random(in: 0 ... .max),
            worker: follower.machine.reading,
            maxBytes: 1 << 20
        ) { _ in }
        try follower.replica.cacheEntries(by: policy)
        follower.machine.settle()
    }

    /// The files with records, then the head.
    private func journalPaths() throws -> [String] {
        try follower.files.list(follower.directory).filter { $0.hasPrefix("cache-") }
            .map { follower.directory + "/" + $0 }
    }

    private func pass(seconds: Int64) {
        for _ in 0..<4 * seconds {
            follower.machine.clock.now += .milliseconds(250)
            follower.machine.loop.fireTimers()
            follower.machine.settle()
        }
    }

    private func expectLog(through last: UInt64, abstains: Bool) {
        expectEqual(follower.storage.lastIndex, LogIndex(last))
        expectEqual(follower.storage.abstention?.reason, abstains ? .cachedEntries : nil)
    }

    private func cached(_ index: UInt64, term: UInt64 = 2) -> RaftEntry {
        StoringFollower.entry(index, term: term, bytes: 50)
    }

    private func synced(_ index: UInt64) -> RaftEntry { StoringFollower.entry(index, bytes: 95) }

    private func restart() throws {
        follower.machine.settle()
        try follower.crash()
        try follower.start()
    }

    @Test func `the first cached entry waits for the mark, and later ones for no sync`() throws {
        try follower.append(cached(1))
        try follower.append(cached(2))
        expectEqual(follower.acknowledged, [])
        follower.machine.settle()
        try follower.append(cached(3), commit: 3)
        follower.machine.loop.turn()
        expectEqual(follower.acknowledged, [1, 2, 3])
        expectEqual(follower.state.values.count, 3)
    }

    @Test func `a kill loses nothing, nor does a power cut right after the next start`() throws {
        for index: UInt64 in 1...400 {
            try follower.append(cached(index))
            follower.machine.settle()
        }
        expectTrue(try journalPaths().count > 2)
        try restart()
        expectEqual(follower.foundEntries, [])
        expectLog(through: 400, abstains: false)
        follower.files.bootID = "second"
        try follower.crash()
        try follower.start()
        expectLog(through: 400, abstains: false)
        try restart()
        expectEqual(follower.foundEntries.count, 400)
        try expectEqual(journalPaths(), [])
    }

    enum Mishap: CaseIterable {
        case powerCut, unknownBoot, failedSync, lostFile, shortFile, damage, oldMark, tornWrite
    }

    @Test(arguments: Mishap.allCases)
    func `a replica abstains unless its journal is certainly complete`(mishap: Mishap) throws {
        if mishap == .unknownBoot {
            follower.files.bootID = nil
            try restart()
            try beginCaching()
        }
        try follower.append(cached(1), cached(2))
        follower.machine.settle()
        let file = try follower.files.open(journalPaths()[0], .readWrite)
        let inSecondRecord = 190
        func zero(_ count: Int) throws {
            let zeros = ByteSlice([UInt8](repeating: 0, count: count))
            try file.write(gathering: [zeros], at: inSecondRecord)
        }
        switch mishap {
        case .powerCut: follower.files.bootID = "second"
        case .unknownBoot: break
        case .failedSync:
            follower.files.journalErrors = ["fdatasync": .inputOutput]
            try follower.crash()
            follower.files.journalErrors = [:]
        case .lostFile: try follower.files.remove(file.path)
        case .shortFile: try file.truncate(to: inSecondRecord)
        case .damage: try zero(1)
        case .tornWrite: try zero(100)
        case .oldMark:
            follower.storage.cache.mark = .memory
            try follower.replica.syncCachedEntries()
        }
        try restart()
        let kept: [Mishap: UInt64] = [.lostFile: 0, .shortFile: 1, .damage: 1, .tornWrite: 1]
        expectLog(through: kept[mishap] ?? 2, abstains: mishap != .tornWrite)
    }

    @Test func `entries that the journal refuses wait for the WAL, until it works again`() throws {
        try follower.append(cached(1))
        follower.machine.settle()
        follower.files.journalErrors = ["write": .noSpace]
        try follower.append(cached(2))
        try follower.append(cached(3))
        follower.machine.loop.turn()
        expectEqual(follower.acknowledged, [1])
        follower.files.journalErrors = [:]
        pass(seconds: 1)
        expectEqual(follower.acknowledged, [1, 2, 3])
        try follower.append(cached(4))
        try restart()
        expectEqual(follower.foundEntries.count, 3)
        expectLog(through: 4, abstains: false)
    }

    @Test func `the journal keeps the last entry until the WAL covers it`() throws {
        for index: UInt64 in 1...2 {
            try follower.append(cached(index))
            pass(seconds: 3)
        }
        policy.flushedIndex = LogIndex(2)
        pass(seconds: 25)
        try expectEqual(journalPaths().count, 2)
        try restart()
        expectLog(through: 0, abstains: true)
    }

    @Test func `a start without the journal abstains in a later term, also after another crash`()
        throws
    {
        try follower.append(cached(1), cached(2), commit: 2)
        follower.storage.stageState()
        try follower.append(cached(3), commit: 3)
        follower.machine.settle()
        for path in try journalPaths() { try follower.files.remove(path) }
        for _ in 0..<2 {
            try restart()
            expectEqual(follower.foundEntries, [])
            expectEqual(follower.storage.hardState.commit, .zero)
            expectEqual(
                follower.storage.abstention,
                Abstention(until: Term(3), reason: .cachedEntries)
            )
        }
    }

    @Test func `a synced entry takes all before it along`() throws {
        try follower.append(cached(1), cached(2))
        try follower.append(synced(3))
        try restart()
        expectEqual(follower.foundEntries, ["entry 1@2", "entry 2@2", "entry 3@2"])
    }

    @Test func `nothing is cached until a synced entry is applied`() throws {
        try follower.append(synced(1))
        try follower.append(cached(2), commit: 1)
        follower.machine.settle()
        try follower.append(cached(3))
        try restart()
        expectEqual(follower.foundEntries, ["entry 1@2", "entry 2@2"])
    }

    @Test func `an entry that replaces another is synced`() throws {
        try follower.append(cached(1), cached(2), cached(3), cached(4))
        try follower.heartbeat(term: 3)
        try follower.append(cached(2, term: 3), term: 3)
        try restart()
        expectEqual(follower.foundEntries, ["entry 1@2", "entry 2@3"])
        expectLog(through: 2, abstains: false)
    }

    @Test func `a replica that stops caching has all its entries and does not abstain`() throws {
        try follower.append(cached(1), cached(2))
        try follower.replica.cacheEntries(by: nil)
        try restart()
        expectEqual(follower.storage.lastIndex, LogIndex(2))
        expectNil(follower.storage.abstention)
    }

    @Test func `a state machine that lacks the cached entries it took over is noticed`() throws {
        try follower.append(cached(1), cached(2), commit: 2)
        follower.machine.settle()
        try follower.replica.truncatePrefix(through: LogIndex(2))
        follower.machine.settle()
        #expect(throws: RaftLogReadError.compacted) { try follower.crash() }
    }

    @Test func `the mark does not make damage look harmless`() throws {
        try follower.append(cached(1))
        follower.machine.settle()
        follower.files.bootID = "second"
        try follower.crash()
        follower.storage.abstain(until: Term(2), .damagedLog)
        try follower.start()
        expectEqual(follower.storage.abstention, Abstention(until: Term(3), reason: .damagedLog))
    }
}

import Raft
import TestSupport
import Testing

@testable import RaftRuntime

/// A follower that acknowledges small entries from memory, and what a restart finds of them.
@Suite struct EntryCacheTests {
    private final class SmallEntries: EntryCachePolicy {
        func mayCache(_ entry: RaftEntry) -> Bool { entry.payload.count < 90 }
    }

    private let follower: StoringFollower
    private let policy = SmallEntries()

    init() throws {
        follower = try StoringFollower()
        try follower.replica.cacheEntries(by: policy)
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

    @Test func `the first cached entry waits for the mark, and later ones for nothing`() throws {
        try follower.append(cached(1))
        try follower.append(cached(2))
        expectEqual(follower.acknowledged, [])
        follower.machine.settle()
        try follower.append(cached(3), commit: 3)
        expectEqual(follower.acknowledged, [1, 2, 3])
        expectEqual(follower.state.values.count, 3)
    }

    @Test func `a start with the mark abstains in a later term, also after another crash`() throws {
        try follower.append(cached(1), cached(2), commit: 2)
        follower.storage.stageState()
        try follower.append(cached(3), commit: 3)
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
        try follower.append(cached(1), cached(2))
        try follower.heartbeat(term: 3)
        try follower.append(cached(2, term: 3), term: 3)
        try restart()
        expectEqual(follower.foundEntries, ["entry 1@2", "entry 2@3"])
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
        try follower.crash()
        follower.storage.abstain(until: Term(2), .damagedLog)
        try follower.start()
        expectEqual(follower.storage.abstention, Abstention(until: Term(3), reason: .damagedLog))
    }
}

import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct KeptOffsetsTests {
    enum Interlude: CaseIterable {
        case nothing, failover, newTopic, groupDeletion, expiry
    }

    private let log = PositionLog()

    @Test(arguments: Interlude.allCases, [true, false])
    func `a deleted topic's offsets return, whatever came between`(
        interlude: Interlude,
        isResponsive: Bool
    ) {
        log.commit(10, 20)
        let act = log.deleteTopic(isResponsive: isResponsive)
        switch interlude {
        case .nothing: break
        case .failover: log.failOver(keeping: 2)
        case .newTopic:
            log.create("t")
            log.commit(1, 2)
        case .groupDeletion: log.deleteGroup()
        case .expiry:
            log.wall += 30 * PositionLog.day
            log.expire()
        }
        let visible: [Offset] = interlude == .newTopic ? [1, 2] : []
        if isResponsive || interlude != .nothing { expectEqual(log.offsets(), visible) }
        expectEqual(log.shard.topicPositions.groups(of: act).groups, ["g"])
        log.bringBack(act, as: "u") {
            log.expire()
            log.failOver()
        }
        log.expire()
        expectEqual(log.offsets(in: "u"), [10, 20])
        expectEqual(log.offsets(), visible)
    }

    @Test(arguments: [TransactionMarker.Outcome.commit, .abort], [true, false])
    func `a pending offset follows its transaction`(
        outcome: TransactionMarker.Outcome,
        endsWhileKept: Bool
    ) {
        log.commit(10)
        log.commit(15, producer: 1)
        let act = log.deleteTopic()
        #expect(log.shard.unstablePartitions(group: "g").isEmpty)
        log.failOver()
        if endsWhileKept { log.end(1, outcome) }
        log.bringBack(act, as: "t")
        expectEqual(log.shard.unstablePartitions(group: "g").isEmpty, endsWhileKept)
        log.failOver()
        if !endsWhileKept { log.end(1, outcome) }
        expectEqual(log.offsets(), [outcome == .commit ? 15 : 10])
    }

    @Test func `a commit in flight at the deletion is kept`() {
        log.commitsAtOnce = false
        log.commit(10)
        let act = log.deleteTopic()
        log.create("t")
        log.commit(1)
        log.flush()
        log.commitsAtOnce = true
        log.bringBack(act, as: "u")
        expectEqual(log.offsets(), [1])
        expectEqual(log.offsets(in: "u"), [10])
    }

    @Test func `two topics of one name keep their own offsets`() {
        log.commit(10)
        let first = log.deleteTopic()
        log.create("t")
        log.commit(1)
        let second = log.deleteTopic(isResponsive: false)
        log.bringBack(first, as: "t")
        log.bringBack(second, as: "u")
        expectEqual(log.offsets(), [10])
        expectEqual(log.offsets(in: "u"), [1])
    }

    @Test func `a return overwrites no newer offset`() {
        log.commit(10, 20)
        let before = log.image
        let act = log.deleteTopic()
        let after = log.image
        log.image = before
        log.commit(11)
        log.image = after
        log.bringBack(act, as: "t")
        expectEqual(log.offsets(), [11, 20])
    }

    @Test func `a leader whose metadata lags behind the undo leaves the offsets alone`() {
        log.commit(10)
        let act = log.deleteTopic()
        let outdated = log.image
        log.bringBack(act, as: "t")
        let current = log.image
        log.image = outdated
        log.failOver()
        log.run { shard, _ in shard.topicDeleted("t", id: act.topicID, now: 0) }
        expectEqual(log.offsets(), [10])
        // Once the return is forgotten it takes them, and gives them back when it has caught up.
        log.image = current
        log.wall += 2 * PositionLog.day
        log.expire()
        log.image = outdated
        log.failOver()
        log.image = current
        log.expire()
        expectEqual(log.offsets(), [10])
    }

    @Test func `the offsets of a final deletion are dropped`() {
        log.commit(10, 20)
        let act = log.deleteTopic()
        log.expire()
        expectEqual(log.shard.recordCount, 3)
        log.finalize(act)
        log.expire()
        log.failOver(keeping: 100)
        expectEqual(log.shard.recordCount, 0)
    }

    @Test func `offsets that yielded to memory are named as missing`() {
        let share = MemoryShare(limit: 10_000)
        let log = PositionLog { $0.groupShare = share }
        log.commit(10)
        let act = log.deleteTopic()
        let others = MemoryCharge(to: share)
        others.bytes = 10_000
        log.expire()
        log.failOver()
        let found = log.shard.topicPositions.groups(of: act)
        expectTrue(found.groups.isEmpty)
        expectTrue(found.missing.count == 1)
        others.bytes = 0
    }

    @Test func `a compaction's copy gets the source's offsets, without their epochs`() {
        log.commit(10, 20)
        let act = log.addAct(.compaction(previous: [], copy: log.create("copy")), on: "t")
        log.bringBack(act, as: "u") { log.failOver() }
        log.expire()
        expectEqual(log.offsets(), [10, 20])
        expectEqual(log.offsets(in: "u"), [10, 20])
        expectEqual(
            log.shard.committedOffset(group: "g", topic: "u", partition: 0)?.leaderEpoch,
            -1
        )
    }
}

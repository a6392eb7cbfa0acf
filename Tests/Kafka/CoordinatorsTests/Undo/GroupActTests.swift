import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import TestSupport
import Testing

struct GroupActTests {
    private let log = PositionLog()
    private let tool = PositionLog.tool

    @Test(arguments: [0, 2, 100])
    func `each reset of a tool is an act, also after the log was cut`(kept: Int) {
        log.commit(10, 20)
        for offset: Offset in [50, 90, 0] { log.commit(offset, by: tool) }
        log.failOver(keeping: kept)
        let acts = log.acts
        expectEqual(acts.map(\.principal), ["User:ann", "User:ann", "User:ann"])
        for (act, before) in zip(acts, [10, 50, 90] as [Offset]).reversed() {
            expectEqual(log.undo(act), ErrorCode.none)
            expectEqual(log.offsets(), [before, 20])
        }
        let offset = log.shard.committedOffset(group: "g", topic: "t", partition: 0)
        expectEqual(offset?.metadata, "at 10")
        expectEqual(offset?.leaderEpoch, 3)
        expectEqual(log.undo(acts[0]), .resourceNotFound)
    }

    @Test func `an undo is an act, and removes an offset that the reset had added`() {
        log.commit(10)
        log.commit(0, 5, by: tool)
        log.undo()
        expectEqual(log.offsets(), [10])
        expectTrue(log.acts.map(\.kind) == [.undo] && log.acts[0].principal == "User:bob")
        log.undo()
        expectEqual(log.offsets(), [0, 5])
    }

    @Test func `an act saves what a commit in flight leaves`() {
        log.commit(10)
        log.commitsAtOnce = false
        log.commit(20)
        log.commit(10, by: tool)
        log.flush()
        log.commitsAtOnce = true
        log.undo()
        expectEqual(log.offsets(), [20])
    }

    @Test func `a manually assigned consumer costs one act and no further record`() {
        let consumer = Requester(principal: "User:app", connection: "consumer")
        log.commit(100)
        log.commit(0, by: tool)
        for offset: Offset in 1...20 { log.commit(offset, by: consumer) }
        let before = log.recordCount
        for offset: Offset in 21...120 { log.commit(offset, by: consumer) }
        expectEqual(log.recordCount, before + 100)
        log.commit(500, by: tool)
        expectEqual(log.acts.map(\.kind), [.reset, .commits, .reset])
        let acts = log.acts
        for (act, before) in zip(acts, [100, 0, 120] as [Offset]).reversed() {
            log.undo(act)
            expectEqual(log.offsets(), [before])
        }
    }

    @Test func `short-lived consumers do not displace a reset`() {
        log.commit(0)
        log.commit(1_000, by: tool)
        for offset: Offset in 1_001...1_100 {
            log.commit(offset, by: Requester(principal: nil, connection: "\(offset)"))
        }
        expectEqual(log.acts.count, 32)
        log.undo(log.acts.first)
        expectEqual(log.offsets(), [0])
    }

    @Test func `what destroys nothing is no act`() {
        log.commit(10, by: tool)
        log.commit(10, by: tool)
        log.commit(0, by: tool, producer: 1)
        expectTrue(log.acts.isEmpty)
        expectTrue(log.recordCount == 3)
    }

    @Test func `nothing is saved below level 4, or while undo is off`() {
        let (old, off) = (PositionLog(level: .level3), PositionLog())
        off.image.replay(.brokerConfig(key: "undo.retention.ms", value: "0"))
        for log in [old, off] {
            log.commit(10)
            log.commit(0, by: tool)
            expectEqual(log.recordCount, 2)
        }
    }

    @Test func `deleted offsets and a deleted group return, with their retention anew`() {
        log.commit(10, 20)
        var request = OffsetDeleteRequest()
        (request.groupId, request.topics) = ("g", [.init()])
        (request.topics[0].name, request.topics[0].partitions) = ("t", [.init()])
        log.run { $0.deleteOffsets(request, by: tool, token: $1, now: 0) }
        expectEqual(log.offsets(), [20])
        log.undo()
        log.wall += 6 * PositionLog.day + PositionLog.day / 2
        log.deleteGroup()
        log.failOver()
        #expect(log.shard.list().isEmpty)
        expectEqual(log.acts.map(\.kind), [.groupDeletion])
        log.wall += PositionLog.day - 1
        log.undo()
        log.expire()
        expectEqual(log.offsets(), [10, 20])
    }

    @Test func `an undo waits for the members to leave`() {
        log.commit(10)
        log.commit(0, by: tool)
        var join = JoinGroupRequest()
        (join.groupId, join.protocolType, join.protocols) = ("g", "consumer", [.init()])
        (join.sessionTimeoutMs, join.rebalanceTimeoutMs) = (10_000, 10_000)
        log.run { $0.join(join, .init(clientID: "c", host: "/h", version: 3), token: $1, now: 0) }
        expectEqual(log.undo(), .nonEmptyGroup)
        expectEqual(log.offsets(), [0])
    }

    @Test func `positions follow their topic, and never reach another of its name`() throws {
        log.commit(10)
        log.commit(0, by: tool)
        let (reset, deletion) = (try unwrap(log.acts.last), log.deleteTopic())
        log.create("t")
        log.commit(3)
        let plan = try log.shard.groupActs.plan(reset.number, of: "g")
        expectTrue(plan.changes.isEmpty)
        expectTrue(plan.missing.count == 1)
        log.undo(reset)
        expectEqual(log.offsets(), [3])
        log.bringBack(deletion, as: "u")
        log.undo(reset)
        expectEqual(log.offsets(), [3])
        expectEqual(log.offsets(in: "u"), [10])
    }

    @Test func `acts expire, and can be purged`() {
        log.commit(10)
        log.commit(0, by: tool)
        log.wall += 1
        log.commit(5, by: tool)
        log.wall += PositionLog.day - 1
        log.expire()
        expectEqual(log.shard.recordCount, 2)
        log.run { $0.groupActs.purge(log.acts[0].number, of: "g", token: $1) }
        log.failOver(keeping: 100)
        expectEqual(log.shard.recordCount, 1)
    }

    @Test func `saved positions yield to the groups' memory, and cause no refusal`() {
        func admitted(withActs: Bool) -> Int {
            let (share, saved) = (MemoryShare(limit: 20_000), MemoryShare())
            let dropped = DroppedPositions()
            let log = PositionLog {
                ($0.groupShare, $0.savedShare, $0.droppedPositions) = (share, saved, dropped)
            }
            log.commit(100, 100)
            for offset: Offset in 1...20 {
                log.commit(Offset(100 - offset.rawValue), by: withActs ? tool : nil)
            }
            expectEqual(log.acts.count, (withActs ? 20 : 0))
            expectEqual(log.shard.groupActs.capacity(for: "g"), withActs ? .manyActs : .enough)
            let count = (0..<100).count { log.commit(1, group: "\($0)") == ErrorCode.none }
            #expect(share.bytes + saved.bytes <= share.limit)
            expectEqual(log.shard.groupActs.capacity(for: "g"), withActs ? .lacksMemory : .enough)
            expectEqual(dropped.lastTime != nil, withActs)
            return count
        }
        expectEqual(admitted(withActs: true), admitted(withActs: false))
    }

    @Test func `offsets expire by the cluster's retention, not by this node's`() {
        let (log, old) = (
            PositionLog { $0.options.offsetsRetention = 100 },
            PositionLog(level: .level3) { $0.options.offsetsRetention = 100 }
        )
        for log in [log, old] {
            log.commit(10)
            log.wall += 6 * PositionLog.day
            log.expire()
        }
        expectTrue(log.offsets() == [10])
        expectTrue(old.offsets().isEmpty)
    }

    // MARK: Share groups

    private func resetShares(to offset: Int64) {
        var request = AlterShareGroupOffsetsRequest()
        (request.groupId, request.topics) = ("g", [.init()])
        (request.topics[0].topicName, request.topics[0].partitions) = ("t", [.init()])
        request.topics[0].partitions[0].startOffset = offset
        log.run { $0.shares.alterOffsets(request, by: tool, token: $1, now: 0) }
    }

    @Test(arguments: [false, true])
    func `a share group's state is saved before it changes, and returns whole`(deletes: Bool) {
        let state = SavedDelivery(start: 4, progress: ByteSlice("ranges"))
        resetShares(to: 1)
        log.confirmIntents()
        if deletes { log.deleteGroup() } else { resetShares(to: 9) }
        log.failOver()
        expectEqual(log.shard.shares.unsavedPartitions(of: "g").count, 1)
        expectEqual(log.undo(), .leaderNotAvailable)
        log.confirmIntents(reporting: state)
        if deletes { log.deleteGroup() }
        expectEqual(log.shard.list().isEmpty, deletes)
        expectEqual(log.acts.count, 1)
        log.undo()
        log.failOver()
        expectEqual(log.intents.map(\.progress), [state.progress])
    }

    @Test func `a delivery state that was too large to save is named as missing`() throws {
        resetShares(to: 1)
        log.confirmIntents()
        resetShares(to: 9)
        log.confirmIntents(reporting: SavedDelivery(start: 4, progress: nil))
        let plan = try log.shard.groupActs.plan(try unwrap(log.acts.last).number, of: "g")
        expectEqual(plan.changes.map(\.restored), [4])
        expectEqual(plan.missing.count, 1)
    }
}

import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// A shard whose log has transactional records and markers, and can be rewritten and truncated.
private final class OffsetsLog {
    enum Entry {
        case record(CoordinatorRecord, ProducerIdentity?)
        case marker(TransactionMarker)
    }

    var wall: ClusterTime = 1_700_000_000_000
    lazy var shard = makeShard()
    private(set) var entries: [Entry] = []
    private var start = 0
    private var firstOffsets: [Int64: Int] = [:]

    private func makeShard() -> GroupCoordinatorShard {
        GroupCoordinatorShard(settings: GroupSettings()) { [unowned self] in
            wall
        } memberSuffix: {
            "m"
        }
    }

    private static func replay(_ entry: Entry, at offset: Int, in shard: GroupCoordinatorShard) {
        switch entry {
        case .record(let record, let producer):
            let origin = RecordOrigin(offset: Offset(Int64(offset)), transaction: producer)
            shard.replay(record, from: origin, isLoading: false)
        case .marker(let marker): shard.replay(marker)
        }
    }

    func append(_ entry: Entry) {
        switch entry {
        case .record(_, let producer?):
            firstOffsets[producer.id] = firstOffsets[producer.id] ?? entries.count
        case .marker(let marker): firstOffsets[marker.producer.id] = nil
        case .record: break
        }
        Self.replay(entry, at: entries.count, in: shard)
        entries.append(entry)
    }

    /// Commits the writes, and returns the replies.
    @discardableResult
    func take(_ effects: GroupEffects) -> [GroupReply] {
        var replies = effects.replies.map(\.reply)
        for write in effects.writes {
            var producer: ProducerIdentity?
            if case .transactional(_, let own, _) = write.kind { producer = own }
            for record in write.records { append(.record(record, producer)) }
            replies += take(shard.appendFinished(write.id, .none, now: 0))
        }
        return replies
    }

    @discardableResult
    func commit(
        _ offset: Int64,
        partition: Int32 = 0,
        by producer: Int64? = nil,
        member: String = "",
        generation: Int32 = -1
    ) -> ErrorCode? {
        var entry = OffsetCommitRequest.OffsetCommitRequestPartition()
        entry.partitionIndex = partition
        entry.committedOffset = offset
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        topic.name = "t"
        topic.partitions = [entry]
        var request = OffsetCommitRequest()
        request.groupId = "g"
        request.memberId = member
        request.generationIdOrMemberEpoch = generation
        request.topics = [topic]
        let kind = producer.map {
            CoordinatorWrite.Kind.transactional(
                id: "x",
                producer: .init(id: $0, epoch: 0),
                addsPartition: false
            )
        }
        let effects = shard.commitOffsets(request, as: kind ?? .timed, token: ReplyToken(1), now: 0)
        guard case .offsetCommit(let response) = take(effects).first else { return nil }
        return ErrorCode(rawValue: response.topics[0].partitions[0].errorCode)
    }

    func end(_ producer: Int64, _ outcome: TransactionMarker.Outcome) {
        let identity = ProducerIdentity(id: producer, epoch: 0)
        append(.marker(.init(producer: identity, outcome: outcome, coordinatorEpoch: 1)))
    }

    /// Writes a snapshot as the runtime does; `race` appends markers that were in flight.
    func rewrite(keeping kept: Int = 0, race: () -> Void = {}) {
        let stable = firstOffsets.values.min() ?? entries.count
        let records = shard.snapshotKeys.flatMap(shard.records)
        race()
        for record in records { append(.record(record, nil)) }
        start = max(start, stable - kept)
    }

    func restarted() -> GroupCoordinatorShard {
        let other = makeShard()
        for offset in start..<entries.count { Self.replay(entries[offset], at: offset, in: other) }
        return other
    }
}

extension GroupCoordinatorShard {
    fileprivate func offset(_ partition: Int32 = 0) -> Int64? {
        committedOffset(group: "g", topic: "t", partition: partition)?.offset.rawValue
    }

    fileprivate var unstable: Set<Int32> { unstablePartitions(group: "g")["t"] ?? [] }
}

struct TransactionalOffsetTests {
    private static let month: Milliseconds = 30 * 86_400_000
    private let log = OffsetsLog()

    // KAFKA-17507
    @Test func `an offset is unstable until its marker, and visible with it`() {
        log.commit(5)
        expectEqual(log.commit(9, by: 1), ErrorCode.none)
        expectEqual(log.shard.offset(), 5)
        expectEqual(log.shard.unstable, [0])
        log.end(1, .commit)
        expectTrue(log.shard.offset() == 9)
        expectTrue(log.shard.unstable.isEmpty)
    }

    @Test func `an aborted offset leaves nothing, not even its group`() {
        log.commit(9, by: 1)
        expectEqual(log.shard.snapshotKeys, ["g"])
        log.end(1, .abort)
        expectTrue(log.shard.offset() == nil)
        expectTrue(log.shard.snapshotKeys.isEmpty)
    }

    // KAFKA-19163
    @Test func `expiry spares a group and an offset with a pending commit`() {
        log.commit(5)
        log.commit(6, partition: 1)
        log.commit(9, by: 1)
        log.commit(10, partition: 2, by: 1)
        log.wall += Self.month
        log.take(log.shard.expireOffsets())
        expectEqual([0, 1, 2].map(log.shard.offset), [5, nil, nil])
        log.end(1, .commit)
        for shard in [log.shard, log.restarted()] {
            expectEqual([0, 1, 2].map(shard.offset), [9, nil, 10])
        }
    }

    @Test func `a deleted group loses its pending offsets too`() {
        log.commit(9, by: 1)
        expectEqual(log.take(log.shard.delete("g", token: ReplyToken(2), now: 0)), [.delete(0)])
        log.end(1, .commit)
        expectTrue(log.shard.offset() == nil)
        expectTrue(log.restarted().snapshotKeys.isEmpty)
    }

    @Test(arguments: [false, true])
    func `a rewritten offset does not win over a pending commit`(markerIsFirst: Bool) {
        log.commit(5)
        log.commit(9, by: 1)
        log.rewrite { if markerIsFirst { log.end(1, .commit) } }
        if !markerIsFirst { log.end(1, .commit) }
        expectEqual(log.shard.offset(), 9)
        expectEqual(log.restarted().offset(), 9)
    }

    // Redpanda #31483
    @Test(arguments: 1...sized(14, full: 40) as ClosedRange<UInt64>)
    func `of racing commits the later record wins, live and after a restart`(seed: UInt64) {
        var state = seed
        func draw(_ bound: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % bound
        }
        // Each commit's value is its turn, so the later record has the larger value.
        var committed: [Int32: Int64] = [:]
        var pending: [Int64: [Int32: Int64]] = [:]
        func endOne() {
            let (producer, commits) = (Int64(draw(3)), draw(3) > 0)
            let offsets = pending.removeValue(forKey: producer) ?? [:]
            if commits { committed.merge(offsets, uniquingKeysWith: max) }
            log.end(producer, commits ? .commit : .abort)
        }
        for turn in Int64(0)..<80 {
            let partition = Int32(draw(3))
            switch draw(10) {
            case 0..<2:
                log.commit(turn, partition: partition)
                committed[partition] = turn
            case 2..<6:
                let producer = Int64(draw(3))
                log.commit(turn, partition: partition, by: producer)
                pending[producer, default: [:]][partition] = turn
            case 6..<9: endOne()
            default: log.rewrite(keeping: draw(4)) { if draw(2) == 0 { endOne() } }
            }
            for shard in [log.shard, log.restarted()] {
                let partitions: [Int32] = [0, 1, 2]
                let found: [Int64?] = partitions.map { shard.offset($0) }
                let expected: [Int64?] = partitions.map { committed[$0] }
                expectEqual(found, expected)
                expectEqual(shard.unstable, Set(pending.values.flatMap(\.keys)))
            }
        }
    }

    // KAFKA-18060
    @Test func `a producer that names no member commits to a group with members`() throws {
        var entry = JoinGroupRequest.JoinGroupRequestProtocol()
        entry.name = "range"
        var join = JoinGroupRequest()
        join.groupId = "g"
        join.sessionTimeoutMs = 10_000
        join.protocolType = "consumer"
        join.protocols = [entry]
        let client = GroupClient(clientID: "c", host: "/h", version: 2)
        log.take(log.shard.join(join, client, token: ReplyToken(2), now: 0))
        log.take(log.shard.expire(now: 3_000))
        expectEqual(log.shard.describe("g").members.map(\.memberId), ["c-m"])
        expectEqual(log.commit(1), .unknownMemberId)
        expectEqual(log.commit(2, by: 1), ErrorCode.none)
        expectEqual(log.commit(3, by: 1, member: "c-m", generation: 0), .illegalGeneration)
        expectEqual(log.commit(4, by: 1, member: "gone", generation: 1), .unknownMemberId)
        log.end(1, .commit)
        expectEqual(log.shard.offset(), 2)
    }
}

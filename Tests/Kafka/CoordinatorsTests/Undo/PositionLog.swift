import Bytes
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import ServerDefaults
import TestSupport
import Testing

@testable import ClusterMetadata

/// A shard at feature level 4 with the topic "t", on a log that has transactions and can be rewritten.
final class PositionLog {
    private enum Entry {
        case record(CoordinatorRecord, ProducerIdentity?)
        case marker(TransactionMarker)
    }

    static let day: Milliseconds = 86_400_000
    static let tool = Requester(principal: "User:ann", connection: "tool")

    var wall: ClusterTime = 1_700_000_000_000
    var image = MetadataImage()
    var mayExpire = true
    /// Otherwise writes stay in flight until ``flush()``.
    var commitsAtOnce = true
    private(set) lazy var shard = makeShard()
    private(set) var intents: [ShareIntent] = []
    private let settings: GroupSettings
    private var entries: [Entry] = []
    private var start = 0
    private var firstOffsets: [Int64: Int] = [:]
    private var inFlight: [CoordinatorWrite] = []
    private var replies: [GroupReply] = []

    init(level: FeatureLevel = .level4, _ change: (inout GroupSettings) -> Void = { _ in }) {
        var settings = GroupSettings()
        settings.options.initialRebalanceDelay = 0
        change(&settings)
        self.settings = settings
        image.replay(.featureLevel(level))
        create("t")
    }

    var recordCount: Int { entries.count }

    private func makeShard() -> GroupCoordinatorShard {
        GroupCoordinatorShard(
            settings: settings,
            clusterTime: { [unowned self] in wall },
            mayExpire: { [unowned self] _ in mayExpire },
            image: { [unowned self] in image },
            memberSuffix: { "m" }
        )
    }

    // MARK: The log

    private func replay(at offset: Int) {
        switch entries[offset] {
        case .record(let record, let producer):
            let origin = RecordOrigin(offset: Offset(Int64(offset)), transaction: producer)
            shard.replay(record, from: origin, isLoading: false)
        case .marker(let marker): shard.replay(marker)
        }
    }

    private func append(_ entry: Entry) {
        switch entry {
        case .record(_, let producer?):
            firstOffsets[producer.id] = firstOffsets[producer.id] ?? entries.count
        case .marker(let marker): firstOffsets[marker.producer.id] = nil
        case .record: break
        }
        entries.append(entry)
        replay(at: entries.count - 1)
    }

    /// Returns the last reply that the call has caused.
    @discardableResult
    func run(_ body: (GroupCoordinatorShard, ReplyToken) -> GroupEffects) -> GroupReply? {
        replies = []
        take(body(shard, ReplyToken(1)))
        if commitsAtOnce { flush() }
        return replies.last
    }

    private func take(_ effects: GroupEffects) {
        replies += effects.replies.map(\.reply)
        inFlight += effects.writes
        for case .changeShareState(_, let sent) in effects.actions { intents = sent }
    }

    func flush() {
        while !inFlight.isEmpty {
            let write = inFlight.removeFirst()
            var producer: ProducerIdentity?
            if case .transactional(_, let own, _) = write.kind { producer = own }
            for record in write.records { append(.record(record, producer)) }
            take(shard.appendFinished(write.id, .none, now: 0))
        }
    }

    /// Rewrites the log, cuts it `kept` records before that, and lets another node lead.
    func failOver(keeping kept: Int = 0) {
        let stable = firstOffsets.values.min() ?? entries.count
        for record in shard.snapshotKeys.flatMap(shard.records) { append(.record(record, nil)) }
        start = max(start, stable - kept)
        shard = makeShard()
        for offset in start..<entries.count { replay(at: offset) }
        expectEqual(shard.unknownRecords, 0)
        run { shard, _ in shard.lead(epoch: 2, now: 0) }
    }

    func expire() { run { shard, _ in shard.removeExpired(image: image, now: 0) } }

    // MARK: Topics

    @discardableResult
    func create(_ name: String) -> KafkaUUID {
        let id = KafkaUUID(high: 7, low: image.nextGroupID)
        image.replay(.topic(id: id, name: name))
        for index: Int32 in 0..<2 {
            image.replay(
                .partition(topicID: id, index: index, groupID: image.nextGroupID, replicas: [1])
            )
        }
        return id
    }

    func addAct(_ kind: UndoAct.Kind, on name: String) -> UndoAct {
        let act = UndoAct(
            id: image.undo.nextID,
            kind: kind,
            topicID: image.topic(name)?.id ?? .zero,
            topic: name,
            principal: nil,
            time: wall,
            lastTime: wall
        )
        image.replay(.undo(.act(act)))
        if let id = act.keptTopicID {
            image.replay(.undo(.rename(topicID: id, to: MetadataImage.keptName(of: id))))
        }
        return act
    }

    @discardableResult
    func deleteTopic(_ name: String = "t", isResponsive: Bool = true) -> UndoAct {
        let act = addAct(.topicDeletion, on: name)
        if isResponsive { run { shard, _ in shard.topicDeleted(name, id: act.topicID, now: 0) } }
        return act
    }

    /// The steps of the keeper; `meanwhile` runs while the name is only reserved.
    func bringBack(_ act: UndoAct, as name: String, meanwhile: () -> Void = {}) {
        var act = act
        act.state = .undoing(name: name)
        image.replay(.undo(.act(act)))
        let reply = run {
            act.kind == .topicDeletion
                ? $0.topicPositions.restore(act, as: name, token: $1)
                : $0.topicPositions.copy(act, as: name, token: $1)
        }
        expectEqual(reply, .undo(nil))
        meanwhile()
        image.replay(.undo(.end(act: act.id, .undone)))
        image.replay(.undo(.rename(topicID: act.keptTopicID ?? .zero, to: name)))
    }

    func finalize(_ act: UndoAct) {
        image.replay(.undo(.end(act: act.id, .expired)))
        image.replay(.removeTopic(id: act.topicID))
    }

    // MARK: Groups

    /// Commits to the first partitions of the topic.
    @discardableResult
    func commit(
        _ offsets: Offset...,
        in name: String = "t",
        group: String = "g",
        by requester: Requester? = nil,
        producer: Int64? = nil,
        member: String = "m",
        memberEpoch: Int32? = nil
    ) -> ErrorCode? {
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        topic.name = name
        topic.partitions = offsets.enumerated().map { index, offset in
            var entry = OffsetCommitRequest.OffsetCommitRequestPartition()
            (entry.partitionIndex, entry.committedOffset) = (Int32(index), offset.rawValue)
            (entry.committedLeaderEpoch, entry.committedMetadata) = (3, "at \(offset)")
            return entry
        }
        var request = OffsetCommitRequest()
        (request.groupId, request.topics) = (group, [topic])
        if let memberEpoch {
            (request.memberId, request.generationIdOrMemberEpoch) = (member, memberEpoch)
        }
        let kind: CoordinatorWrite.Kind? = producer.map {
            .transactional(id: "x", producer: .init(id: $0, epoch: 0), addsPartition: false)
        }
        let ids = [name: image.topic(name)?.id ?? .zero]
        let reply = run {
            $0.commitOffsets(
                request,
                version: 9,
                as: kind ?? .timed,
                topicIDs: ids,
                by: requester,
                token: $1,
                now: 0
            )
        }
        guard case .offsetCommit(let response) = reply else { return nil }
        return ErrorCode(rawValue: response.topics[0].partitions[0].errorCode)
    }

    func end(_ producer: Int64, _ outcome: TransactionMarker.Outcome) {
        let identity = ProducerIdentity(id: producer, epoch: 0)
        append(.marker(.init(producer: identity, outcome: outcome, coordinatorEpoch: 1)))
    }

    func deleteGroup() { run { $0.delete("g", by: Self.tool, token: $1, now: 0) } }

    func offsets(in topic: String = "t", group: String = "g") -> [Offset] {
        shard.committedOffsets(group: group, topic: topic).flatMap(\.partitions).map(
            \.offset.offset
        )
    }

    var acts: [PositionAct] { shard.groupActs.list(of: "g") }

    /// Undoes the latest act unless one is given; `.none` if that has succeeded.
    @discardableResult
    func undo(_ act: PositionAct? = nil) -> ErrorCode? {
        let number = (act ?? acts.last)?.number ?? -1
        let reply = run { $0.groupActs.undo(number, of: "g", by: "User:bob", token: $1, now: 0) }
        guard case .undo(let failure) = reply else { return nil }
        return failure?.code ?? ErrorCode.none
    }

    /// Does what the driver does, with leaders that report `state` and confirm.
    func confirmIntents(reporting state: SavedDelivery? = nil) {
        let states = shard.shares.unsavedPartitions(of: "g").map {
            (topic: $0.topic, index: $0.index, state: state)
        }
        run { $0.shares.save(states, of: "g", token: $1, now: 0) }
        let codes = intents.map { _ in ErrorCode.none }
        run { shard, _ in shard.shares.stateChanged(intents, codes, of: "g", now: 0) }
    }
}

import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

struct FollowedOffsetTests {
    private let log = PositionLog()

    private var place: PartitionID {
        PartitionID(topic: log.image.topic("t")?.id ?? .zero, index: 0)
    }

    private var group: LocalGroup? {
        FollowedOffsets(log.shard).groups(on: [place.topic]) { _ in true }["g"]
    }

    @discardableResult
    private func move(
        from old: Offset?,
        to new: Offset?,
        use: LocalGroup.Use = .neverJoined
    ) -> GroupReply? {
        let change = GroupUpdate.Change(place, from: old, to: new.map { GroupOffset($0) })
        let update = GroupUpdate(of: "g", use: use, [change])
        return log.run {
            FollowedOffsets($0).apply(
                update,
                by: Requester(principal: "link:move"),
                token: $1,
                now: 0
            )
        }
    }

    private func heartbeats() -> [Int16] {
        let client = GroupClient(clientID: "client", host: "/127.0.0.1", version: 1)
        var consumer = ConsumerGroupHeartbeatRequest()
        (consumer.groupId, consumer.memberId, consumer.memberEpoch) = ("g", "a", 7)
        var streams = StreamsGroupHeartbeatRequest()
        (streams.groupId, streams.memberId, streams.memberEpoch) = ("g", "a", 7)
        var share = ShareGroupHeartbeatRequest()
        (share.groupId, share.memberId, share.memberEpoch) = ("g", "a", 7)
        let replies = [
            log.run { $0.consumerHeartbeat(consumer, client, token: $1, now: 0) },
            log.run { $0.streamsHeartbeat(streams, client, token: $1, now: 0) },
            log.run {
                $0.shares.heartbeat(share, client, isMetadataInDoubt: false, token: $1, now: 0)
            },
        ]
        return replies.map {
            switch $0 {
            case .consumerHeartbeat(let response): response.errorCode
            case .streamsHeartbeat(let response, _): response.errorCode
            case .shareHeartbeat(let response): response.errorCode
            default: 0
            }
        }
    }

    @Test func `a position goes forward and back, and is deleted`() {
        for (old, new): (Offset?, Offset?) in [(nil, 900), (900, 100), (100, nil)] {
            expectEqual(move(from: old, to: new), .followed(.none))
            expectEqual(group?.positions[place]?.offset, new)
        }
    }

    @Test func `an update of a group that has changed since it was read is refused`() {
        log.commit(8)
        expectEqual(move(from: 5, to: 6), .followed(.invalidUpdateVersion))
        expectEqual(move(from: 8, to: 6, use: .hadMembers), .followed(.invalidUpdateVersion))
        log.commitsAtOnce = false
        log.commit(9)
        expectEqual(move(from: 8, to: 6), .followed(.invalidUpdateVersion))
        log.flush()
        expectEqual(log.offsets(), [9])
    }

    @Test func `a commit that the link takes back can be undone, without an act per round`() {
        move(from: nil, to: 200)
        move(from: 200, to: 300)
        #expect(log.acts.isEmpty)
        for trial: Offset in [800, 850] {
            log.commit(trial)
            move(from: trial, to: 300)
        }
        expectEqual(log.acts.map(\.principal), ["link:move"])
        expectEqual(log.undo(), ErrorCode.none)
        expectEqual(log.offsets(), [800])
    }

    @Test func `a position is due again before it expires`() {
        move(from: nil, to: 5)
        expectEqual(group?.aged, [])
        log.wall += PositionLog.day
        expectEqual(group?.aged, [place])
        move(from: 5, to: 5)
        expectEqual(group?.aged, [])
    }

    @Test func `a member of a missing group is to join again only where it may come from a source`()
    {
        expectEqual(Set(heartbeats()), [ErrorCode.groupIdNotFound.rawValue])
        let mirror = TopicMirror(linkID: KafkaUUID(high: 1, low: 1), sourceTopicID: .zero)
        log.image.replay(.link(.mirror(topicID: place.topic, mirror)))
        expectEqual(Set(heartbeats()), [ErrorCode.unknownMemberId.rawValue])
    }
}

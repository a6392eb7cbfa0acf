import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Testing

extension Coordinator {
    /// A coordinator with a topic "t", whose share groups' assignments are never postponed.
    static func forShares(
        partitions: Int32 = 2,
        _ change: (inout GroupSettings) -> Void = { _ in }
    ) -> Coordinator {
        withTopic(partitions: partitions) {
            $0.brokerConfigs["group.share.assignment.interval.ms"] = "0"
            change(&$0)
        }
    }

    /// A join, unless there is an epoch.
    @discardableResult
    func shareHeartbeat(
        _ member: String,
        epoch: Int32 = 0,
        topics: [String]? = nil,
        group: String = "g",
        inDoubt: Bool = false,
        startsOnly: Bool = false
    ) throws -> HeartbeatResult {
        var request = ShareGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (group, member, epoch)
        request.subscribedTopicNames = topics ?? (epoch == 0 ? ["t"] : nil)
        if startsOnly {
            request.unknownTaggedFields = [
                TaggedField(tag: PrivateTag.startOnly, data: ByteSlice())
            ]
        }
        let client = GroupClient(clientID: "client", host: "/127.0.0.1", version: 1)
        let token = perform {
            $0.shares.heartbeat(request, client, isMetadataInDoubt: inDoubt, token: $1, now: now)
        }
        guard case .shareHeartbeat(let response) = try reply(token, #_sourceLocation) else {
            throw WrongReply()
        }
        return HeartbeatResult(
            code: ErrorCode(rawValue: response.errorCode),
            message: response.errorMessage,
            member: response.memberId,
            epoch: response.memberEpoch,
            interval: response.heartbeatIntervalMs,
            assignment: response.assignment.map { assignment in
                NamedPartitions(
                    uniqueKeysWithValues: assignment.topicPartitions.map {
                        (image.topic($0.topicId)?.name ?? "deleted", $0.partitions)
                    }
                )
            }
        )
    }

    /// Ends the attempts in flight as the partitions' leaders would, and returns their intents.
    @discardableResult
    func respondToShareCalls(_ code: (ShareIntent) -> ErrorCode = { _ in .none }) -> [ShareIntent] {
        let calls = shareCalls
        shareCalls = []
        for (group, intents) in calls {
            take(shard.shares.stateChanged(intents, intents.map(code), of: group, now: now))
        }
        return calls.flatMap(\.intents)
    }

    /// Leaves the group empty, with all partitions of "t" started.
    @discardableResult
    func startShareGroup(_ group: String = "g") throws -> [ShareIntent] {
        try shareHeartbeat("starter", group: group)
        let intents = respondToShareCalls()
        try shareHeartbeat("starter", epoch: -1, group: group)
        return intents
    }

    func resetShares(
        _ offsets: KeyValuePairs<Int32, Int64>,
        of topic: String = "t",
        ifUnchangedSince version: ShareCoordinator.StateVersion? = nil
    ) -> ReplyToken {
        var request = AlterShareGroupOffsetsRequest()
        (request.groupId, request.topics) = ("g", [.init()])
        request.topics[0].topicName = topic
        request.topics[0].partitions = offsets.map { index, offset in
            var partition = AlterShareGroupOffsetsRequest.AlterShareGroupOffsetsRequestPartition()
            (partition.partitionIndex, partition.startOffset) = (index, offset)
            return partition
        }
        return perform {
            $0.shares.alterOffsets(request, ifUnchangedSince: version, token: $1, now: now)
        }
    }

    func deleteShares(of topics: [String]) -> ReplyToken {
        var request = DeleteShareGroupOffsetsRequest()
        request.groupId = "g"
        request.topics = topics.map { name in
            var topic = DeleteShareGroupOffsetsRequest.DeleteShareGroupOffsetsRequestTopic()
            topic.topicName = name
            return topic
        }
        return perform { $0.shares.deleteOffsets(request, token: $1, now: now) }
    }

    /// The error of the whole response if it has one, and else those of its items.
    func shareCodes(
        _ token: ReplyToken,
        _ place: SourceLocation = #_sourceLocation
    ) throws -> [ErrorCode?] {
        let (whole, items): (Int16, [Int16]) =
            switch try reply(token, place) {
            case .shareOffsetsAltered(let response):
                (response.errorCode, response.responses.flatMap(\.partitions).map(\.errorCode))
            case .shareOffsetsDeleted(let response):
                (response.errorCode, response.responses.map(\.errorCode))
            case .delete(let code): (code, [code])
            default: throw WrongReply()
            }
        return (whole == 0 ? items : [whole]).map { ErrorCode(rawValue: $0) }
    }

    func startedShares(of group: String = "g") -> [[Int32]]? {
        shard.shares.startedPartitions(of: group).map { Array($0.values) }
    }

    /// Another node takes over, with nothing but the log.
    func failOver(to epoch: LeaderEpoch) {
        loseLead()
        shareCalls = []
        restart()
        lead(epoch: epoch)
    }
}

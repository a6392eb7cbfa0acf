import Bytes
import ClusterMetadata
import Coordinators
import KafkaMessages
import KafkaProtocol
import Platform
import TestSupport
import Testing

/// Partitions by topic name.
typealias NamedPartitions = [String: [Int32]]

/// What a member says in a ConsumerGroupHeartbeat; `nil` is unchanged.
struct Heartbeat {
    var member: String
    var epoch: Int32
    var group = "g"
    var instance: String?
    var topics: [String]?
    var pattern: String?
    var assignor: String?
    var owned: NamedPartitions?
    var rebalanceTimeout: Int32 = -1
    var version: Int16 = 1

    static func join(
        _ member: String,
        topics: [String]? = ["t"],
        pattern: String? = nil,
        instance: String? = nil,
        assignor: String? = nil
    ) -> Heartbeat {
        Heartbeat(
            member: member,
            epoch: 0,
            instance: instance,
            topics: topics,
            pattern: pattern,
            assignor: assignor,
            owned: [:],
            rebalanceTimeout: 20_000
        )
    }
}

/// A ConsumerGroupHeartbeat's response.
struct HeartbeatResult {
    let code: ErrorCode?
    let message: String?
    let member: String?
    let epoch: Int32
    let interval: Int32
    let assignment: NamedPartitions?
}

extension Coordinator {
    /// A coordinator whose target assignments are never postponed, with a topic "t".
    static func withTopic(
        partitions: Int32 = 4,
        _ change: (inout GroupSettings) -> Void = { _ in }
    ) -> Coordinator {
        let coordinator = Coordinator {
            $0.consumer.assignmentInterval = 0
            change(&$0)
        }
        coordinator.grow("t", to: partitions)
        return coordinator
    }

    // MARK: Topics

    /// Creates the topic, or adds partitions to it.
    func grow(_ name: String, to count: Int32) {
        let id = image.topic(name)?.id ?? KafkaUUID(high: 7, low: image.nextGroupID)
        if image.topic(name) == nil { image.replay(.topic(id: id, name: name)) }
        for index in Int32(image.topic(id)?.partitions.count ?? 0)..<count {
            image.replay(
                .partition(topicID: id, index: index, groupID: image.nextGroupID, replicas: [1])
            )
        }
    }

    func deleteTopic(_ name: String) {
        if let id = image.topic(name)?.id { image.replay(.removeTopic(id: id)) }
    }

    func resolvePatterns() {
        let queries = patternQueries
        patternQueries = []
        for query in queries where isLeading {
            let matches = query.patterns.map {
                ($0, PatternQuery.matches(of: $0, in: query.topicNames))
            }
            take(
                shard.patternsResolved(
                    .init(uniqueKeysWithValues: matches),
                    of: query.group,
                    now: now
                )
            )
        }
    }

    // MARK: Requests

    @discardableResult
    func send(_ heartbeat: Heartbeat) -> ReplyToken {
        var request = ConsumerGroupHeartbeatRequest()
        request.groupId = heartbeat.group
        request.memberId = heartbeat.member
        request.memberEpoch = heartbeat.epoch
        request.instanceId = heartbeat.instance
        request.rebalanceTimeoutMs = heartbeat.rebalanceTimeout
        request.subscribedTopicNames = heartbeat.topics
        request.subscribedTopicRegex = heartbeat.pattern
        request.serverAssignor = heartbeat.assignor
        request.topicPartitions = heartbeat.owned?.map { name, partitions in
            var entry = ConsumerGroupHeartbeatRequest.TopicPartitions()
            (entry.topicId, entry.partitions) = (image.topic(name)?.id ?? .zero, partitions)
            return entry
        }
        let client = GroupClient(clientID: "c", host: "/host", version: heartbeat.version)
        return perform { $0.consumerHeartbeat(request, client, token: $1, now: now) }
    }

    func result(
        _ token: ReplyToken,
        _ place: SourceLocation = #_sourceLocation
    ) throws -> HeartbeatResult {
        guard case .consumerHeartbeat(let response) = try reply(token, place) else {
            throw WrongReply()
        }
        let topics = response.assignment?.topicPartitions.map {
            (image.topic($0.topicId)?.name ?? "deleted", $0.partitions)
        }
        return HeartbeatResult(
            code: ErrorCode(rawValue: response.errorCode),
            message: response.errorMessage,
            member: response.memberId,
            epoch: response.memberEpoch,
            interval: response.heartbeatIntervalMs,
            assignment: topics.map { NamedPartitions($0, uniquingKeysWith: +) }
        )
    }

    @discardableResult
    func ask(
        _ heartbeat: Heartbeat,
        _ place: SourceLocation = #_sourceLocation
    ) throws -> HeartbeatResult {
        try result(send(heartbeat), place)
    }

    /// A heartbeat in the member's current epoch.
    @discardableResult
    func poll(_ member: String, owning owned: NamedPartitions? = nil) throws -> HeartbeatResult {
        try ask(Heartbeat(member: member, epoch: try described(member).memberEpoch, owned: owned))
    }

    /// Lets the members confirm their assignments until the group is stable.
    func settle(_ members: String...) throws {
        for _ in 0..<2 {
            for member in members {
                guard let assignment = try poll(member).assignment else { continue }
                try poll(member, owning: assignment)
            }
        }
        try expectEqual(described().groupState, "Stable")
    }

    func commitCode(
        _ partitions: [Int32],
        member: String,
        epoch: Int32,
        version: Int16 = 9
    ) throws -> ErrorCode? {
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        topic.name = "t"
        topic.partitions = partitions.map { index in
            var partition = OffsetCommitRequest.OffsetCommitRequestPartition()
            (partition.partitionIndex, partition.committedOffset) = (index, 5)
            return partition
        }
        var request = OffsetCommitRequest()
        (request.groupId, request.memberId, request.topics) = ("g", member, [topic])
        request.generationIdOrMemberEpoch = epoch
        let ids = ["t": image.topic("t")?.id ?? .zero]
        let token = perform {
            $0.commitOffsets(request, version: version, topicIDs: ids, token: $1, now: now)
        }
        return try commitCodes(token).first ?? nil
    }

    // MARK: Descriptions

    func described() throws -> ConsumerGroupDescribeResponse.DescribedGroup {
        try #require(shard.describeConsumerGroup("g"))
    }

    func described(_ member: String) throws -> ConsumerGroupDescribeResponse.Member {
        try unwrap(try described().members.first { $0.memberId == member })
    }

    func owned(by member: String) throws -> NamedPartitions {
        try described(member).assignment.named
    }

    var groupType: GroupType? { shard.list().first { $0.id == "g" }?.type }
}

extension ConsumerGroupDescribeResponse.Assignment {
    var named: NamedPartitions {
        NamedPartitions(uniqueKeysWithValues: topicPartitions.map { ($0.topicName, $0.partitions) })
    }
}

/// The consumer protocol inside JoinGroup and SyncGroup.
enum Embedded {
    static func subscription(_ topics: [String], owning owned: NamedPartitions = [:]) -> ByteSlice {
        var message = ConsumerProtocolSubscription()
        message.topics = topics
        message.ownedPartitions = owned.sorted { $0.key < $1.key }.map { topic, partitions in
            var entry = ConsumerProtocolSubscription.TopicPartition()
            (entry.topic, entry.partitions) = (topic, partitions)
            return entry
        }
        return encode(message)
    }

    static func assignment(_ partitions: NamedPartitions, userData: String? = nil) -> ByteSlice {
        var message = ConsumerProtocolAssignment()
        message.userData = userData.map { ByteSlice($0) }
        message.assignedPartitions = partitions.sorted { $0.key < $1.key }.map {
            topic,
            partitions in
            var entry = ConsumerProtocolAssignment.TopicPartition()
            (entry.topic, entry.partitions) = (topic, partitions)
            return entry
        }
        return encode(message)
    }

    static func partitions(in assignment: ByteSlice) throws -> NamedPartitions {
        guard !assignment.isEmpty else { return [:] }
        let message: ConsumerProtocolAssignment = try decode(assignment)
        let topics = message.assignedPartitions.map { ($0.topic, $0.partitions) }
        return NamedPartitions(uniqueKeysWithValues: topics)
    }

    static func decode<Message: KafkaMessage>(_ bytes: ByteSlice) throws -> Message {
        var reader = ByteReader(bytes)
        let version = try reader.readInt16()
        return try Message(from: &reader, version: version)
    }

    private static func encode(_ message: some KafkaMessage) -> ByteSlice {
        var writer = ByteWriter()
        writer.write(Int16(1))
        #expect(throws: Never.self) { try message.encode(into: &writer, version: 1) }
        return writer.finishContiguous()
    }
}

extension Coordinator {
    /// A JoinGroup of a consumer, with a subscription that the coordinator can read.
    @discardableResult
    func joinClassic(
        _ id: String = "",
        topics: [String] = ["t"],
        owning owned: NamedPartitions = [:],
        instance: String? = nil,
        assignors: [String] = ["range"],
        version: Int16 = 3
    ) -> ReplyToken {
        let protocols = assignors.map { assignor in
            var entry = JoinGroupRequest.JoinGroupRequestProtocol()
            (entry.name, entry.metadata) = (assignor, Embedded.subscription(topics, owning: owned))
            return entry
        }
        var request = JoinGroupRequest()
        (request.groupId, request.memberId, request.groupInstanceId) = ("g", id, instance)
        (request.protocolType, request.protocols) = ("consumer", protocols)
        (request.sessionTimeoutMs, request.rebalanceTimeoutMs) = (45_000, 60_000)
        let client = GroupClient(clientID: "c", host: "/host", version: version)
        return perform { $0.join(request, client, token: $1, now: now) }
    }

    @discardableResult
    func syncClassic(
        _ id: String,
        generation: Int32,
        assignor: String? = nil,
        assigning assignments: [String: ByteSlice] = [:]
    ) -> ReplyToken {
        var request = SyncGroupRequest()
        request.protocolName = assignor
        (request.groupId, request.memberId, request.generationId) = ("g", id, generation)
        request.assignments = assignments.map { member, assignment in
            var entry = SyncGroupRequest.SyncGroupRequestAssignment()
            (entry.memberId, entry.assignment) = (member, assignment)
            return entry
        }
        return perform { $0.sync(request, token: $1, now: now) }
    }
}

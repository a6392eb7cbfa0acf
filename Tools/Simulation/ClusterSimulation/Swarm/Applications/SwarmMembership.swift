import Bytes
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform

/// One group protocol, as the only member of a group speaks it.
protocol SwarmMembership {
    /// `nil` while it has to join.
    var identity: MemberIdentity? { get }
    /// The topic id is zero in a protocol that has none.
    var assigned: [TopicPartition: KafkaUUID] { get }

    /// Joins, or sends a heartbeat; returns the coordinator's error.
    mutating func heartbeat() async -> ErrorCode?
    /// Whether this error of a commit makes the library join again.
    func rejoins(afterCommit error: ErrorCode) -> Bool
    /// Gives up its partitions.
    ///
    /// - Returns: What a commit carries until the member joins again; `nil` if the library refuses it.
    mutating func resign(after error: ErrorCode) -> MemberIdentity?
    func leave() async
}

struct ClassicMembership: SwarmMembership {
    let group: String
    let library: ClientLibrary
    let client: SwarmClient
    private var memberID = ""
    private(set) var identity: MemberIdentity?
    private(set) var assigned: [TopicPartition: KafkaUUID] = [:]

    init(of group: String, _ library: ClientLibrary, _ client: SwarmClient) {
        (self.group, self.library, self.client) = (group, library, client)
    }

    mutating func heartbeat() async -> ErrorCode? {
        guard let identity else { return await join() }
        var request = HeartbeatRequest()
        (request.groupId, request.memberId) = (group, identity.id)
        request.generationId = identity.epoch
        let response = await client.askCoordinator(of: group, request, version: 3) { $0.errorCode }
        return response.flatMap { ErrorCode(rawValue: $0.errorCode) }
    }

    func rejoins(afterCommit error: ErrorCode) -> Bool { true }

    mutating func resign(after error: ErrorCode) -> MemberIdentity? {
        let last = identity.take()
        assigned = [:]
        // An eager rebalance begins with a commit in the old generation.
        guard error != .rebalanceInProgress else { return last }
        if error != .illegalGeneration { memberID = "" }
        guard let last else { return nil }
        switch library {
        case .java: return nil
        case .aiokafka: return .anonymous
        case .librdkafka:
            return MemberIdentity(
                id: memberID,
                epoch: error == .illegalGeneration ? -1 : last.epoch
            )
        }
    }

    func leave() async {
        var request = LeaveGroupRequest()
        (request.groupId, request.memberId) = (group, memberID)
        _ = await client.askCoordinator(of: group, request, version: 1, errorCode: \.errorCode)
    }

    private mutating func join() async -> ErrorCode? {
        let plan = client.site.plan
        var subscription = ConsumerProtocolSubscription()
        subscription.topics = plan.topics
        var offered = JoinGroupRequest.JoinGroupRequestProtocol()
        (offered.name, offered.metadata) = ("range", ConsumerProtocolCoding.encode(subscription))
        var request = JoinGroupRequest()
        (request.groupId, request.memberId) = (group, memberID)
        (request.sessionTimeoutMs, request.rebalanceTimeoutMs) = (SwarmPlan.sessionTimeout, 1_000)
        (request.protocolType, request.protocols) = ("consumer", [offered])
        let joined = await client.askCoordinator(of: group, request, version: 3) { $0.errorCode }
        guard let joined, joined.errorCode == 0 else {
            return joined.flatMap { ErrorCode(rawValue: $0.errorCode) }
        }
        memberID = joined.memberId
        let partitions = plan.topics.flatMap(plan.partitions(of:))
        var own = SyncGroupRequest.SyncGroupRequestAssignment()
        (own.memberId, own.assignment) = (memberID, ConsumerProtocolCoding.encode(Set(partitions)))
        var sync = SyncGroupRequest()
        (sync.groupId, sync.memberId, sync.generationId) = (group, memberID, joined.generationId)
        sync.assignments = [own]
        let synced = await client.askCoordinator(of: group, sync, version: 3) { $0.errorCode }
        if synced?.errorCode == 0 {
            identity = MemberIdentity(id: memberID, epoch: joined.generationId)
            for partition in partitions { assigned[partition] = .zero }
        }
        return synced.flatMap { ErrorCode(rawValue: $0.errorCode) }
    }
}

/// A member of a consumer group (KIP-848) or of a streams group (KIP-1071), which keeps its id when it rejoins.
struct HeartbeatMembership: SwarmMembership {
    private typealias Reply = (code: Int16, epoch: Int32, assigned: [TopicPartition: KafkaUUID]?)

    /// In milliseconds; an application polls again within it, even if a commit times out.
    static let maxPollInterval = 5 * SwarmPlan.sessionTimeout

    private let group: String
    private let library: ClientLibrary
    private let client: SwarmClient
    private let memberID: String
    private(set) var identity: MemberIdentity?
    private(set) var assigned: [TopicPartition: KafkaUUID] = [:]

    init(of group: String, _ library: ClientLibrary, _ client: SwarmClient) {
        (self.group, self.library, self.client) = (group, library, client)
        memberID = "member-\(client.site.now)"
    }

    mutating func heartbeat() async -> ErrorCode? {
        guard let reply = await send(epoch: identity?.epoch ?? 0) else { return nil }
        if reply.code == 0 {
            identity = MemberIdentity(id: memberID, epoch: reply.epoch)
            assigned = reply.assigned ?? assigned
        }
        return ErrorCode(rawValue: reply.code)
    }

    /// Java's client only fails the commit, and learns of its removal from the next heartbeat.
    func rejoins(afterCommit error: ErrorCode) -> Bool { library != .java }

    mutating func resign(after error: ErrorCode) -> MemberIdentity? {
        (identity, assigned) = (nil, [:])
        return MemberIdentity(id: memberID, epoch: library == .java ? -1 : 0)
    }

    func leave() async { _ = await send(epoch: -1) }

    private func send(epoch: Int32) async -> Reply? {
        group == SwarmPlan.streamsGroup
            ? await sendAsStreams(epoch: epoch) : await sendAsConsumer(epoch: epoch)
    }

    private func sendAsConsumer(epoch: Int32) async -> Reply? {
        var request = ConsumerGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (group, memberID, epoch)
        request.rebalanceTimeoutMs = Self.maxPollInterval
        request.subscribedTopicNames = client.site.plan.topics
        request.topicPartitions = ConsumerProtocolCoding.byTopic(Set(assigned.keys)).map {
            var entry = ConsumerGroupHeartbeatRequest.TopicPartitions()
            entry.topicId = assigned[TopicPartition(topic: $0, partition: $1[0])] ?? .zero
            entry.partitions = $1
            return entry
        }
        let response = await client.askCoordinator(of: group, request, version: 1) { $0.errorCode }
        guard let response else { return nil }
        guard let entries = response.assignment?.topicPartitions else {
            return (response.errorCode, response.memberEpoch, nil)
        }
        let target = await client.resolve(entries.map { ($0.topicId, $0.partitions) })
        return (response.errorCode, response.memberEpoch, target)
    }

    /// Each subtopology reads one topic and has its name.
    private func sendAsStreams(epoch: Int32) async -> Reply? {
        var request = StreamsGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (group, memberID, epoch)
        (request.rebalanceTimeoutMs, request.processId) = (Self.maxPollInterval, memberID)
        request.activeTasks = StreamsHeartbeats.lists(of: Set(assigned.keys))
        (request.standbyTasks, request.warmupTasks) = ([], [])
        if epoch == 0 {
            var topology = StreamsGroupHeartbeatRequest.Topology()
            topology.subtopologies = client.site.plan.topics.map { name in
                var subtopology = StreamsGroupHeartbeatRequest.Subtopology()
                (subtopology.subtopologyId, subtopology.sourceTopics) = (name, [name])
                return subtopology
            }
            request.topology = topology
        }
        let response = await client.askCoordinator(of: group, request, version: 0) { $0.errorCode }
        guard let response else { return nil }
        let target = response.activeTasks.map { lists in
            Dictionary(
                uniqueKeysWithValues: StreamsHeartbeats.tasks(in: lists).map {
                    ($0, KafkaUUID.zero)
                }
            )
        }
        return (response.errorCode, response.memberEpoch, target)
    }
}

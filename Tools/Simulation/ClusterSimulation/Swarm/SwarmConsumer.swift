import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import KafkaWire
import Platform

/// The only member of its group, in the classic or the consumer protocol.
///
/// Like a real consumer it keeps its positions in memory, by topic name, resets one that is out of
/// range, and reads the committed offset only when it is assigned a partition.
struct SwarmConsumer: SwarmProcess {
    private let group: String
    private let client: SwarmClient
    private var memberID: String
    /// The generation or the member epoch; `nil` while it has to join.
    private var epoch: Int32?
    /// The topic id is zero in the classic protocol.
    private var assigned: [TopicPartition: KafkaUUID] = [:]
    private var positions: [TopicPartition: Int64] = [:]
    private var committed: [TopicPartition: Int64] = [:]

    private var site: SwarmSite { client.site }
    private var isClassic: Bool { group != SwarmPlan.consumerGroup }

    init(of group: String, _ client: SwarmClient) {
        (self.group, self.client) = (group, client)
        memberID = group == SwarmPlan.consumerGroup ? "member-\(client.site.now)" : ""
    }

    mutating func step(isStalled: Bool) async {
        if epoch == nil || assigned.isEmpty || site.chance(oneIn: 2) {
            if isClassic { await keepGeneration() } else { await reconcile() }
        }
        for partition in assigned.keys.sorted() where !isStalled { await poll(partition) }
        // Automatic commits lag behind, and repeat unchanged positions.
        if site.chance(oneIn: positions == committed ? 12 : 2) { await commit() }
    }

    mutating func close() async {
        await commit()
        guard isClassic else { return _ = await heartbeat(epoch: -1) }
        var request = LeaveGroupRequest()
        (request.groupId, request.memberId) = (group, memberID)
        _ = await client.askCoordinator(of: group, request, version: 1, errorCode: \.errorCode)
    }

    // MARK: Records

    private mutating func poll(_ partition: TopicPartition) async {
        if positions[partition] == nil { positions[partition] = await firstPosition(in: partition) }
        guard let position = positions[partition] else { return }
        switch await client.fetch(partition, from: position, wait: 0) {
        case .failed: break
        case .outOfRange:
            guard let start = await client.offset(.earliest, of: partition) else { return }
            site.world.narrate("\(group) resets \(partition) from \(position) to \(start)")
            CoverageMark.consumerReset.hit()
            positions[partition] = start
        case .fetched(let fetched):
            positions[partition] = fetched.next
            for record in fetched.records { site.swarm.ledger.deliver(record.id, to: group) }
            site.world.counts.polled += fetched.records.count
            if !isClassic, !fetched.records.isEmpty { SwarmFeature.consumerProtocol.mark.hit() }
        }
    }

    private func firstPosition(in partition: TopicPartition) async -> Int64? {
        let request = OffsetFetchRequest(group: group, [partition])
        let response = await client.askCoordinator(of: group, request, version: 5) { $0.errorCode }
        guard response?.errorCode == 0, let found = response?.topics.first?.partitions.first,
            found.errorCode == 0
        else { return nil }
        site.world.onNarrate?("\(group) finds offset \(found.committedOffset) for \(partition)")
        return found.committedOffset < 0
            ? await client.offset(.earliest, of: partition) : found.committedOffset
    }

    private mutating func commit() async {
        guard let epoch, !positions.isEmpty else { return }
        var request = OffsetCommitRequest(group: group, positions)
        (request.memberId, request.generationIdOrMemberEpoch) = (memberID, epoch)
        let code = await client.askCoordinator(of: group, request, version: 9) {
            $0.topics.first?.partitions.first?.errorCode
        }?.topics.first?.partitions.first?.errorCode
        guard code == 0 else { return handle(code) }
        site.world.onNarrate?("\(group) commits \(positions.sorted { $0.key < $1.key }.map(\.1))")
        committed = positions
        site.world.counts.commits += 1
    }

    // MARK: Membership

    private mutating func handle(_ code: Int16?) {
        switch code.flatMap(ErrorCode.init(rawValue:)) {
        case .unknownMemberId, .groupIdNotFound: if isClassic { memberID = "" }
        case .illegalGeneration, .rebalanceInProgress, .fencedMemberEpoch: break
        default: return
        }
        site.world.narrate("\(group) loses its partitions with error \(code ?? 0)")
        (epoch, assigned, positions) = (nil, [:], [:])
    }

    private mutating func keepGeneration() async {
        guard let epoch else { return await join() }
        var request = HeartbeatRequest()
        (request.groupId, request.memberId, request.generationId) = (group, memberID, epoch)
        let response = await client.askCoordinator(of: group, request, version: 3) { $0.errorCode }
        handle(response?.errorCode)
    }

    private mutating func join() async {
        var subscription = ConsumerProtocolSubscription()
        subscription.topics = site.plan.topics
        var offered = JoinGroupRequest.JoinGroupRequestProtocol()
        (offered.name, offered.metadata) = ("range", ConsumerProtocolCoding.encode(subscription))
        var request = JoinGroupRequest()
        (request.groupId, request.memberId) = (group, memberID)
        (request.sessionTimeoutMs, request.rebalanceTimeoutMs) = (3_000, 1_000)
        (request.protocolType, request.protocols) = ("consumer", [offered])
        let joined = await client.askCoordinator(of: group, request, version: 3) { $0.errorCode }
        guard let joined, joined.errorCode == 0 else { return handle(joined?.errorCode) }
        memberID = joined.memberId
        let partitions = site.plan.topics.flatMap(site.plan.partitions(of:))
        var own = SyncGroupRequest.SyncGroupRequestAssignment()
        (own.memberId, own.assignment) = (memberID, ConsumerProtocolCoding.encode(Set(partitions)))
        var sync = SyncGroupRequest()
        (sync.groupId, sync.memberId, sync.generationId) = (group, memberID, joined.generationId)
        sync.assignments = [own]
        let synced = await client.askCoordinator(of: group, sync, version: 3) { $0.errorCode }
        guard synced?.errorCode == 0 else { return handle(synced?.errorCode) }
        epoch = joined.generationId
        for partition in partitions { assigned[partition] = .zero }
    }

    private func heartbeat(epoch: Int32) async -> ConsumerGroupHeartbeatResponse? {
        var request = ConsumerGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (group, memberID, epoch)
        (request.rebalanceTimeoutMs, request.subscribedTopicNames) = (3_000, site.plan.topics)
        request.topicPartitions = ConsumerProtocolCoding.byTopic(Set(assigned.keys)).map {
            var entry = ConsumerGroupHeartbeatRequest.TopicPartitions()
            entry.topicId = assigned[TopicPartition(topic: $0, partition: $1[0])] ?? .zero
            entry.partitions = $1
            return entry
        }
        return await client.askCoordinator(of: group, request, version: 1) { $0.errorCode }
    }

    private mutating func reconcile() async {
        let response = await heartbeat(epoch: epoch ?? 0)
        guard let response, response.errorCode == 0 else { return handle(response?.errorCode) }
        epoch = response.memberEpoch
        guard let entries = response.assignment?.topicPartitions else { return }
        let target = await client.resolve(entries.map { ($0.topicId, $0.partitions) })
        positions = positions.filter { target[$0.key] == assigned[$0.key] }
        assigned = target
    }
}

import Bytes
import ClusterMetadata
import Coordinators
import FuzzDriver
import KafkaMessages
import KafkaProtocol
import Platform

/// A coordinator under requests of the input's choice.
///
/// For any input, every request gets exactly one response, every response can be encoded in the
/// request's version, and a coordinator that replays the log has the same records.
final class CoordinatorRun {
    typealias Encoder = (GroupReply) throws -> Void

    private let shard: GroupCoordinatorShard
    private let clock: SteppedClock
    private var now: Uptime {
        get { clock.now }
        set { clock.now = newValue }
    }
    private var nextToken: UInt64 = 1
    private var waiting: [ReplyToken: Encoder] = [:]
    private var writes: [CoordinatorWrite] = []
    private var log: [CoordinatorRecord] = []
    private var strings = RequestStrings()
    private let consumers = ConsumerRequests()
    private var queries: [PatternQuery] = []
    private var shareCalls: [(group: String, intents: [ShareIntent])] = []
    /// Per group, topic and partition, the last intent that its leader was sent.
    private var sentIntents: [String: ShareIntent] = [:]

    init() {
        nonisolated(unsafe) var members = 0
        let clock = SteppedClock()
        self.clock = clock
        var settings = GroupSettings()
        settings.brokerConfigs["group.streams.num.standby.replicas"] = "1"
        shard = GroupCoordinatorShard(
            settings: settings,
            clusterTime: { ClusterTime(clock.now.rawValue) },
            image: { [consumers] in consumers.image },
            memberSuffix: {
                members += 1
                // As long as the random text of the broker.
                return "\(members)-" + String(repeating: "0", count: 30)
            }
        )
    }

    func step(_ input: inout FuzzInput) {
        let choice = input.byte()
        if (0xb0..<0xd0).contains(choice) { return consumerStep(choice & 7, &input) }
        if (0x90..<0xb0).contains(choice) { return shareStep(choice & 7, &input) }
        if (0xd0..<0xe0).contains(choice) { return streamsHeartbeat(&input) }
        switch choice % 12 {
        case 0, 1: join(&input)
        case 2: sync(&input)
        case 3: heartbeat(&input)
        case 4: leave(&input)
        case 5, 6: commit(&input)
        case 7: delete(&input)
        case 8, 9: endWrite(&input)
        case 10:
            now += Int64(input.integer(UInt16.self)) * 100
            carryOut(shard.expire(now: now))
        default:
            now += Int64(input.integer(UInt16.self)) * 100_000
            carryOut(shard.expireOffsets())
        }
    }

    private func consumerStep(_ choice: UInt8, _ input: inout FuzzInput) {
        switch choice {
        case 0...2: consumerHeartbeat(&input)
        case 3: consumers.changeTopic(input.byte())
        case 4: join(&input, asConsumer: true)
        case 5: sync(&input, asConsumer: true)
        case 6:
            guard let query = queries.popLast() else { return }
            let matches = query.patterns.map {
                ($0, PatternQuery.matches(of: $0, in: query.topicNames))
            }
            carryOut(
                shard.patternsResolved(
                    .init(uniqueKeysWithValues: matches),
                    of: query.group,
                    now: now
                )
            )
        default:
            carryOut(shard.unload())
            (writes, queries, shareCalls) = ([], [], [])
            require(waiting.isEmpty, "\(waiting.count) requests wait at a follower")
            carryOut(shard.lead(epoch: 1, now: now))
        }
    }

    private func shareStep(_ choice: UInt8, _ input: inout FuzzInput) {
        let encode: Encoder = { reply in
            switch reply {
            case .shareHeartbeat(let response): try Encoded.check(response, 1)
            case .shareOffsetsAltered(let response): try Encoded.check(response, 0)
            case .shareOffsetsDeleted(let response): try Encoded.check(response, 0)
            default: finding("\(reply) is the response to a request about a share group")
            }
        }
        switch choice {
        case 0...2:
            let request = ShareRequests.heartbeat(&input, strings, epochs: consumers.epochs)
            let client = GroupClient(clientID: "client", host: "/127.0.0.1", version: 1)
            carryOut(shard.shares.heartbeat(request, client, token: token(encode), now: now))
        case 3:
            carryOut(
                shard.shares.alterOffsets(
                    ShareRequests.reset(&input, strings),
                    token: token(encode),
                    now: now
                )
            )
        case 4:
            carryOut(
                shard.shares.deleteOffsets(
                    ShareRequests.deletion(&input, strings),
                    token: token(encode),
                    now: now
                )
            )
        default:
            guard let (group, intents) = shareCalls.popLast() else { return }
            let outcomes: [ErrorCode] = [.none, .none, .requestTimedOut, .fencedStateEpoch]
            let codes = intents.map { _ in outcomes[Int(input.byte() & 3)] }
            carryOut(shard.shares.stateChanged(intents, codes, of: group, now: now))
        }
    }

    /// A leader is sent the same intent again, or one of a higher epoch.
    private func send(_ intents: [ShareIntent], of group: String) {
        shareCalls.append((group, intents))
        for intent in intents {
            let key = "\(group) \(intent.topicID) \(intent.partition)"
            guard let last = sentIntents.updateValue(intent, forKey: key) else { continue }
            require(
                last == intent || last.stateEpoch < intent.stateEpoch,
                "\(intent) follows \(last)"
            )
        }
    }

    func finish() {
        for group in shard.list() { _ = shard.describe(group.id) }
        checkReplay()
        carryOut(shard.unload())
        require(waiting.isEmpty, "\(waiting.count) requests got no response")
    }

    // MARK: Effects

    private func token(_ encode: @escaping Encoder) -> ReplyToken {
        defer { nextToken += 1 }
        waiting[ReplyToken(nextToken)] = encode
        return ReplyToken(nextToken)
    }

    private func carryOut(_ effects: GroupEffects) {
        writes += effects.writes
        for case .resolvePatterns(let query) in effects.actions { queries.append(query) }
        for case .changeShareState(let group, let intents) in effects.actions {
            send(intents, of: group)
        }
        for write in effects.writes { require(!write.records.isEmpty, "a write of no records") }
        for (token, reply) in effects.replies {
            guard let encode = waiting.removeValue(forKey: token) else {
                finding("\(reply) is a second response to a request")
            }
            if case .join(let response) = reply, Self.givesID(response) {
                strings.remember(member: response.memberId)
            }
            if case .consumerHeartbeat(let response) = reply, let member = response.memberId {
                strings.remember(member: member)
                consumers.epochs[member] = response.memberEpoch
            }
            if case .shareHeartbeat(let response) = reply, let member = response.memberId {
                consumers.epochs[member] = max(0, response.memberEpoch)
            }
            if case .streamsHeartbeat(let response, _) = reply {
                consumers.epochs[response.memberId] = max(0, response.memberEpoch)
            }
            do {
                try encode(reply)
            } catch {
                finding("\(reply) cannot be encoded: \(error)")
            }
        }
    }

    private static func givesID(_ response: JoinGroupResponse) -> Bool {
        [ErrorCode.none, .memberIdRequired].contains { $0.rawValue == response.errorCode }
    }

    private func endWrite(_ input: inout FuzzInput) {
        guard !writes.isEmpty else { return }
        // A partition's log grows in order; failures may come in any.
        let flags = input.byte()
        let fails = flags & 3 == 3
        let write = writes.remove(at: fails ? Int(flags >> 2) % writes.count : 0)
        if !fails {
            for record in write.records {
                shard.replay(
                    record,
                    from: RecordOrigin(offset: Offset(Int64(log.count))),
                    isLoading: false
                )
                log.append(record)
            }
        }
        carryOut(shard.appendFinished(write.id, fails ? .messageTooLarge : .none, now: now))
        for group in shard.list() { checkOwners(of: group.id) }
    }

    /// A coordinator that starts anew reads every record, and knows every offset.
    private func checkReplay() {
        let next = GroupCoordinatorShard(
            settings: GroupSettings(),
            clusterTime: { [now] in ClusterTime(now.rawValue) },
            memberSuffix: { "" }
        )
        for (offset, record) in log.enumerated() {
            next.replay(record, from: RecordOrigin(offset: Offset(Int64(offset))), isLoading: true)
        }
        require(next.unknownRecords == 0, "\(next.unknownRecords) records of the log are unknown")
        for group in shard.list() {
            let (mine, its) = (offsets(shard, group.id), offsets(next, group.id))
            require(mine == its, "\(group.id) had \(mine), has \(its)")
            require(
                shard.records(of: group.id) == next.records(of: group.id),
                "\(group.id) differs"
            )
        }
        carryOut(next.expire(now: now + 1))
    }

    private func offsets(_ shard: GroupCoordinatorShard, _ group: String) -> [String] {
        shard.committedOffsets(group: group).map { "\($0)" }
    }

    // MARK: Requests

    private func consumerHeartbeat(_ input: inout FuzzInput) {
        let client = GroupClient(
            clientID: "client",
            host: "/127.0.0.1",
            version: Int16(input.byte() & 1)
        )
        let request = consumers.heartbeat(&input, strings)
        let token = token {
            guard case .consumerHeartbeat(let response) = $0 else {
                finding("\($0) is the response to a ConsumerGroupHeartbeat")
            }
            try Encoded.check(response, client.version)
        }
        carryOut(shard.consumerHeartbeat(request, client, token: token, now: now))
    }

    private func streamsHeartbeat(_ input: inout FuzzInput) {
        let client = GroupClient(clientID: "client", host: "/127.0.0.1", version: 0)
        let request = StreamsRequests.heartbeat(&input, strings, epochs: consumers.epochs)
        let token = token {
            guard case .streamsHeartbeat(let response, _) = $0 else {
                finding("\($0) is the response to a StreamsGroupHeartbeat")
            }
            try Encoded.check(response, 0)
        }
        carryOut(shard.streamsHeartbeat(request, client, token: token, now: now))
    }

    /// No member of a consumer group is assigned a partition that another has.
    private func checkOwners(of group: String) {
        StreamsRequests.checkOwners(in: shard.describeStreamsGroup(group))
        var owned: Set<TopicPartition> = []
        for member in shard.describeConsumerGroup(group)?.members ?? [] where member.memberType == 1
        {
            for topic in member.assignment.topicPartitions {
                for index in topic.partitions {
                    let partition = TopicPartition(topic: topic.topicName, partition: index)
                    require(owned.insert(partition).inserted, "\(partition) has two owners")
                }
            }
        }
    }

    private func join(_ input: inout FuzzInput, asConsumer: Bool = false) {
        var request = JoinGroupRequest()
        let version = Int16(input.byte() % 10)
        strings.areCompact = version >= 6
        defer { strings.areCompact = true }
        request.groupId = strings.group(&input)
        request.memberId = strings.member(&input)
        request.groupInstanceId = version < 5 ? nil : strings.instance(&input)
        request.sessionTimeoutMs = 6_000 + Int32(input.byte()) * 1_000
        request.rebalanceTimeoutMs = Int32(input.integer(Int16.self)) * 10
        let choice = input.byte()
        request.protocolType = choice & 1 == 0 ? "consumer" : strings.name(&input)
        for number in 0..<1 + choice >> 6 {
            var entry = JoinGroupRequest.JoinGroupRequestProtocol()
            entry.name = choice & 2 == 0 ? "range \(number)" : strings.name(&input)
            entry.metadata = choice & 4 == 0 ? ByteSlice([0, 1, 0, 0]) : input.slice(24)
            if asConsumer { entry.metadata = ConsumerRequests.subscription(&input) }
            request.protocols.append(entry)
        }
        let client = GroupClient(
            clientID: choice & 8 == 0 ? "client" : strings.clientID(&input),
            host: "/127.0.0.1",
            version: version
        )
        let token = token {
            guard case .join(let response) = $0 else { finding("\($0) responds to a JoinGroup") }
            try Encoded.check(response, version)
        }
        carryOut(shard.join(request, client, token: token, now: now))
    }

    private func sync(_ input: inout FuzzInput, asConsumer: Bool = false) {
        var request = SyncGroupRequest()
        request.groupId = strings.group(&input)
        request.memberId = strings.member(&input)
        request.generationId = Int32(input.byte())
        request.groupInstanceId = strings.instance(&input)
        for member in strings.members.prefix(3) {
            var entry = SyncGroupRequest.SyncGroupRequestAssignment()
            entry.memberId = member
            entry.assignment = asConsumer ? ConsumerRequests.assignment(&input) : input.slice(8)
            request.assignments.append(entry)
        }
        let token = token {
            guard case .sync(let response) = $0 else { finding("\($0) responds to a SyncGroup") }
            try Encoded.check(response, 5)
        }
        carryOut(shard.sync(request, token: token, now: now))
    }

    private func heartbeat(_ input: inout FuzzInput) {
        var request = HeartbeatRequest()
        request.groupId = strings.group(&input)
        request.memberId = strings.member(&input)
        request.generationId = Int32(input.byte())
        request.groupInstanceId = strings.instance(&input)
        let token = token {
            guard case .heartbeat(let response) = $0 else {
                finding("\($0) responds to a Heartbeat")
            }
            try Encoded.check(response, 4)
        }
        carryOut(shard.heartbeat(request, token: token, now: now))
    }

    private func leave(_ input: inout FuzzInput) {
        var request = LeaveGroupRequest()
        let version = Int16(input.byte() % 6)
        strings.areCompact = version >= 4
        defer { strings.areCompact = true }
        request.groupId = strings.group(&input)
        request.memberId = version < 3 ? strings.member(&input) : ""
        for _ in 0..<(version < 3 ? 0 : input.byte() & 3) {
            var member = LeaveGroupRequest.MemberIdentity()
            member.memberId = strings.member(&input)
            member.groupInstanceId = strings.instance(&input)
            request.members.append(member)
        }
        let token = token {
            guard case .leave(let response) = $0 else { finding("\($0) responds to a LeaveGroup") }
            try Encoded.check(response, version)
        }
        carryOut(shard.leave(request, version: version, token: token, now: now))
    }

    private func commit(_ input: inout FuzzInput) {
        var request = OffsetCommitRequest()
        request.groupId = strings.group(&input)
        request.memberId = strings.member(&input)
        request.generationIdOrMemberEpoch = Int32(Int8(bitPattern: input.byte()))
        request.groupInstanceId = strings.instance(&input)
        var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
        // The handler lets through no topic that does not exist.
        topic.name = input.byte() & 1 == 0 ? "orders" : "payments"
        for _ in 0..<input.byte() & 3 {
            var partition = OffsetCommitRequest.OffsetCommitRequestPartition()
            partition.partitionIndex = Int32(input.byte() & 3)
            partition.committedOffset = input.integer()
            partition.committedMetadata = strings.instance(&input)
            topic.partitions.append(partition)
        }
        request.topics = [topic]
        let token = token {
            guard case .offsetCommit(let response) = $0 else {
                finding("\($0) for an OffsetCommit")
            }
            try Encoded.check(response, 9)
        }
        carryOut(
            shard.commitOffsets(request, token: token, now: now)
        )
    }

    private func delete(_ input: inout FuzzInput) {
        let choice = input.byte() % 3
        if choice == 0 { return carryOut(shard.topicDeleted("orders", id: .zero, now: now)) }
        let group = strings.group(&input)
        if choice == 1 {
            return carryOut(shard.delete(group, token: token { _ in }, now: now))
        }
        var topic = OffsetDeleteRequest.OffsetDeleteRequestTopic()
        topic.name = "orders"
        for index in 0..<Int32(input.byte() & 3) {
            var partition = OffsetDeleteRequest.OffsetDeleteRequestPartition()
            partition.partitionIndex = index
            topic.partitions.append(partition)
        }
        var request = OffsetDeleteRequest()
        request.groupId = group
        request.topics = [topic]
        carryOut(shard.deleteOffsets(request, token: token { _ in }, now: now))
    }
}

/// Whether a response can go out.
enum Encoded {
    static func check<M: KafkaMessage>(_ message: M, _ version: Int16) throws {
        var writer = ByteWriter()
        try message.encode(into: &writer, version: version)
        _ = writer.finish()
    }
}

/// The only clock that a coordinator sees during a run.
private final class SteppedClock {
    var now: Uptime = 0
}

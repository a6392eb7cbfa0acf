import Bytes
import KafkaClient
import KafkaHistory
import KafkaMessages
import KafkaProtocol
import Platform

/// One member of a consumer group: joins, reads what it is assigned, commits, and goes on through
/// every rebalance.
final class GroupMember: @unchecked Sendable {
    // Unchecked: the simulation runs on one thread.
    private enum Step {
        case join, stay, findCoordinator
    }

    let name: String
    let group: String
    private let topicPartitions: [TopicPartition]
    private let client: SimulatedClient
    private let sessions: SessionFetcher
    private var coordinator: Int32?
    private var memberID = ""
    private var generation: Int32 = -1
    private var readers: [PartitionReader] = []
    private(set) var hasEnded = false

    private var world: ClusterWorld { client.world }

    /// Long runs use a realistic timeout, to keep the number of heartbeats low.
    private var sessionTimeout: Int64 {
        .seconds(world.plan.isLong ? 30 : 3)
    }

    init(
        _ name: String,
        group: String,
        reading topicPartitions: [TopicPartition],
        in world: ClusterWorld
    ) {
        self.name = name
        self.group = group
        self.topicPartitions = topicPartitions
        client = SimulatedClient(name, in: world)
        sessions = SessionFetcher(client)
    }

    func run() async {
        while !world.areGroupsEnding {
            guard let node = await findCoordinator() else {
                await client.pause(upTo: .milliseconds(300))
                continue
            }
            guard await join(node), await askCommitted(node) else {
                await client.pause(upTo: .milliseconds(200))
                continue
            }
            await work(node)
        }
        await leave()
        hasEnded = true
    }

    // MARK: The coordinator

    private func findCoordinator() async -> Int32? {
        if let coordinator { return coordinator }
        guard let found = await client.coordinator(of: group) else { return nil }
        coordinator = found
        return coordinator
    }

    /// Reacts to an error from the coordinator.
    private func note(_ code: Int16) {
        switch ErrorCode(rawValue: code) {
        case .notCoordinator, .coordinatorNotAvailable: coordinator = nil
        case .unknownMemberId: memberID = ""
        default: break
        }
    }

    /// Clients do not expect every API to report that the coordinator is loading.
    private func expectNotLoading(_ code: Int16, _ api: APIKey) {
        guard ErrorCode(rawValue: code) == .coordinatorLoadInProgress else { return }
        world.report(.wrongResponse, "\(name): \(api) says that the coordinator is loading")
    }

    // MARK: Joining

    private func join(_ node: Int32) async -> Bool {
        var request = JoinGroupRequest()
        request.groupId = group
        request.sessionTimeoutMs = Int32(sessionTimeout / 1_000_000)
        request.rebalanceTimeoutMs = request.sessionTimeoutMs + 1_000
        request.memberId = memberID
        request.protocolType = "consumer"
        var way = JoinGroupRequest.JoinGroupRequestProtocol()
        way.name = "simulated"
        way.metadata = subscription
        request.protocols = [way]
        guard
            let response = await client.ask(node, request, version: 5, within: .seconds(12))
        else {
            coordinator = nil
            return false
        }
        if response.errorCode == ErrorCode.memberIdRequired.rawValue {
            memberID = response.memberId
            return await join(node)
        }
        guard response.errorCode == 0 else {
            note(response.errorCode)
            return false
        }
        memberID = response.memberId
        generation = response.generationId
        return await sync(node, response)
    }

    private var subscription: ByteSlice {
        var writer = ByteWriter()
        writer.write(Int16(0))
        let topics = topicPartitions.map(\.topic).reduce(into: [String]()) {
            if !$0.contains($1) { $0.append($1) }
        }
        writer.write(Int32(topics.count))
        for topic in topics { Self.write(topic, to: &writer) }
        writer.write(Int32(-1))
        return writer.finishContiguous()
    }

    private static func write(_ text: String, to writer: inout ByteWriter) {
        writer.write(Int16(text.utf8.count))
        writer.write(utf8: text)
    }

    private func sync(_ node: Int32, _ joined: JoinGroupResponse) async -> Bool {
        var request = SyncGroupRequest()
        request.groupId = group
        request.generationId = generation
        request.memberId = memberID
        if joined.leader == memberID {
            let members = joined.members.map(\.memberId).sorted()
            request.assignments = members.enumerated().map { index, member in
                var assignment = SyncGroupRequest.SyncGroupRequestAssignment()
                assignment.memberId = member
                let own = topicPartitions.indices.filter { $0 % members.count == index }
                assignment.assignment = encode(own.map { topicPartitions[$0] })
                return assignment
            }
        }
        guard
            let response = await client.ask(node, request, version: 3, within: .seconds(12))
        else {
            coordinator = nil
            return false
        }
        guard response.errorCode == 0 else {
            expectNotLoading(response.errorCode, .syncGroup)
            note(response.errorCode)
            return false
        }
        guard let assigned = decode(response.assignment) else {
            world.report(.wrongResponse, "\(name): an assignment that no leader made")
            return false
        }
        world.counts.rebalances += 1
        readers = []
        own = assigned
        return true
    }

    /// The member's latest assignment.
    private var own: [TopicPartition] = []

    private func encode(_ topicPartitions: [TopicPartition]) -> ByteSlice {
        var writer = ByteWriter()
        writer.write(Int16(0))
        writer.write(Int32(topicPartitions.count))
        for partition in topicPartitions {
            Self.write(partition.topic, to: &writer)
            writer.write(Int32(1))
            writer.write(partition.partition)
        }
        writer.write(Int32(-1))
        return writer.finishContiguous()
    }

    private func decode(_ bytes: ByteSlice) -> [TopicPartition]? {
        if bytes.isEmpty { return [] }
        do {
            var reader = ByteReader(bytes)
            _ = try reader.readInt16()
            var found: [TopicPartition] = []
            for _ in 0..<(try reader.readInt32()) {
                let topic = try reader.readUTF8(Int(try reader.readInt16()))
                _ = try reader.readInt32()
                found.append(TopicPartition(topic: topic, partition: try reader.readInt32()))
            }
            return found.allSatisfy(topicPartitions.contains) ? found : nil
        } catch {
            return nil
        }
    }

    // MARK: Committed offsets

    private func askCommitted(_ node: Int32) async -> Bool {
        guard
            let found = await CommittedOffsets.ask(
                client,
                node,
                group: group,
                own,
                process: name
            )
        else {
            coordinator = nil
            return false
        }
        for (partition, offset) in found {
            readers.append(PartitionReader(name, client, of: partition, from: max(0, offset)))
        }
        return true
    }

    private func commit(_ node: Int32) async -> Step {
        var topics: [OffsetCommitRequest.OffsetCommitRequestTopic] = []
        var written: [(topicPartition: TopicPartition, offset: Int64)] = []
        for reader in readers where client.generator.chance(4, in: 5) {
            var part = OffsetCommitRequest.OffsetCommitRequestPartition()
            part.partitionIndex = reader.topicPartition.partition
            part.committedOffset = reader.position
            part.committedMetadata = ""
            var topic = OffsetCommitRequest.OffsetCommitRequestTopic()
            topic.name = reader.topicPartition.topic
            topic.partitions = [part]
            topics.append(topic)
            written.append((reader.topicPartition, reader.position))
        }
        guard !written.isEmpty else { return .stay }
        var request = OffsetCommitRequest()
        request.groupId = group
        request.generationIdOrMemberEpoch = generation
        request.memberId = memberID
        request.topics = topics
        for (partition, offset) in written { record(.invoke, partition, offset) }
        guard let response = await client.ask(node, request, version: 7) else {
            for (partition, offset) in written { record(.unknown, partition, offset) }
            return .findCoordinator
        }
        var step = Step.stay
        let codes = response.topics.flatMap { topic in
            topic.partitions.map { (topic.name, $0.partitionIndex, $0.errorCode) }
        }
        for (partition, offset) in written {
            let code = codes.first { $0.0 == partition.topic && $0.1 == partition.partition }?.2
            let next = settle(code, partition, offset)
            if next != .stay { step = next }
        }
        return step
    }

    private func settle(_ code: Int16?, _ partition: TopicPartition, _ offset: Int64) -> Step {
        switch code.flatMap(ErrorCode.init(rawValue:)) {
        case .some(.none):
            world.counts.commits += 1
            record(.ok, partition, offset)
            return .stay
        case .illegalGeneration, .unknownMemberId, .rebalanceInProgress,
            .coordinatorLoadInProgress:
            record(.fail, partition, offset)
            if code == ErrorCode.unknownMemberId.rawValue { memberID = "" }
            return .join
        default:
            record(.unknown, partition, offset)
            return .findCoordinator
        }
    }

    private func record(
        _ phase: HistoryEvent.Phase,
        _ partition: TopicPartition,
        _ offset: Int64
    ) {
        world.record(.commit(phase, process: name, group: group, partition, offset: offset))
    }

    // MARK: Working

    private func work(_ node: Int32) async {
        var step = Step.stay
        var round = 0
        while step == .stay && !world.areGroupsEnding {
            round += 1
            // Between fault periods, most rounds only send a heartbeat.
            let isBusy = !client.isCalm || client.generator.chance(1, in: 8)
            if isBusy { _ = await sessions.poll(readers, waitMilliseconds: 0) }
            await client.rest(upTo: .milliseconds(400), atMost: sessionTimeout / 2)
            step = await heartbeat(node)
            if isBusy && step == .stay && client.generator.chance(1, in: 2) {
                step = await commit(node)
            }
            if client.generator.chance(1, in: 60) {
                await leave()
                step = .join
            }
            if client.generator.chance(1, in: 60) {
                // Long enough for the session to expire.
                await client.pause(upTo: 8 * sessionTimeout / 3)
            }
        }
        if step == .findCoordinator { coordinator = nil }
    }

    private func heartbeat(_ node: Int32) async -> Step {
        var request = HeartbeatRequest()
        request.groupId = group
        request.generationId = generation
        request.memberId = memberID
        guard let response = await client.ask(node, request, version: 3) else {
            return .findCoordinator
        }
        expectNotLoading(response.errorCode, .heartbeat)
        note(response.errorCode)
        switch ErrorCode(rawValue: response.errorCode) {
        case .some(.none): return .stay
        case .rebalanceInProgress, .illegalGeneration, .unknownMemberId: return .join
        default: return .findCoordinator
        }
    }

    private func leave() async {
        guard let node = coordinator, !memberID.isEmpty else { return }
        var member = LeaveGroupRequest.MemberIdentity()
        member.memberId = memberID
        var request = LeaveGroupRequest()
        request.groupId = group
        request.members = [member]
        _ = await client.ask(node, request, version: 3, within: .seconds(2))
        memberID = ""
    }
}

/// Fetches a group's committed offsets.
enum CommittedOffsets {
    /// The offsets, -1 where there is none; `nil` if there was no response.
    static func ask(
        _ client: SimulatedClient,
        _ node: Int32,
        group: String,
        _ topicPartitions: [TopicPartition],
        process: String
    ) async -> [(TopicPartition, Int64)]? {
        if topicPartitions.isEmpty { return [] }
        var request = OffsetFetchRequest()
        request.groupId = group
        request.topics = topicPartitions.map { partition in
            var topic = OffsetFetchRequest.OffsetFetchRequestTopic()
            topic.name = partition.topic
            topic.partitionIndexes = [partition.partition]
            return topic
        }
        client.world.record(.asksCommitted(process: process, group: group))
        guard let response = await client.ask(node, request, version: 5), response.errorCode == 0
        else { return nil }
        var found: [(TopicPartition, Int64)] = []
        for topic in response.topics {
            for part in topic.partitions {
                guard part.errorCode == 0 else { return nil }
                let partition = TopicPartition(topic: topic.name, partition: part.partitionIndex)
                found.append((partition, part.committedOffset))
            }
        }
        for (partition, offset) in found {
            client.world.record(
                .committed(process: process, group: group, partition, offset: offset)
            )
        }
        return found
    }
}

import Bytes
import Coordinators
import KafkaMessages
import KafkaProtocol
import TestSupport
import Testing

/// What one client may cost the others.
struct HostileClientTests {
    @Test func `a commit whose records would not fit into memory is refused as a whole`() throws {
        let coordinator = Coordinator()
        let group = String(repeating: "g", count: 32_000)
        let offsets = [(topic: String, partition: Int32, offset: Int64)](
            repeating: ("t", 0, 1),
            count: 67_200
        )
        let token = coordinator.askToCommit(offsets, group: group)
        try expectEqual(Set(coordinator.commitCodes(token)), [.invalidCommitOffsetSize])
        expectTrue(coordinator.log.isEmpty)
        expectTrue(coordinator.shard.list().isEmpty)
    }

    @Test func `an offset that is deleted a thousand times becomes one record`() throws {
        let coordinator = Coordinator()
        coordinator.askToCommit([("t", 0, 5)])
        let before = coordinator.log.count
        var partition = OffsetDeleteRequest.OffsetDeleteRequestPartition()
        partition.partitionIndex = 0
        var topic = OffsetDeleteRequest.OffsetDeleteRequestTopic()
        topic.name = "t"
        topic.partitions = Array(repeating: partition, count: 1_000)
        var request = OffsetDeleteRequest()
        request.groupId = "g"
        request.topics = [topic]
        coordinator.perform { $0.deleteOffsets(request, token: $1, now: coordinator.now) }
        expectEqual(coordinator.log.count, before + 1)
        expectNil(coordinator.offset("t"))
    }

    @Test func `a member that says too much of itself is refused`() throws {
        let coordinator = Coordinator()
        var talkative = JoiningMember()
        talkative.protocols = (0...100).map { ("p\($0)", "") }
        try expectEqual(coordinator.joined(coordinator.join(talkative)).code, .invalidRequest)
        talkative.protocols = [("range", String(repeating: "m", count: 1 << 20 + 1))]
        try expectEqual(coordinator.joined(coordinator.join(talkative)).code, .invalidRequest)
        talkative.protocols.removeLast()
        talkative.protocols.append(("range", "m"))
        try expectEqual(coordinator.joined(coordinator.join(talkative)).code, ErrorCode.none)
    }

    @Test func `nobody may join while members take too much memory`() throws {
        let coordinator = Coordinator { $0.memberBytes = 51_000 }
        func join(_ group: String) throws -> JoinGroupResponse {
            var newMember = JoiningMember(group: group)
            newMember.protocols = [("range", String(repeating: "m", count: 10_000))]
            return try coordinator.joined(coordinator.join(newMember))
        }
        let ids = try (0..<5).map { number in
            let response = try join("g\(number)")
            expectEqual(response.code, ErrorCode.none)
            return response.memberId
        }
        try expectEqual(join("h").code, .coordinatorNotAvailable)
        expectTrue(!coordinator.shard.list().map(\.id).contains("h"))
        expectEqual(coordinator.leave(ids[0], group: "g0"), ErrorCode.none)
        try expectEqual(join("h").code, ErrorCode.none)
    }

    @Test func `instance ids count as members' memory`() throws {
        let coordinator = Coordinator { $0.memberBytes = 50_000 }
        let instance = String(repeating: "i", count: 20_000)
        let codes = try ["a", "b", "c"].map { group in
            try coordinator.joined(
                coordinator.join(JoiningMember(group: group, instance: instance))
            ).code
        }
        expectEqual(codes, [ErrorCode.none, ErrorCode.none, .coordinatorNotAvailable])
    }

    @Test func `a leader assigns no more than there is memory for`() throws {
        let coordinator = Coordinator { $0.memberBytes = 10_000 }
        let joined = try coordinator.joined(coordinator.join(JoiningMember()))
        func sync(_ assignment: String?) throws -> ErrorCode? {
            let token = coordinator.sync(
                joined.memberId,
                generation: joined.generationId,
                assigning: assignment.map { [joined.memberId: $0] } ?? [:]
            )
            return ErrorCode(rawValue: try coordinator.synced(token).errorCode)
        }
        let long = String(repeating: "a", count: 10_000)
        try expectEqual(sync(long), .coordinatorNotAvailable)
        try expectEqual(sync(nil), ErrorCode.none)
    }
}

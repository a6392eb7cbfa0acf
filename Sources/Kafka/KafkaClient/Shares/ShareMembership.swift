import KafkaMessages
import KafkaProtocol
import Platform

/// A member of a share group that subscribes to one topic: its heartbeats and its assignment.
final class ShareMembership {
    /// The first assignment follows the join at once, long before the coordinator's interval ends.
    private static let unassignedInterval = Nanoseconds.milliseconds(200)

    let group: String
    let id: String
    let topicID: KafkaUUID
    /// Sorted.
    private(set) var partitions: [Int32] = []
    private let topic: String
    private let cluster: ClusterClient
    private var epoch: Int32 = 0
    private var nextHeartbeat = MonotonicTime.min

    init(group: String, id: String, topic: String, topicID: KafkaUUID, in cluster: ClusterClient) {
        self.group = group
        self.id = id
        self.topic = topic
        self.topicID = topicID
        self.cluster = cluster
    }

    /// Joins, or sends a heartbeat if one is due; a member that was removed joins again.
    func maintain() async throws(ClientError) {
        guard cluster.loop.clock.monotonic >= nextHeartbeat else { return }
        var response = try await heartbeat(epoch: epoch)
        let removed = [ErrorCode.unknownMemberId, .fencedMemberEpoch, .groupIdNotFound]
        if epoch > 0, removed.contains(where: { $0.rawValue == response.errorCode }) {
            (epoch, partitions) = (0, [])
            response = try await heartbeat(epoch: 0)
        }
        let subject = "share group \(group)"
        try ClientError.check(response.errorCode, subject, message: response.errorMessage)
        epoch = response.memberEpoch
        if let assigned = response.assignment?.topicPartitions {
            partitions = assigned.filter { $0.topicId == topicID }.flatMap(\.partitions).sorted()
        }
        let interval = Nanoseconds.milliseconds(Int64(response.heartbeatIntervalMs))
        nextHeartbeat =
            cluster.loop.clock.monotonic
            + (partitions.isEmpty ? Self.unassignedInterval : interval)
    }

    /// A failure is of no consequence: the member's session then expires.
    func leave() async {
        if epoch > 0 { _ = try? await heartbeat(epoch: -1) }
        (epoch, partitions) = (0, [])
    }

    private func heartbeat(epoch: Int32) async throws(ClientError) -> ShareGroupHeartbeatResponse {
        var request = ShareGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (group, id, epoch)
        request.subscribedTopicNames = epoch == 0 ? [topic] : nil
        return try await cluster.send(request, to: .group(group)) { [$0.errorCode] }
    }
}

import KafkaMessages
import KafkaProtocol
import Platform

/// A member of a consumer group (KIP-848): its heartbeats and its assignment.
///
/// A heartbeat confirms the assignment of the one before it. So between two calls of ``maintain(topics:isEager:)``
/// the caller stops reading what is no longer among ``partitions``, and before each it commits.
package final class ConsumerMembership {
    private static let eagerInterval = Nanoseconds.milliseconds(200)
    private static let rebalanceTimeoutMilliseconds: Int32 = 300_000

    package let group: String
    package let id: String
    package private(set) var epoch: Int32 = 0
    package private(set) var partitions: Set<TopicPartition> = []
    private var assignment: [KafkaUUID: [Int32]] = [:]
    private var subscription: [String] = []
    private var lastHeartbeat: MonotonicTime = 0
    /// `nil` if the next heartbeat is due at once.
    private var interval: Nanoseconds?
    private let cluster: ClusterClient

    package init(group: String, memberID: KafkaUUID, in cluster: ClusterClient) {
        self.group = group
        id = "\(memberID)"
        self.cluster = cluster
    }

    /// Joins, or sends a heartbeat if one is due.
    ///
    /// A member that was removed loses its partitions, and joins again in the next call. `isEager`
    /// is for one that waits for partitions.
    package func maintain(topics: [String: KafkaUUID], isEager: Bool) async throws(ClientError) {
        let (names, now) = (topics.keys.sorted(), cluster.loop.clock.monotonic)
        let wait = interval.map { isEager ? min($0, Self.eagerInterval) : $0 }
        if names != subscription || wait.map({ now - lastHeartbeat >= $0 }) ?? true {
            (subscription, lastHeartbeat) = (names, now)
            try await renew()
        }
        partitions = []
        for (name, id) in topics {
            for index in assignment[id] ?? [] {
                partitions.insert(TopicPartition(topic: name, partition: index))
            }
        }
    }

    /// Whether the member has all that the group means to give it.
    package func isReconciled() async throws(ClientError) -> Bool {
        var request = ConsumerGroupDescribeRequest()
        request.groupIds = [group]
        let response = try await cluster.send(request, to: .group(group)) {
            $0.groups.map(\.errorCode)
        }
        guard let found = response.groups.first else { return false }
        try ClientError.check(found.errorCode, "group \(group)", message: found.errorMessage)
        guard let member = found.members.first(where: { $0.memberId == id }) else { return false }
        let target = member.targetAssignment.topicPartitions.filter { !$0.partitions.isEmpty }
        return found.assignmentEpoch == found.groupEpoch
            && target.allSatisfy { Set(assignment[$0.topicId] ?? []).isSuperset(of: $0.partitions) }
    }

    /// A failure is of no consequence: the member's session then expires.
    package func leave() async {
        var request = ConsumerGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (group, id, -1)
        if epoch > 0 { _ = try? await cluster.send(request, to: .group(group)) { [$0.errorCode] } }
        (epoch, assignment, partitions) = (0, [:], [])
    }

    private func renew() async throws(ClientError) {
        var request = ConsumerGroupHeartbeatRequest()
        (request.groupId, request.memberId, request.memberEpoch) = (group, id, epoch)
        request.rebalanceTimeoutMs = Self.rebalanceTimeoutMilliseconds
        request.subscribedTopicNames = subscription
        request.topicPartitions = assignment.sorted { "\($0.key)" < "\($1.key)" }.map {
            var owned = ConsumerGroupHeartbeatRequest.TopicPartitions()
            (owned.topicId, owned.partitions) = ($0.key, $0.value)
            return owned
        }
        let response = try await cluster.send(request, to: .group(group)) { [$0.errorCode] }
        let removed = [ErrorCode.unknownMemberId, .fencedMemberEpoch, .groupIdNotFound]
        if epoch > 0, removed.contains(where: { $0.rawValue == response.errorCode }) {
            return (epoch, assignment, interval) = (0, [:], nil)
        }
        try ClientError.check(response.errorCode, "group \(group)", message: response.errorMessage)
        epoch = response.memberEpoch
        interval = .milliseconds(Int64(response.heartbeatIntervalMs))
        guard let assigned = response.assignment?.topicPartitions else { return }
        let next = Dictionary(assigned.map { ($0.topicId, $0.partitions.sorted()) }) { $0 + $1 }
        if next != assignment { (assignment, interval) = (next, nil) }
    }
}

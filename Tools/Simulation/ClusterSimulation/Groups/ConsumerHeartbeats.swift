import KafkaMessages
import KafkaProtocol
import Platform

/// The messages of the consumer group protocol (KIP-848).
struct ConsumerHeartbeats: HeartbeatMessages {
    typealias Request = ConsumerGroupHeartbeatRequest

    static let version: Int16 = 1

    private let member: GroupWorkloadMember
    private let assignor: String?

    init(_ member: GroupWorkloadMember) {
        self.member = member
        assignor = [nil, nil, "uniform", "range"][member.client.generator.below(4)]
    }

    func bare(memberID: String, epoch: Int32) -> Request {
        var request = Request()
        request.groupId = member.group.name
        request.memberId = memberID
        request.memberEpoch = epoch
        request.instanceId = member.instanceID
        return request
    }

    func completed(_ bare: Request) -> Request {
        var request = bare
        request.rebalanceTimeoutMs = Int32(member.group.rebalanceTimeout / .milliseconds(1))
        request.subscribedTopicNames = member.subscription.names
        request.subscribedTopicRegex = member.subscription.pattern
        request.serverAssignor = assignor
        request.topicPartitions = ConsumerProtocolCoding.byTopic(member.owned).map {
            topic,
            indices in
            var entry = Request.TopicPartitions()
            entry.topicId = member.group.topicIDs[topic] ?? .zero
            entry.partitions = indices
            return entry
        }
        return request
    }

    func changes(from old: Request, to new: Request, in bare: Request) -> Request {
        var request = bare
        if new.subscribedTopicNames != old.subscribedTopicNames {
            request.subscribedTopicNames = new.subscribedTopicNames
        }
        if new.subscribedTopicRegex != old.subscribedTopicRegex {
            request.subscribedTopicRegex = new.subscribedTopicRegex
        }
        if new.topicPartitions != old.topicPartitions {
            request.topicPartitions = new.topicPartitions
        }
        return request
    }

    func errorCode(of response: ConsumerGroupHeartbeatResponse) -> Int16 { response.errorCode }

    func read(_ response: ConsumerGroupHeartbeatResponse, followsLast: Bool) -> HeartbeatOutcome {
        var outcome = HeartbeatOutcome(epoch: response.memberEpoch)
        guard let assignment = response.assignment else { return outcome }
        var assigned: Set<TopicPartition> = []
        for entry in assignment.topicPartitions {
            guard let topic = member.group.topicName(of: entry.topicId) else { continue }
            for index in entry.partitions {
                assigned.insert(TopicPartition(topic: topic, partition: index))
            }
        }
        (outcome.assigned, outcome.renewsLease) = (assigned, true)
        return outcome
    }
}

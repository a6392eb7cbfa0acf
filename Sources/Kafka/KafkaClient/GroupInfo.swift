import Bytes
import KafkaMessages
import KafkaProtocol

/// A group of any kind, as its coordinator describes it.
package struct GroupInfo: Sendable {
    package typealias Streams = StreamsGroupDescribeResponse

    package enum Kind: Equatable, Sendable {
        case classic, consumer, share
        /// Without a topology until a member has sent one.
        case streams(Streams.Topology?)
    }

    /// What a member of a streams group runs; task `0_1` is partition 1 of subtopology 0.
    package struct Tasks: Sendable {
        package let process: String
        package let active: [String]
        package let standby: [String]
    }

    package struct Member: Sendable {
        package let id: String
        package let instanceID: String?
        package let clientID: String
        package let host: String
        package let assignment: [(topic: String, partitions: [Int32])]
        package var tasks: Tasks?

        package var partitions: [TopicPartition] {
            assignment.flatMap { topic, indexes in
                indexes.map { TopicPartition(topic: topic, partition: $0) }
            }
        }
    }

    package let id: String
    package let kind: Kind
    package let state: String
    package let assignor: String
    package let members: [Member]

    package init(_ group: ConsumerGroupDescribeResponse.DescribedGroup) {
        (id, kind, state) = (group.groupId, .consumer, group.groupState)
        assignor = group.assignorName
        members = group.members.map { member in
            Member(
                id: member.memberId,
                instanceID: member.instanceId,
                clientID: member.clientId,
                host: member.clientHost,
                assignment: member.assignment.topicPartitions.map { ($0.topicName, $0.partitions) }
            )
        }
    }

    /// `decode` reads a consumer's assignment, whose bytes the group's leader wrote.
    package init(
        _ group: DescribeGroupsResponse.DescribedGroup,
        decode: (ByteSlice) -> ConsumerProtocolAssignment?
    ) {
        (id, kind, state) = (group.groupId, .classic, group.groupState)
        assignor = group.protocolData
        members = group.members.map { member in
            let decoded = group.protocolType == "consumer" ? decode(member.memberAssignment) : nil
            return Member(
                id: member.memberId,
                instanceID: member.groupInstanceId,
                clientID: member.clientId,
                host: member.clientHost,
                assignment: decoded?.assignedPartitions.map { ($0.topic, $0.partitions) } ?? []
            )
        }
    }

    package init(_ group: ShareGroupDescribeResponse.DescribedGroup) {
        (id, kind, state, assignor) = (group.groupId, .share, group.groupState, group.assignorName)
        members = group.members.map { member in
            Member(
                id: member.memberId,
                instanceID: nil,
                clientID: member.clientId,
                host: member.clientHost,
                assignment: member.assignment.topicPartitions.map { ($0.topicName, $0.partitions) }
            )
        }
    }

    package init(_ group: Streams.DescribedGroup) {
        (id, kind) = (group.groupId, .streams(group.topology))
        (state, assignor) = (group.groupState, "")
        let inputs = Dictionary(
            (group.topology?.subtopologies ?? []).map {
                ($0.subtopologyId, $0.sourceTopics + $0.repartitionSourceTopics.map(\.name))
            }
        ) { first, _ in first }
        members = group.members.map { member in
            Member(
                id: member.memberId,
                instanceID: member.instanceId,
                clientID: member.clientId,
                host: member.clientHost,
                assignment: member.assignment.activeTasks.flatMap { task in
                    (inputs[task.subtopologyId] ?? []).map { ($0, task.partitions) }
                },
                tasks: Tasks(
                    process: member.processId,
                    active: Self.names(of: member.assignment.activeTasks),
                    standby: Self.names(of: member.assignment.standbyTasks)
                )
            )
        }
    }

    private static func names(of tasks: [Streams.TaskIds]) -> [String] {
        tasks.sorted { $0.subtopologyId < $1.subtopologyId }.flatMap { task in
            task.partitions.sorted().map { "\(task.subtopologyId)_\($0)" }
        }
    }
}

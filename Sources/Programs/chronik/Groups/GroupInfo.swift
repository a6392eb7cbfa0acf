import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// A group of any kind.
struct GroupInfo {
    enum Kind: Equatable {
        case classic, consumer, share
        /// Without a topology until a member has sent one.
        case streams(StreamsGroupDescribeResponse.Topology?)
    }

    /// What a member of a streams group runs.
    struct Tasks {
        let process: String
        let active: [StreamsGroupDescribeResponse.TaskIds]
        let standby: [StreamsGroupDescribeResponse.TaskIds]
    }

    struct Member {
        let id: String
        let instanceID: String?
        let clientID: String
        let host: String
        let partitions: [TopicPartition]
        var tasks: Tasks?
    }

    let id: String
    let kind: Kind
    let state: String
    let assignor: String
    let members: [Member]

    /// As ListGroups names the type.
    var protocolName: String {
        switch kind {
        case .classic: "classic"
        case .consumer: "consumer"
        case .share: "share"
        case .streams: "streams"
        }
    }

    init(_ group: ConsumerGroupDescribeResponse.DescribedGroup) {
        (id, kind, state) = (group.groupId, .consumer, group.groupState)
        assignor = group.assignorName
        members = group.members.map { member in
            Member(
                id: member.memberId,
                instanceID: member.instanceId,
                clientID: member.clientId,
                host: member.clientHost,
                partitions: member.assignment.topicPartitions.flatMap { topic in
                    topic.partitions.map { TopicPartition(topic: topic.topicName, partition: $0) }
                }
            )
        }
    }

    init(_ group: DescribeGroupsResponse.DescribedGroup) {
        (id, kind, state) = (group.groupId, .classic, group.groupState)
        assignor = group.protocolData
        members = group.members.map { member in
            Member(
                id: member.memberId,
                instanceID: member.groupInstanceId,
                clientID: member.clientId,
                host: member.clientHost,
                partitions: group.protocolType == "consumer"
                    ? Self.partitions(assignedIn: member.memberAssignment) : []
            )
        }
    }

    init(_ group: ShareGroupDescribeResponse.DescribedGroup) {
        (id, kind, state, assignor) = (group.groupId, .share, group.groupState, group.assignorName)
        members = group.members.map { member in
            Member(
                id: member.memberId,
                instanceID: nil,
                clientID: member.clientId,
                host: member.clientHost,
                partitions: member.assignment.topicPartitions.flatMap { topic in
                    topic.partitions.map { TopicPartition(topic: topic.topicName, partition: $0) }
                }
            )
        }
    }

    init(_ group: StreamsGroupDescribeResponse.DescribedGroup) {
        (id, kind, state, assignor) = (
            group.groupId, .streams(group.topology), group.groupState, ""
        )
        members = group.members.map { member in
            let assignment = member.assignment
            return Member(
                id: member.memberId,
                instanceID: member.instanceId,
                clientID: member.clientId,
                host: member.clientHost,
                partitions: assignment.activeTasks.flatMap { task in
                    let part = group.topology?.subtopologies?.first {
                        $0.subtopologyId == task.subtopologyId
                    }
                    let topics = part.map {
                        $0.sourceTopics + $0.repartitionSourceTopics.map(\.name)
                    }
                    return (topics ?? []).flatMap { topic in
                        task.partitions.map { TopicPartition(topic: topic, partition: $0) }
                    }
                },
                tasks: Tasks(
                    process: member.processId,
                    active: assignment.activeTasks,
                    standby: assignment.standbyTasks
                )
            )
        }
    }

    /// Fails while the group has members, who would overwrite what an operator changes.
    func requireInactive() throws(CommandError) {
        guard !members.isEmpty else { return }
        throw CommandError(
            "group \(id.wireText) is active, with \(counted(members.count, "member"))",
            remedy: ErrorCode.nonEmptyGroup.remedy
        )
    }

    /// Any member wrote these bytes; every version of them begins like version 0.
    private static func partitions(assignedIn bytes: ByteSlice) -> [TopicPartition] {
        var reader = ByteReader(bytes)
        guard (try? reader.readInt16()) != nil,
            let assignment = try? ConsumerProtocolAssignment(from: &reader, version: 0)
        else { return [] }
        return assignment.assignedPartitions.flatMap { topic in
            topic.partitions.map { TopicPartition(topic: topic.topic, partition: $0) }
        }
    }
}

/// How far a group has read the partitions that it has an offset in or is assigned.
struct GroupProgress {
    struct Position {
        let partition: TopicPartition
        /// Of a share group, its start offset.
        let committed: Int64?
        let end: Int64?
        let owner: GroupInfo.Member?
        var share: ShareFigures?
        /// The first offset that retention has left.
        var start: Int64?

        var lag: Int64? {
            if let share { return share.backlog }
            guard let committed, let start, let end else { return nil }
            let next = max(committed, start)
            return end > next ? end - next : 0
        }
    }

    let group: GroupInfo
    let positions: [Position]

    init(
        _ group: GroupInfo,
        committed: GroupQueries.Offsets,
        starts: GroupQueries.Offsets,
        ends: GroupQueries.Offsets
    ) {
        self.group = group
        let owners = Dictionary(
            group.members.flatMap { member in member.partitions.map { ($0, member) } }
        ) { $1 }
        positions = Set(committed.keys).union(owners.keys).sorted().map {
            Position(
                partition: $0,
                committed: committed[$0],
                end: ends[$0],
                owner: owners[$0],
                start: starts[$0]
            )
        }
    }

    /// The members of a share group have their partitions in common, so none has an owner.
    init(_ group: GroupInfo, shares: ShareGroupQueries.Partitions, ends: GroupQueries.Offsets) {
        self.group = group
        positions = Set(shares.keys).union(group.members.flatMap(\.partitions)).sorted().map {
            let share = shares[$0]
            return Position(
                partition: $0,
                committed: share?.start,
                end: ends[$0],
                owner: nil,
                share: share
            )
        }
    }

    /// Over the partitions with an offset; `nil` without any, or if the lag of one is unknown.
    var lag: Int64? {
        let lags = positions.filter { $0.committed != nil || $0.share?.hasFailed == true }.map(
            \.lag
        )
        return lags.isEmpty ? nil : lags.total
    }
}

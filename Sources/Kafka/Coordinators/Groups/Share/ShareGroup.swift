import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// A share group (KIP-932): the newest record of each of its keys, and sums over them.
struct ShareGroup {
    let id: String
    private var epochRecord: GroupEpoch?
    private(set) var members: [String: ShareSubscription] = [:]
    private(set) var assignments: [String: ShareAssignment] = [:]
    private(set) var topics: [KafkaUUID: ShareTopic] = [:]

    /// Partitions that are starting or being deleted.
    private(set) var pendingCount = 0

    init(id: String) { self.id = id }

    /// Raised by every change that needs another target assignment.
    var epoch: GroupEpoch { epochRecord ?? 0 }

    var nextEpoch: GroupEpoch { GroupEpoch(min(max(0, epoch.rawValue), .max - 1) + 1) }

    var recordCount: Int {
        (epochRecord == nil ? 0 : 1) + members.count + assignments.count + topics.count
    }

    mutating func apply(_ change: ShareChange) {
        switch change {
        case .epoch(let value): epochRecord = value
        case .subscription(let member, let value): members[member] = value
        case .assignment(let member, let value): assignments[member] = value
        case .topic(let id, let value):
            pendingCount += (value?.pendingCount ?? 0) - (topics[id]?.pendingCount ?? 0)
            topics[id] = value
            precondition(
                topics.isEmpty ? pendingCount == 0 : pendingCount >= 0,
                "\(pendingCount) partitions are pending in \(topics.count) topics"
            )
        }
    }

    /// An estimate of the memory that a change takes.
    func growth(by change: ShareChange) -> (members: Int, topics: Int) {
        func bytes(_ member: String, _ subscription: ShareSubscription?) -> Int {
            guard let subscription else { return 0 }
            let texts = [member, member, subscription.rackId ?? "", subscription.clientId]
            return (texts + subscription.subscribedTopicNames).reduce(0) { $0 + 16 + $1.utf8.count }
        }
        // Twice, for the leader's target assignment.
        func bytes(_ assignment: ShareAssignment?) -> Int {
            assignment?.partitions.values.reduce(0) { $0 + 2 * (64 + 4 * $1.count) } ?? 0
        }
        return switch change {
        case .epoch: (0, 0)
        case .subscription(let id, let new): (bytes(id, new) - bytes(id, members[id]), 0)
        case .assignment(let id, let new): (bytes(new) - bytes(assignments[id]), 0)
        case .topic(let id, let new): (0, (new?.byteCount ?? 0) - (topics[id]?.byteCount ?? 0))
        }
    }

    /// The changes that make this group from nothing, in an order that does not vary.
    var snapshot: [ShareChange] {
        var changes: [ShareChange] = epochRecord.map { [.epoch($0)] } ?? []
        changes += topics.sortedByTopic.map { .topic($0, $1) }
        changes += members.keys.sorted().map { .subscription(member: $0, members[$0]) }
        return changes + assignments.keys.sorted().map { .assignment(member: $0, assignments[$0]) }
    }

    func removal(of members: [String]) -> [ShareChange] {
        members.flatMap { [.assignment(member: $0, nil), .subscription(member: $0, nil)] }
            + [.epoch(nextEpoch)]
    }

    func removalOfDeletedTopics(in image: MetadataImage) -> [ShareChange] {
        topics.filter { $1.isDeleted($0, in: image) }.sortedByTopic.map { .topic($0.key, nil) }
    }

    func isPending(_ partition: PartitionID) -> Bool {
        topics[partition.topic]?.partitions[partition.index].map { $0.stage != .started } ?? false
    }

    var intents: [ShareIntent] {
        topics.sortedByTopic.flatMap { id, topic in
            topic.partitions.filter { $1.stage != .started }.sorted { $0.key < $1.key }.map {
                let (start, progress): (ShareStart?, ByteSlice?) =
                    switch $1.stage {
                    case .starting(let start): (start, nil)
                    case .restoring(let state): (.offset(state.start), state.progress)
                    case .started, .deleting: (nil, nil)
                    }
                return ShareIntent(
                    topicID: id,
                    partition: $0,
                    stateEpoch: $1.stateEpoch,
                    start: start,
                    progress: progress
                )
            }
        }
    }

    func description(
        image: MetadataImage,
        targetEpoch: GroupEpoch
    ) -> ShareGroupDescribeResponse.DescribedGroup {
        var description = ShareGroupDescribeResponse.DescribedGroup()
        description.groupId = id
        description.groupState = summary.state.rawValue
        (description.groupEpoch, description.assignmentEpoch) = (
            epoch.rawValue, targetEpoch.rawValue
        )
        description.assignorName = ShareAssignor.name
        description.members = members.sorted { $0.key < $1.key }.map { id, subscription in
            let assignment = assignments[id] ?? ShareAssignment()
            var member = ShareGroupDescribeResponse.Member()
            (member.memberId, member.memberEpoch) = (id, assignment.epoch.rawValue)
            member.rackId = subscription.rackId
            (member.clientId, member.clientHost) = (subscription.clientId, subscription.clientHost)
            member.subscribedTopicNames = subscription.subscribedTopicNames
            member.assignment.topicPartitions = assignment.partitions.sortedByTopic.compactMap {
                guard let topic = image.topic($0.key) else { return nil }
                var entry = ShareGroupDescribeResponse.TopicPartitions()
                (entry.topicId, entry.topicName, entry.partitions) = (
                    topic.id, topic.name, $0.value
                )
                return entry
            }
            return member
        }
        return description
    }

    var summary: GroupSummary {
        GroupSummary(
            id: id,
            type: .share,
            protocolType: "share",
            state: members.isEmpty ? .empty : .stable,
            members: members.count
        )
    }
}

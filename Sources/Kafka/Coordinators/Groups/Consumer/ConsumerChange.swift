import Bytes
import KafkaMessages
import KafkaProtocol

/// One record of a consumer group.
enum ConsumerChange: GroupChange {
    case epoch(ConsumerGroupMetadataValue?)
    case subscription(member: String, MemberSubscription?)
    case targetEpoch(ConsumerGroupTargetAssignmentMetadataValue?)
    case target(member: String, PartitionSet?)
    case assignment(member: String, PartitionAssignment?)
    case pattern(String, ConsumerGroupRegularExpressionValue?)

    enum KeyType: Int16 {
        case epoch = 3
        case subscription = 5
        case targetEpoch, target, assignment
        case pattern = 16
    }

    var subject: ChangeSubject {
        switch self {
        case .subscription(let member, _), .assignment(let member, _): .member(member)
        case .targetEpoch: .targetEpoch
        case .epoch, .target, .pattern: .other
        }
    }

    func key(group: String) -> ByteSlice {
        switch self {
        case .epoch: Self.key(.epoch, ConsumerGroupMetadataKey()) { $0.groupId = group }
        case .subscription(let member, _):
            Self.key(.subscription, ConsumerGroupMemberMetadataKey()) {
                ($0.groupId, $0.memberId) = (group, member)
            }
        case .targetEpoch:
            Self.key(.targetEpoch, ConsumerGroupTargetAssignmentMetadataKey()) {
                $0.groupId = group
            }
        case .target(let member, _):
            Self.key(.target, ConsumerGroupTargetAssignmentMemberKey()) {
                ($0.groupId, $0.memberId) = (group, member)
            }
        case .assignment(let member, _):
            Self.key(.assignment, ConsumerGroupCurrentMemberAssignmentKey()) {
                ($0.groupId, $0.memberId) = (group, member)
            }
        case .pattern(let text, _):
            Self.key(.pattern, ConsumerGroupRegularExpressionKey()) {
                ($0.groupId, $0.regularExpression) = (group, text)
            }
        }
    }

    var value: ByteSlice? {
        switch self {
        case .epoch(let value): value?.versionPrefixed(0)
        case .subscription(_, let value): value?.versionPrefixed(0)
        case .targetEpoch(let value): value?.versionPrefixed(0)
        case .target(_, let value): value.map(Self.message(target:))?.versionPrefixed(0)
        case .assignment(_, let value): value?.message.versionPrefixed(0)
        case .pattern(_, let value): value?.versionPrefixed(0)
        }
    }

    /// Reads a record whose key, after its type, is in `key`.
    static func decode(
        _ type: KeyType,
        key reader: inout ByteReader,
        value: ByteSlice?
    ) throws(MalformedBytes) -> (group: String, change: ConsumerChange) {
        switch type {
        case .epoch:
            let key = try ConsumerGroupMetadataKey(from: &reader, version: 0)
            return (key.groupId, .epoch(try decoded(value)))
        case .subscription:
            let key = try ConsumerGroupMemberMetadataKey(from: &reader, version: 0)
            // The group keeps slices of a classic member's metadata, and must not keep the batch.
            return (key.groupId, .subscription(member: key.memberId, try decoded(value?.copied())))
        case .targetEpoch:
            let key = try ConsumerGroupTargetAssignmentMetadataKey(from: &reader, version: 0)
            return (key.groupId, .targetEpoch(try decoded(value)))
        case .target:
            let key = try ConsumerGroupTargetAssignmentMemberKey(from: &reader, version: 0)
            let message: ConsumerGroupTargetAssignmentMemberValue? = try decoded(value)
            let target = message.map { message in
                PartitionSet(message.topicPartitions.map { ($0.topicId, $0.partitions) }) {
                    $0 + $1
                }
            }
            return (key.groupId, .target(member: key.memberId, target))
        case .assignment:
            let key = try ConsumerGroupCurrentMemberAssignmentKey(from: &reader, version: 0)
            let message: ConsumerGroupCurrentMemberAssignmentValue? = try decoded(value)
            let assignment = message.map(PartitionAssignment.init(message:))
            return (key.groupId, .assignment(member: key.memberId, assignment))
        case .pattern:
            let key = try ConsumerGroupRegularExpressionKey(from: &reader, version: 0)
            return (key.groupId, .pattern(key.regularExpression, try decoded(value)))
        }
    }

    private static func message(target: PartitionSet) -> ConsumerGroupTargetAssignmentMemberValue {
        var message = ConsumerGroupTargetAssignmentMemberValue()
        message.topicPartitions = PartitionID.all(in: target).byTopic.map { topic, indexes in
            var entry = ConsumerGroupTargetAssignmentMemberValue.TopicPartition()
            (entry.topicId, entry.partitions) = (topic, indexes)
            return entry
        }
        return message
    }
}

extension PartitionAssignment {
    fileprivate typealias Message = ConsumerGroupCurrentMemberAssignmentValue

    fileprivate init(message: Message) {
        func partitions(_ topics: [Message.TopicPartitions]) -> [PartitionID: GroupEpoch] {
            var partitions: [PartitionID: GroupEpoch] = [:]
            for topic in topics {
                let epochs = topic.assignmentEpochs ?? []
                for (position, index) in topic.partitions.enumerated() {
                    partitions[PartitionID(topic: topic.topicId, index: index)] =
                        GroupEpoch(
                            position < epochs.count ? epochs[position] : max(0, message.memberEpoch)
                        )
                }
            }
            return partitions
        }
        self.init(
            epoch: GroupEpoch(message.memberEpoch),
            previousEpoch: GroupEpoch(message.previousMemberEpoch),
            // An unknown state is treated conservatively: the member must confirm its revocations.
            state: State(rawValue: message.state) ?? .unrevoked,
            assigned: partitions(message.assignedPartitions),
            revoking: partitions(message.partitionsPendingRevocation)
        )
    }

    fileprivate var message: Message {
        func topics(_ partitions: [PartitionID: GroupEpoch]) -> [Message.TopicPartitions] {
            partitions.keys.byTopic.map { topic, indexes in
                var entry = Message.TopicPartitions()
                (entry.topicId, entry.partitions) = (topic, indexes)
                entry.assignmentEpochs = indexes.compactMap {
                    partitions[PartitionID(topic: topic, index: $0)]?.rawValue
                }
                return entry
            }
        }
        var message = Message()
        message.memberEpoch = epoch.rawValue
        message.previousMemberEpoch = previousEpoch.rawValue
        message.state = state.rawValue
        message.assignedPartitions = topics(assigned)
        message.partitionsPendingRevocation = topics(revoking)
        return message
    }
}

import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// The metadata that a member of a share group reports; its topic names are sorted and distinct.
typealias ShareSubscription = ShareGroupMemberMetadataValue

/// The partitions that a member of a share group was last given.
struct ShareAssignment: Equatable {
    var epoch: GroupEpoch = 0
    /// The epoch of the heartbeat whose response carried `epoch`; that response may have been lost.
    var previousEpoch: GroupEpoch = 0
    var partitions: PartitionSet = [:]
}

/// One record of a share group; a `nil` value is a tombstone.
///
/// All but `topic` are in Kafka's formats.
enum ShareChange: GroupChange {
    case epoch(GroupEpoch?)
    case subscription(member: String, ShareSubscription?)
    case assignment(member: String, ShareAssignment?)
    case topic(KafkaUUID, ShareTopic?)

    enum KeyType: Int16 {
        case subscription = 10
        case epoch = 11
        case assignment = 14
        /// The key of `epoch`, and then the topic's id. Kafka's record has no state epochs.
        case topic = 105
    }

    var subject: ChangeSubject {
        if case .subscription(let member, _) = self { .member(member) } else { .other }
    }

    func key(group: String) -> ByteSlice {
        switch self {
        case .epoch: return Self.key(.epoch, ShareGroupMetadataKey()) { $0.groupId = group }
        case .subscription(let member, _):
            return Self.key(.subscription, ShareGroupMemberMetadataKey()) {
                ($0.groupId, $0.memberId) = (group, member)
            }
        case .assignment(let member, _):
            return Self.key(.assignment, ShareGroupCurrentMemberAssignmentKey()) {
                ($0.groupId, $0.memberId) = (group, member)
            }
        case .topic(let id, _):
            var writer = ByteWriter(capacity: 128)
            writer.write(Self.key(.topic, ShareGroupMetadataKey()) { $0.groupId = group })
            writer.write(id)
            return writer.finishContiguous()
        }
    }

    var value: ByteSlice? {
        switch self {
        case .epoch(let epoch?):
            var message = ShareGroupMetadataValue()
            message.epoch = epoch.rawValue
            return message.versionPrefixed(0)
        case .subscription(_, let subscription?): return subscription.versionPrefixed(0)
        case .assignment(_, let assignment?):
            var message = ShareGroupCurrentMemberAssignmentValue()
            message.memberEpoch = assignment.epoch.rawValue
            message.previousMemberEpoch = assignment.previousEpoch.rawValue
            message.assignedPartitions = assignment.partitions.sortedByTopic.map { topic, indexes in
                var entry = ShareGroupCurrentMemberAssignmentValue.TopicPartitions()
                (entry.topicId, entry.partitions) = (topic, indexes)
                return entry
            }
            return message.versionPrefixed(0)
        case .topic(_, let topic?):
            var writer = ByteWriter(capacity: 128)
            topic.write(to: &writer)
            return writer.finishContiguous()
        default: return nil
        }
    }

    /// Reads a record whose key, after its type, is in `key`.
    static func decode(
        _ type: KeyType,
        key reader: inout ByteReader,
        value: ByteSlice?
    ) throws(MalformedBytes) -> (group: String, change: ShareChange) {
        switch type {
        case .epoch:
            let key = try ShareGroupMetadataKey(from: &reader, version: 0)
            let message: ShareGroupMetadataValue? = try decoded(value)
            return (key.groupId, .epoch(message.map { GroupEpoch($0.epoch) }))
        case .subscription:
            let key = try ShareGroupMemberMetadataKey(from: &reader, version: 0)
            return (key.groupId, .subscription(member: key.memberId, try decoded(value)))
        case .assignment:
            let key = try ShareGroupCurrentMemberAssignmentKey(from: &reader, version: 0)
            let message: ShareGroupCurrentMemberAssignmentValue? = try decoded(value)
            let assignment = message.map { message in
                ShareAssignment(
                    epoch: GroupEpoch(message.memberEpoch),
                    previousEpoch: GroupEpoch(message.previousMemberEpoch),
                    partitions: PartitionSet(
                        message.assignedPartitions.map { ($0.topicId, $0.partitions) }
                    ) { $1 }
                )
            }
            return (key.groupId, .assignment(member: key.memberId, assignment))
        case .topic:
            let group = try ShareGroupMetadataKey(from: &reader, version: 0).groupId
            let id = try reader.readUUID()
            guard let value else { return (group, .topic(id, nil)) }
            var valueReader = ByteReader(value)
            return (group, .topic(id, try ShareTopic(from: &valueReader)))
        }
    }
}

extension Dictionary where Key == KafkaUUID {
    var sortedByTopic: [(key: KafkaUUID, value: Value)] {
        sorted { ($0.key.high, $0.key.low) < ($1.key.high, $1.key.low) }
    }
}

import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// One record of a streams group.
enum StreamsChange: GroupChange {
    case epoch(StreamsGroupMetadataValue?)
    case topology(StreamsTopology?)
    case member(String, StreamsMember?)
    case targetEpoch(StreamsGroupTargetAssignmentMetadataValue?)
    case target(member: String, Set<StreamsTask>?)
    case assignment(member: String, TaskAssignment?)

    enum KeyType: Int16 {
        case epoch = 17
        case member = 19
        case targetEpoch, target, assignment, topology
    }

    var subject: ChangeSubject {
        switch self {
        case .member(let member, _), .assignment(let member, _): .member(member)
        case .targetEpoch: .targetEpoch
        case .epoch, .topology, .target: .other
        }
    }

    func key(group: String) -> ByteSlice {
        switch self {
        case .epoch: Self.key(.epoch, StreamsGroupMetadataKey()) { $0.groupId = group }
        case .topology: Self.key(.topology, StreamsGroupTopologyKey()) { $0.groupId = group }
        case .member(let member, _):
            Self.key(.member, StreamsGroupMemberMetadataKey()) {
                ($0.groupId, $0.memberId) = (group, member)
            }
        case .targetEpoch:
            Self.key(.targetEpoch, StreamsGroupTargetAssignmentMetadataKey()) { $0.groupId = group }
        case .target(let member, _):
            Self.key(.target, StreamsGroupTargetAssignmentMemberKey()) {
                ($0.groupId, $0.memberId) = (group, member)
            }
        case .assignment(let member, _):
            Self.key(.assignment, StreamsGroupCurrentMemberAssignmentKey()) {
                ($0.groupId, $0.memberId) = (group, member)
            }
        }
    }

    var value: ByteSlice? {
        switch self {
        case .epoch(let value): value?.versionPrefixed(0)
        case .topology(let value): value?.record.versionPrefixed(0)
        case .member(_, let value): value?.versionPrefixed(0)
        case .targetEpoch(let value): value?.versionPrefixed(0)
        case .target(_, let value): value.map(Self.message(target:))?.versionPrefixed(0)
        case .assignment(_, let value): value?.message.versionPrefixed(0)
        }
    }

    /// Reads a record whose key, after its type, is in `key`.
    static func decode(
        _ type: KeyType,
        key reader: inout ByteReader,
        value: ByteSlice?
    ) throws(MalformedBytes) -> (group: String, change: StreamsChange) {
        switch type {
        case .epoch:
            let key = try StreamsGroupMetadataKey(from: &reader, version: 0)
            // The group keeps the slice of a tagged field, and must not keep the batch.
            return (key.groupId, .epoch(try decoded(value?.copied())))
        case .topology:
            let key = try StreamsGroupTopologyKey(from: &reader, version: 0)
            let message: StreamsGroupTopologyValue? = try decoded(value)
            return (key.groupId, .topology(message.map { StreamsTopology($0) }))
        case .member:
            let key = try StreamsGroupMemberMetadataKey(from: &reader, version: 0)
            return (key.groupId, .member(key.memberId, try decoded(value)))
        case .targetEpoch:
            let key = try StreamsGroupTargetAssignmentMetadataKey(from: &reader, version: 0)
            return (key.groupId, .targetEpoch(try decoded(value)))
        case .target:
            let key = try StreamsGroupTargetAssignmentMemberKey(from: &reader, version: 0)
            let message: StreamsGroupTargetAssignmentMemberValue? = try decoded(value)
            return (key.groupId, .target(member: key.memberId, message.map(target(message:))))
        case .assignment:
            let key = try StreamsGroupCurrentMemberAssignmentKey(from: &reader, version: 0)
            let message: StreamsGroupCurrentMemberAssignmentValue? = try decoded(value)
            let assignment = message.map(TaskAssignment.init(message:))
            return (key.groupId, .assignment(member: key.memberId, assignment))
        }
    }

    private static func message(
        target: Set<StreamsTask>
    ) -> StreamsGroupTargetAssignmentMemberValue {
        var message = StreamsGroupTargetAssignmentMemberValue()
        message.activeTasks = target.lists(of: .active)
        message.standbyTasks = target.lists(of: .standby)
        return message
    }

    private static func target(
        message: StreamsGroupTargetAssignmentMemberValue
    ) -> Set<StreamsTask> {
        Set(message.activeTasks.flatMap { $0.tasks(as: .active) })
            .union(message.standbyTasks.flatMap { $0.tasks(as: .standby) })
    }
}

extension TaskAssignment {
    fileprivate typealias Message = StreamsGroupCurrentMemberAssignmentValue

    fileprivate init(message: Message) {
        func tasks(
            _ active: [Message.TaskIds],
            _ standby: [Message.TaskIds]
        ) -> [StreamsTask: GroupEpoch] {
            var tasks: [StreamsTask: GroupEpoch] = [:]
            for (lists, role) in [(active, StreamsTask.Role.active), (standby, .standby)] {
                for list in lists {
                    let epochs = list.assignmentEpochs ?? []
                    for (index, task) in list.tasks(as: role).enumerated() {
                        tasks[task] = GroupEpoch(
                            index < epochs.count ? epochs[index] : message.memberEpoch
                        )
                    }
                }
            }
            return tasks
        }
        self.init(
            epoch: GroupEpoch(message.memberEpoch),
            previousEpoch: GroupEpoch(message.previousMemberEpoch),
            // These records number their states from 1. An unknown state is treated conservatively.
            state: State(rawValue: message.state &- 1) ?? .unrevoked,
            assigned: tasks(message.activeTasks, message.standbyTasks),
            revoking: tasks(
                message.activeTasksPendingRevocation,
                message.standbyTasksPendingRevocation
            )
        )
    }

    fileprivate var message: Message {
        func lists(
            _ tasks: [StreamsTask: GroupEpoch],
            _ role: StreamsTask.Role
        ) -> [Message.TaskIds] {
            tasks.keys.lists(of: role).map { (list: Message.TaskIds) in
                var list = list
                list.assignmentEpochs = list.tasks(as: role).compactMap { tasks[$0]?.rawValue }
                return list
            }
        }
        var message = Message()
        message.memberEpoch = epoch.rawValue
        message.previousMemberEpoch = previousEpoch.rawValue
        message.state = state.rawValue + 1
        message.activeTasks = lists(assigned, .active)
        message.standbyTasks = lists(assigned, .standby)
        message.activeTasksPendingRevocation = lists(revoking, .active)
        message.standbyTasksPendingRevocation = lists(revoking, .standby)
        if state == .unrevoked { CoverageMark.tasksUnrevoked.hit() }
        if state == .unreleased { CoverageMark.tasksUnreleased.hit() }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .revokingTasksForgotten {
            message.activeTasksPendingRevocation = []
        }
        #endif
        return message
    }
}

extension StreamsGroupMetadataValue {
    /// A field of Chronik's own; Kafka keeps the request in memory, and a failover loses it.
    private static let shutdownTag: UInt32 = 110

    /// The member that asked all others to shut down.
    var shutdownRequester: String? {
        get {
            unknownTaggedFields.first { $0.tag == Self.shutdownTag }
                .map { String(decoding: $0.data.array, as: UTF8.self) }
        }
        set {
            unknownTaggedFields =
                newValue.map { [TaggedField(tag: Self.shutdownTag, data: ByteSlice($0))] } ?? []
        }
    }
}

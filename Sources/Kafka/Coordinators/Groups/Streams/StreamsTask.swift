import KafkaMessages

/// The work on one partition of each input topic of a subtopology.
struct TaskID: Hashable, Comparable {
    let subtopology: String
    let partition: Int32

    static func < (left: TaskID, right: TaskID) -> Bool {
        (left.subtopology, left.partition) < (right.subtopology, right.partition)
    }
}

/// What a streams group assigns: a task in one of its roles.
struct StreamsTask: Hashable {
    enum Role: UInt64, CaseIterable {
        /// Processes the input; one member at a time.
        case active
        /// Only follows the task's changelogs.
        case standby
    }

    let id: TaskID
    let role: Role
}

typealias TaskAssignment = MemberAssignment<StreamsTask>

/// The tasks of one subtopology; each message has a type of its own for them.
protocol TaskList {
    init()
    var subtopologyId: String { get set }
    var partitions: [Int32] { get set }
}

extension StreamsGroupHeartbeatRequest.TaskIds: TaskList {}
extension StreamsGroupHeartbeatResponse.TaskIds: TaskList {}
extension StreamsGroupDescribeResponse.TaskIds: TaskList {}
extension StreamsGroupTargetAssignmentMemberValue.TaskIds: TaskList {}
extension StreamsGroupCurrentMemberAssignmentValue.TaskIds: TaskList {}

extension TaskList {
    func tasks(as role: StreamsTask.Role) -> [StreamsTask] {
        partitions.map {
            StreamsTask(id: TaskID(subtopology: subtopologyId, partition: $0), role: role)
        }
    }
}

extension Sequence<StreamsTask> {
    /// The tasks of one role per subtopology, both in ascending order.
    func lists<List: TaskList>(of role: StreamsTask.Role) -> [List] {
        var lists: [List] = []
        for task in filter({ $0.role == role }).map(\.id).sorted() {
            if lists.last?.subtopologyId != task.subtopology {
                lists.append(List())
                lists[lists.count - 1].subtopologyId = task.subtopology
            }
            lists[lists.count - 1].partitions.append(task.partition)
        }
        return lists
    }
}

/// The limits of a streams group.
package enum StreamsLimits {
    /// The total size of the names and configurations in a topology.
    package static let topologyBytes = 1 << 20
    /// Active tasks of a group; the assignor runs on the event loop.
    package static let tasks = 50_000
    /// The size of a member id, an instance id, a process id, a subtopology id, a rack or an
    /// endpoint's host.
    package static let idBytes = 255
    /// Reported offsets that a group keeps for each of its tasks.
    package static let offsetsPerTask = 8
    /// The total size of a member's client tags.
    package static let tagBytes = 16 << 10
}

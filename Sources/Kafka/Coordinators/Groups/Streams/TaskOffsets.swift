import KafkaMessages

/// The offsets of the state stores of a group's members, as they last reported them.
///
/// Only the leader has them, and they are hints: a report that does not fit is dropped.
struct TaskOffsets {
    /// Each value is a sum over the changelogs of a task.
    struct Report {
        var positions: [TaskID: Int64] = [:]
        var ends: [TaskID: Int64] = [:]

        fileprivate var count: Int { positions.count + ends.count }
    }

    private var reports: [String: Report] = [:]

    subscript(member: String) -> Report { reports[member] ?? Report() }

    /// Takes the lists that a heartbeat has, and forgets the members that `group` has lost.
    mutating func update(
        from request: StreamsGroupHeartbeatRequest,
        in group: StreamsGroup,
        _ layout: TopologyLayout
    ) {
        func byTask(_ list: [StreamsGroupHeartbeatRequest.TaskOffset]) -> [TaskID: Int64] {
            list.reduce(into: [:]) { offsets, entry in
                let task = TaskID(subtopology: entry.subtopologyId, partition: entry.partition)
                if layout.contains(task) { offsets[task] = entry.offset }
            }
        }
        guard request.taskOffsets != nil || request.taskEndOffsets != nil else { return }
        var report = self[request.memberId]
        if let list = request.taskOffsets { report.positions = byTask(list) }
        if let list = request.taskEndOffsets { report.ends = byTask(list) }
        reports = reports.filter { $0.key != request.memberId && group.members[$0.key] != nil }
        let tasks = min(layout.taskCounts.values.reduce(0) { $0 + Int($1) }, StreamsLimits.tasks)
        let count = reports.values.reduce(report.count) { $0 + $1.count }
        if report.count > 0, count <= tasks * StreamsLimits.offsetsPerTask {
            reports[request.memberId] = report
        }
    }
}

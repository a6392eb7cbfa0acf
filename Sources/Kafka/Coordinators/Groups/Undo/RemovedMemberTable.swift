import ClusterMetadata
import KafkaMessages
import Platform

/// The removed members of one stage, each with a record in the log and a deadline at the leader.
///
/// Below feature level 6 the log has no such records, so the members are forgotten with the leadership.
final class RemovedMemberTable {
    struct Entry {
        /// A fence whose time is over still refuses the commits that had been sent by then.
        enum Phase { case running, draining }

        let member: RemovedMember
        var deadline: Uptime
        var phase = Phase.running
    }

    /// Counted from when a fence's end is noticed: a node that has stalled runs its timers before
    /// it reads the requests that have arrived meanwhile.
    private static let drainMs: Milliseconds = 1_000

    private let stage: RemovedMember.Stage
    private unowned let context: GroupContext
    /// By group and member id; it changes only by replay, and no level is empty.
    private var logged: [String: [String: RemovedMember]] = [:]
    private(set) var recordCount = 0
    /// Like `logged`, but only the leader has it, and it changes before the log does.
    private(set) var active: [String: [String: Entry]] = [:]
    /// An estimate for `active`.
    private(set) var byteCount = 0

    init(_ stage: RemovedMember.Stage, _ context: GroupContext) {
        self.stage = stage
        self.context = context
    }

    private var isLogged: Bool { context.featureLevel >= .level6 }

    private static func byteCount(of id: String, in group: String) -> Int {
        192 + id.utf8.count + group.utf8.count
    }

    // MARK: The log

    func replay(_ member: RemovedMember?, id: String, of group: String) {
        recordCount += (member == nil ? 0 : 1) - (logged[group]?[id] == nil ? 0 : 1)
        logged[group, default: [:]][id] = member
        if logged[group]?.isEmpty == true { logged[group] = nil }
    }

    var loggedGroups: [String] { Array(logged.keys) }

    /// Sorted.
    func loggedMembers(of group: String) -> [RemovedMember] {
        (logged[group] ?? [:]).values.sorted { $0.id < $1.id }
    }

    func records(of group: String) -> [CoordinatorRecord] {
        loggedMembers(of: group).map { $0.record(stage, group: group) }
    }

    /// The group's entries whose records are not in the log: their write has failed, or not begun.
    func unloggedMembers(of group: String) -> [RemovedMember] {
        guard isLogged, let entries = active[group] else { return [] }
        return entries.values.map(\.member).filter { logged[group]?[$0.id] == nil }
    }

    // MARK: Leadership

    /// Like a session, an entry gets its full time at a new coordinator, so no clock is trusted.
    func lead(now: Uptime) {
        for (group, members) in logged { activate(members.values, of: group, now: now) }
    }

    func unload() { (active, byteCount) = ([:], 0) }

    // MARK: Changes, which return the records to write

    func add(_ members: [RemovedMember], of group: String, now: Uptime) -> [CoordinatorRecord] {
        activate(members, of: group, now: now)
        return isLogged ? members.map { $0.record(stage, group: group) } : []
    }

    private func activate(_ members: some Sequence<RemovedMember>, of group: String, now: Uptime) {
        for member in members {
            let entry = Entry(member: member, deadline: now + member.fenceMs)
            guard active[group, default: [:]].updateValue(entry, forKey: member.id) == nil else {
                continue
            }
            byteCount += Self.byteCount(of: member.id, in: group)
        }
    }

    func remove(_ ids: [String], of group: String) -> [CoordinatorRecord] {
        for id in ids where active[group]?.removeValue(forKey: id) != nil {
            byteCount -= Self.byteCount(of: id, in: group)
        }
        if active[group]?.isEmpty == true { active[group] = nil }
        return isLogged ? ids.sorted().map { RemovedMember.tombstone(stage, $0, of: group) } : []
    }

    /// Also repeats the removals whose write has failed.
    func removeExpired(now: Uptime) -> [CoordinatorRecord] {
        Set(logged.keys).union(active.keys).sorted().flatMap { group in
            if stage == .fenced { beginDraining(in: group, now: now) }
            let entries = active[group] ?? [:]
            let failed = (logged[group] ?? [:]).keys.filter { entries[$0] == nil }
            return remove(entries.filter { $1.deadline <= now }.keys + failed, of: group)
        }
    }

    private func beginDraining(in group: String, now: Uptime) {
        for (id, entry) in active[group] ?? [:]
        where entry.phase == .running && entry.deadline <= now {
            active[group]?[id]?.deadline = now + Self.drainMs
            active[group]?[id]?.phase = .draining
        }
    }
}

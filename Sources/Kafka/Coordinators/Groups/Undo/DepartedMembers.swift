import Platform

/// The members of consumer and streams groups that have just left or timed out; only the leader
/// knows them.
///
/// Java's client commits its positions after that too, so a rewind fences them with the present members.
final class DepartedMembers {
    private static let maxCount = 4_096

    /// By group and member id, the time until which the member may commit; no level is empty.
    private var deadlines: [String: [String: Uptime]] = [:]
    private var count = 0

    /// Beyond the limit, it forgets the member whose time ends first.
    func note(_ member: RemovedMember, of group: String, now: Uptime) {
        let deadline = now + member.fenceMs
        guard deadlines[group, default: [:]].updateValue(deadline, forKey: member.id) == nil else {
            return
        }
        count += 1
        if count > Self.maxCount { forgetFirst() }
    }

    private func forgetFirst() {
        var first = (deadline: Uptime.max, group: "", id: "")
        for (group, members) in deadlines {
            for (id, deadline) in members where (deadline, group, id) < first {
                first = (deadline, group, id)
            }
        }
        deadlines[first.group]?[first.id] = nil
        if deadlines[first.group]?.isEmpty == true { deadlines[first.group] = nil }
        count -= 1
    }

    /// Those whose time is not over, sorted.
    func members(of group: String, now: Uptime) -> [RemovedMember] {
        (deadlines[group] ?? [:]).filter { $1 > now }.sorted { $0.key < $1.key }.map {
            RemovedMember(id: $0, isClassic: false, ownsPartitions: false, fenceMs: $1 - now)
        }
    }

    func hasAny(of group: String) -> Bool { deadlines[group] != nil }

    func removeExpired(now: Uptime) {
        deadlines = deadlines.mapValues { $0.filter { $1 > now } }.filter { !$1.isEmpty }
        count = deadlines.values.reduce(0) { $0 + $1.count }
    }

    func unload() { removeExpired(now: .max) }
}

import KafkaMessages
import KafkaProtocol
import Platform

/// Refuses the commits of the members that a rewind has removed, which would overwrite it.
///
/// Such a member still has its old positions, and an empty group takes any commit without an epoch.
/// Joining again does not end the danger: a consumer without a rebalance listener does that in the
/// background, while its application works on an old batch. So a fence lasts until its member has
/// joined again and asks for the committed offsets, or until its time is over.
struct RewindFences {
    /// A present member of a group.
    struct Member {
        let id: String
        let isClassic: Bool
        let clientID: String
        let host: String
    }

    private unowned let context: GroupContext
    let table: RemovedMemberTable

    init(_ context: GroupContext) {
        self.context = context
        table = RemovedMemberTable(.fenced, context)
    }

    /// By group.
    var savedFences: [String: SavedFence] {
        Dictionary(
            uniqueKeysWithValues: table.loggedGroups.map {
                ($0, SavedFence(members: table.loggedMembers(of: $0)))
            }
        )
    }

    /// Whether an attempt at a rewind has ended before the group's fences were in the log.
    func hasUnlogged(in group: String) -> Bool { !table.unloggedMembers(of: group).isEmpty }

    /// Whether a member has departed from the group, and has neither a fence nor joined again.
    func lacksDeparted(of group: String, present: [RemovedMember]) -> Bool {
        Set((context.departed.table.active[group] ?? [:]).keys).subtracting(present.map(\.id))
            .contains { table.active[group]?[$0] == nil }
    }

    /// Refuses the members' commits from now on, and those of the members that have just departed.
    ///
    /// - Returns: The records that must be committed before the members are removed.
    func fence(_ members: [RemovedMember], of group: String, now: Uptime) -> [CoordinatorRecord] {
        let all = members + departed(from: group, present: members, now: now)
        let ids = Set(all.map(\.id))
        let earlier = table.unloggedMembers(of: group).filter { !ids.contains($0.id) }
        return add(all + earlier.sorted { $0.id < $1.id }, of: group, now: now)
    }

    /// Like ``fence(_:of:now:)``, for a group whose present members stay.
    func fenceDeparted(
        of group: String,
        present: [RemovedMember],
        now: Uptime
    ) -> [CoordinatorRecord] {
        add(departed(from: group, present: present, now: now), of: group, now: now)
    }

    private func departed(
        from group: String,
        present: [RemovedMember],
        now: Uptime
    ) -> [RemovedMember] {
        let ids = Set(present.map(\.id))
        return context.departed.members(of: group, now: now).filter { !ids.contains($0.id) }
    }

    private func add(
        _ members: [RemovedMember],
        of group: String,
        now: Uptime
    ) -> [CoordinatorRecord] {
        var members = members
        for (index, member) in members.enumerated() {
            context.earliest.note(now + member.fenceMs)
            // One that an earlier rewind has removed still has the positions of that time.
            if table.active[group]?[member.id]?.member.ownsPartitions == true {
                members[index].ownsPartitions = true
            }
        }
        return table.add(members, of: group, now: now)
    }

    func hasAny(of group: String) -> Bool { table.active[group] != nil }

    func refuses(_ committer: Committer) -> Bool {
        guard let fences = table.active[committer.group] else { return false }
        // aiokafka forgets its id with its generation, and then commits as a tool does.
        if committer.epoch < 0, fences.values.contains(where: \.member.isClassic) { return true }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .rewindNotFenced,
            committer.epoch < 0 || !context.decisions.isWriting(committer.group)
        {
            return false
        }
        #endif
        return fences[committer.memberID] != nil
            || committer.isAnonymousProducer
                && fences.values.contains(where: \.member.ownsPartitions)
    }

    /// Ends the fences that a fetch of the group's offsets makes needless.
    ///
    /// librdkafka names no member in a fetch, so its client id and host stand for it. Classic members
    /// cannot be recognized at all, so their fences end together, once as many are in the group.
    ///
    /// - Returns: The records to write.
    func lift(
        in group: String,
        of members: [Member],
        fetchedBy reader: String,
        _ client: GroupClient
    ) -> [CoordinatorRecord] {
        let fences = table.active[group] ?? [:]
        var lifted = members.filter { member in
            guard fences[member.id]?.member.isClassic == false else { return false }
            return reader.isEmpty
                ? member.clientID == client.clientID && member.host == client.host
                : member.id == reader
        }.map(\.id)
        let classic = fences.filter(\.value.member.isClassic).keys
        if members.count(where: { $0.isClassic && fences[$0.id] == nil }) >= classic.count {
            lifted += classic
        }
        return table.remove(lifted, of: group)
    }

    /// Ends the fences whose time is over, and notes the deadlines that remain.
    func expire(now: Uptime, _ effects: inout GroupEffects) {
        let records = table.removeExpired(now: now)
        if !records.isEmpty { context.write(records, &effects) }
        noteDeadlines()
    }

    func lead(now: Uptime) {
        table.lead(now: now)
        noteDeadlines()
    }

    private func noteDeadlines() {
        for fence in table.active.values.lazy.flatMap(\.values) {
            context.earliest.note(fence.deadline)
        }
    }
}

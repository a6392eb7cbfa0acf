import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// Refuses the commits of the members that a rewind has removed, which would overwrite it.
///
/// Such a member still has its old positions, and an empty group takes any commit without an epoch.
/// Joining again does not end the danger: a consumer without a rebalance listener does that in the
/// background, while its application works on an old batch. So a fence lasts until its member has
/// joined again and asks for the committed offsets, or until its time is over.
///
/// Below feature level 6 the log has no fences, so they end with the leadership.
final class RewindFences {
    /// A present member of a group.
    struct Member {
        let id: String
        let isClassic: Bool
        let clientID: String
        let host: String
    }

    private struct Fence {
        let isClassic: Bool
        let ownsPartitions: Bool
        let deadline: Uptime
    }

    private unowned let context: GroupContext
    /// By group and member id; it changes only by replay, and no level is empty.
    private var logged: [String: [String: RemovedMember]] = [:]
    private(set) var recordCount = 0
    /// Like `logged`, but only the leader has it, and it changes before the log does.
    private var active: [String: [String: Fence]] = [:]

    init(_ context: GroupContext) { self.context = context }

    private var isLogged: Bool { context.featureLevel >= .level6 }

    // MARK: The log

    func replay(_ member: RemovedMember?, id: String, of group: String) {
        recordCount += (member == nil ? 0 : 1) - (logged[group]?[id] == nil ? 0 : 1)
        logged[group, default: [:]][id] = member
        if logged[group]?.isEmpty == true { logged[group] = nil }
    }

    var snapshotKeys: [String] { Array(logged.keys) }

    func records(of group: String) -> [CoordinatorRecord] {
        saved(of: group).records(of: group)
    }

    /// By group.
    var savedFences: [String: SavedFence] {
        Dictionary(uniqueKeysWithValues: logged.keys.map { ($0, saved(of: $0)) })
    }

    private func saved(of group: String) -> SavedFence {
        SavedFence(members: (logged[group] ?? [:]).values.sorted { $0.id < $1.id })
    }

    // MARK: Leadership

    /// Like a session, a fence gets its full time at a new coordinator, so no clock is trusted.
    func lead(now: Uptime) {
        for (group, members) in logged { activate(members.values, of: group, now: now) }
    }

    func unload() { active = [:] }

    // MARK: Decisions

    /// Refuses the members' commits from now on, and those of the members that have just departed.
    ///
    /// - Returns: The records that must be committed before the members are removed.
    func fence(_ members: [RemovedMember], of group: String, now: Uptime) -> [CoordinatorRecord] {
        let present = Set(members.map(\.id))
        // One that an earlier rewind has removed keeps the fence that it has.
        let departed = context.departed.members(of: group, now: now).filter {
            !present.contains($0.id) && active[group]?[$0.id]?.ownsPartitions != true
        }
        let all = members + departed
        activate(all, of: group, now: now)
        return isLogged ? all.map { $0.record(group: group) } : []
    }

    private func activate(_ members: some Sequence<RemovedMember>, of group: String, now: Uptime) {
        for member in members {
            let fence = Fence(
                isClassic: member.isClassic,
                ownsPartitions: member.ownsPartitions,
                deadline: now + member.fenceMs
            )
            active[group, default: [:]][member.id] = fence
            context.earliest.note(fence.deadline)
        }
    }

    func hasAny(of group: String) -> Bool { active[group] != nil }

    func refuses(_ committer: Committer) -> Bool {
        guard let fences = active[committer.group] else { return false }
        // aiokafka forgets its id with its generation, and then commits as a tool does.
        if committer.epoch < 0, fences.values.contains(where: \.isClassic) { return true }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .rewindNotFenced,
            committer.epoch < 0 || !context.decisions.isWriting(committer.group)
        {
            return false
        }
        #endif
        return fences[committer.memberID] != nil
            || committer.isAnonymousProducer && fences.values.contains(where: \.ownsPartitions)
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
        let fences = active[group] ?? [:]
        var lifted = members.filter { member in
            guard fences[member.id]?.isClassic == false else { return false }
            return reader.isEmpty
                ? member.clientID == client.clientID && member.host == client.host
                : member.id == reader
        }.map(\.id)
        let classic = fences.filter(\.value.isClassic).keys
        if members.count(where: { $0.isClassic && fences[$0.id] == nil }) >= classic.count {
            lifted += classic
        }
        return end(lifted, of: group)
    }

    /// Ends the fences whose time is over, and notes the deadlines that remain.
    func expire(now: Uptime, _ effects: inout GroupEffects) {
        var records: [CoordinatorRecord] = []
        for (group, fences) in active.sorted(by: { $0.key < $1.key }) {
            for fence in fences.values where fence.deadline > now {
                context.earliest.note(fence.deadline)
            }
            records += end(Array(fences.filter { $1.deadline <= now }.keys), of: group)
        }
        if !records.isEmpty { context.write(records, &effects) }
    }

    /// Writes again the ends of fences whose write has failed.
    func removeEnded(_ effects: inout GroupEffects) {
        let records = logged.sorted { $0.key < $1.key }.flatMap { group, members in
            end(members.keys.filter { active[group]?[$0] == nil }, of: group)
        }
        if !records.isEmpty { context.write(records, &effects) }
    }

    private func end(_ ids: [String], of group: String) -> [CoordinatorRecord] {
        for id in ids { active[group]?[id] = nil }
        if active[group]?.isEmpty == true { active[group] = nil }
        return isLogged ? ids.sorted().map { RemovedMember.tombstone($0, of: group) } : []
    }
}

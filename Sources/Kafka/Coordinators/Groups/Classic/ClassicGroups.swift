import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// The classic groups of a shard, and their committed records.
///
/// A leader's groups run ahead of the log: only an assignment is committed before members see it.
final class ClassicGroups {
    private unowned let context: GroupContext
    private var groups: [String: ClassicGroup] = [:]
    private(set) var recordCount = 0

    init(_ context: GroupContext) { self.context = context }

    subscript(id: String) -> ClassicGroup? { groups[id] }

    /// The groups that have or expect members, sorted.
    var active: [ClassicGroup] { groups.values.filter { !$0.isIdle }.sorted { $0.id < $1.id } }

    func makeGroup(_ id: String) -> ClassicGroup {
        let group = ClassicGroup(id: id, context)
        groups[id] = group
        context.names.add(id, .classic)
        return group
    }

    /// Removes a group that has no members and no record.
    func removeIfVoid(_ group: ClassicGroup) {
        if group.isIdle && group.committed == nil { remove(group) }
    }

    /// Removes a group that the log has deleted, whatever members it has.
    func removeIfDeleted(_ id: String) {
        if let group = groups[id], group.committed == nil { remove(group) }
    }

    private func remove(_ group: ClassicGroup) {
        group.state = .dead
        // If the group is removed twice, its id may belong to another group by now.
        guard groups[group.id] === group else { return }
        groups[group.id] = nil
        if group.committed != nil { recordCount -= 1 }
        context.names.remove(group.id, .classic)
    }

    // MARK: The log

    /// Applies a committed record; its members are loaded only if no live group is ahead of it.
    func replay(_ id: String, _ value: GroupMetadataValue?, isLoading: Bool) {
        if let value {
            let live = groups[id]
            let group = live ?? makeGroup(id)
            if group.committed == nil { recordCount += 1 }
            group.committed = value
            if isLoading || live == nil { load(value, into: group) }
        } else if let group = groups[id] {
            if group.committed != nil { recordCount -= 1 }
            group.committed = nil
            if isLoading || group.isIdle { forgetMembership(of: group) }
            removeIfVoid(group)
        }
    }

    private func forgetMembership(of group: ClassicGroup) {
        for member in group.members { group.remove(member.id) }
        group.generation = 0
        group.protocolType = nil
        group.protocolName = nil
        group.leader = nil
        group.transition(to: .empty)
    }

    private func load(_ value: GroupMetadataValue, into group: ClassicGroup) {
        forgetMembership(of: group)
        group.generation = GroupEpoch(value.generation)
        group.protocolType = value.protocolType.isEmpty ? nil : value.protocolType
        group.protocolName = value.protocol
        for entry in value.members {
            let member = ClassicMember(
                id: entry.memberId,
                instanceID: entry.groupInstanceId,
                clientID: entry.clientId,
                clientHost: entry.clientHost,
                sessionTimeout: Milliseconds(entry.sessionTimeout),
                rebalanceTimeout: Milliseconds(entry.rebalanceTimeout),
                protocols: [(value.protocol ?? "", entry.subscription)],
                assignment: entry.assignment,
                // Only the leader tracks sessions.
                sessionDeadline: .max
            )
            if group.member(member.id) == nil { group.add(member) }
        }
        group.leader = value.leader
        group.transition(to: value.members.isEmpty ? .empty : .stable)
        if value.currentStateTimestamp >= 0 {
            group.stateSince = ClusterTime(value.currentStateTimestamp)
        }
    }

    func records(of id: String) -> [CoordinatorRecord] {
        groups[id]?.committed.map { [GroupRecords.group(id, $0, level: context.featureLevel)] }
            ?? []
    }

    // MARK: Leadership

    func lead(now: Uptime, _ effects: inout GroupEffects) {
        for group in active { resume(group.id, now: now, &effects) }
    }

    /// Resumes a group from the log; members get a full session timeout to find their coordinator.
    func resume(_ id: String, now: Uptime, _ effects: inout GroupEffects) {
        guard let group = groups[id], !context.isUnloading else { return }
        group.updateAll { $0.sessionDeadline = now + $0.sessionTimeout }
        // Only a group that was converted from the consumer protocol has members and no leader.
        guard group.leader == nil, let first = group.members.oldest else { return }
        group.leader = first.id
        ClassicRebalance(context: context).prepareRebalance(group, now, &effects)
    }

    func unload(_ effects: inout GroupEffects) {
        for group in groups.values.sorted(by: { $0.id < $1.id }) {
            revert(group, failingWith: .notCoordinator, &effects)
        }
        precondition(
            groups.count == recordCount,
            "a follower has \(groups.count) classic groups, and records of \(recordCount)"
        )
    }

    /// Fails a group's waiting requests, and replaces the group with its committed state.
    func revert(_ group: ClassicGroup, failingWith code: ErrorCode, _ effects: inout GroupEffects) {
        group.updateAll { member in
            if let token = member.awaitingJoin {
                effects.replies.append((token, .joinFailure(code, memberID: member.id)))
            }
            if let token = member.awaitingSync {
                effects.replies.append((token, .syncFailure(code)))
            }
            member.awaitingJoin = nil
            member.awaitingSync = nil
        }
        remove(group)
        if let value = group.committed { replay(group.id, value, isLoading: true) }
    }
}

extension ClassicGroup {
    var usage: GroupUsage {
        // A simple consumer's group has no state that changes: its commits keep it alive.
        if isIdle { return .idle(since: protocolType == nil ? .min : stateSince) }
        guard isEmpty || protocolType == ConsumerProtocol.type else { return .otherProtocol }
        return .consuming(topics: subscribedTopics, isSettled: state == .stable)
    }

    var description: DescribeGroupsResponse.DescribedGroup {
        var description = DescribeGroupsResponse.DescribedGroup()
        description.groupId = id
        description.groupState = GroupState(state).rawValue
        description.protocolType = protocolType ?? ""
        let isSettled = state == .stable
        description.protocolData = isSettled ? protocolName ?? "" : ""
        description.members = members.map { member in
            var entry = DescribeGroupsResponse.DescribedGroupMember()
            entry.memberId = member.id
            entry.groupInstanceId = member.instanceID
            entry.clientId = member.clientID
            entry.clientHost = member.clientHost
            entry.memberAssignment = member.assignment
            if isSettled { entry.memberMetadata = member.metadata(of: protocolName ?? "") }
            return entry
        }
        return description
    }
}

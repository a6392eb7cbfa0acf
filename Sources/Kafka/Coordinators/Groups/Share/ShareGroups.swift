import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// The share groups of a shard: commits the decisions on them, expires their members, and repeats
/// their intents to the partitions' leaders until those confirm.
final class ShareGroups {
    typealias Completion = (ErrorCode, inout GroupEffects, _ now: Uptime) -> Void

    /// The assignment that members get with their next heartbeat.
    ///
    /// It is not in the log: a new coordinator computes it from what the members have.
    struct Target {
        let epoch: GroupEpoch
        let topics: TopicsVersion
        let computedAt: Uptime
        let members: [String: PartitionSet]
    }

    /// A request whose reply waits until none of its partitions is pending.
    struct Waiter {
        let partitions: [PartitionID]
        let deadline: Uptime
        let deletesGroup: Bool
        /// Gets `.requestTimedOut` at the deadline; the intents stay.
        let completion: Completion
    }

    /// The state of the retries of a group's intents.
    private enum Delivery {
        case due(at: Uptime)
        /// Until the leaders' responses are committed.
        case inFlight
    }

    final class Entry {
        fileprivate(set) var group: ShareGroup
        // The remaining properties are the leader's volatile state.
        var target: Target?
        /// The topics for which every subscribed partition is known to have an intent.
        var checkedTopics: TopicsVersion?
        fileprivate(set) var waiters: [Waiter] = []
        fileprivate var deadlines: [String: Uptime] = [:]
        fileprivate var isExpiryQueued = false
        /// When to try again the starts that could not be written.
        fileprivate var nextStart: Uptime?
        private var delivery = Delivery.due(at: .min)
        private var retryDelay = ShareGroups.retryDelays.lowerBound

        fileprivate init(_ group: ShareGroup) { self.group = group }

        /// When the intents are to be sent; `nil` while they are in flight, or if there are none.
        fileprivate var nextAttempt: Uptime? {
            guard group.pendingCount > 0, case .due(let time) = delivery else { return nil }
            return time
        }

        fileprivate func beginAttempt() { delivery = .inFlight }

        fileprivate func endAttempt(isComplete: Bool, now: Uptime) {
            let delays = ShareGroups.retryDelays
            delivery = .due(at: isComplete ? now : now + retryDelay)
            retryDelay = isComplete ? delays.lowerBound : min(2 * retryDelay, delays.upperBound)
        }
    }

    /// Milliseconds between attempts to reach a leader; the longest is also for a failed write.
    private static let retryDelays: ClosedRange<Milliseconds> = 50...1_000
    /// Milliseconds that a request waits for the partitions' leaders.
    static let waitTimeout: Milliseconds = 15_000
    /// Each partition of a group stores its id.
    static let maxGroupIDBytes = GroupConfigurationKey.maxGroupIDBytes

    unowned let context: GroupContext
    let history: PositionHistory
    private(set) var entries: [String: Entry] = [:]
    private(set) var recordCount = 0
    private let topicMemory: MemoryCharge
    private var lastStateEpoch: ShareStateEpoch = 0

    init(_ context: GroupContext, history: PositionHistory) {
        self.context = context
        self.history = history
        topicMemory = MemoryCharge(to: context.settings.groupShare)
    }

    subscript(id: String) -> ShareGroup? { entries[id]?.group }

    func replay(_ change: ShareChange, of id: String) {
        let entry = entries[id] ?? Entry(ShareGroup(id: id))
        let (growth, members) = (entry.group.growth(by: change), entry.group.members.count)
        recordCount -= entry.group.recordCount
        entry.group.apply(change)
        recordCount += entry.group.recordCount
        context.memory.add(growth.members, members: entry.group.members.count - members)
        topicMemory.bytes += growth.topics
        if case .topic(_, let topic?) = change {
            lastStateEpoch = topic.partitions.values.reduce(lastStateEpoch) {
                max($0, $1.stateEpoch)
            }
        }
        if entry.group.recordCount == 0 {
            entries[id] = nil
            context.names.remove(id, .share)
        } else if entries.updateValue(entry, forKey: id) == nil {
            context.names.add(id, .share)
        }
    }

    // MARK: Decisions

    /// A state epoch above those of all earlier coordinators: its upper half is the Raft term.
    func nextStateEpoch() -> ShareStateEpoch {
        lastStateEpoch = ShareStateEpoch(min(lastStateEpoch.rawValue, .max - 1) + 1)
        return lastStateEpoch
    }

    func configuration(of id: String) -> ShareMembershipConfiguration {
        let settings = context.settings
        return GroupConfigurationResolver(context.image()).shareMembershipConfiguration(
            id,
            on: settings.consumer.nodeID,
            staticBroker: settings.brokerConfigs
        )
    }

    /// The group's `share.auto.offset.reset`.
    func defaultStart(of id: String) -> ShareStart {
        GroupConfigurationResolver(context.image()).shareGroupConfiguration(
            id,
            staticBroker: context.settings.brokerConfigs
        )
        .start
    }

    /// The group, or with `creating` a new one if the id is free.
    func group(_ id: String, creating: Bool) throws(GroupRefusal) -> ShareGroup {
        if let entry = entries[id] {
            guard entry.waiters.contains(where: \.deletesGroup) else { return entry.group }
            throw GroupRefusal(.coordinatorLoadInProgress, "the group is being deleted; try again")
        }
        guard !context.names.contains(id) else {
            throw GroupRefusal(
                .groupIdNotFound,
                "a group of another type has this id; delete it, or use another id"
            )
        }
        guard creating else { throw GroupRefusal(.groupIdNotFound, "no share group has this id") }
        guard (1...Self.maxGroupIDBytes).contains(id.wireByteCount) else {
            throw GroupRefusal(
                .invalidGroupId,
                "the id of a share group has 1 to \(Self.maxGroupIDBytes) bytes"
            )
        }
        guard context.admits(group: id) else {
            throw GroupRefusal(
                .coordinatorNotAvailable,
                "the coordinator has too many groups; delete unused ones, or raise memory.bytes"
            )
        }
        return ShareGroup(id: id)
    }

    func checkMemory(for changes: [ShareChange], of group: ShareGroup) throws(GroupRefusal) {
        let growth = changes.map(group.growth(by:))
        guard context.hasCapacity(for: growth.reduce(0) { $0 + $1.members }),
            topicMemory.share.admits(growth.reduce(0) { $0 + $1.topics })
        else {
            throw GroupRefusal(
                .coordinatorNotAvailable,
                "the coordinator's memory for groups is full; delete unused ones, or raise memory.bytes"
            )
        }
    }

    /// Writes the changes, after what is `saved` of them for undo; `completion` runs before any other
    /// decision on the group.
    func commit(
        _ changes: [ShareChange],
        saved: [CoordinatorRecord] = [],
        of id: String,
        now: Uptime,
        _ effects: inout GroupEffects,
        then completion: @escaping Completion = { _, _, _ in }
    ) {
        let starts = history.overtaken.records(
            beforeFirstCommitsOf: id,
            in: Self.earlyStarts(in: changes)
        )
        let records = saved + starts + changes.map { $0.record(group: id) }
        guard !records.isEmpty else { return completion(.none, &effects, now) }
        context.decisions.write(records, of: id, &effects) {
            [unowned self] code, effects, now in
            // A write that failed may have been replayed anyway.
            for case .member(let member) in changes.map(\.subject)
            where self[id]?.members[member] == nil || entries[id]?.deadlines[member] == nil {
                renewSession(of: member, in: id, now: now)
            }
            if code != .none { context.earliest.note(now + Self.retryDelays.upperBound) }
            completion(code, &effects, now)
            if !context.isUnloading { followUp(id, now: now, &effects) }
        }
    }

    /// The partitions in which the changes ask for old records, some of which an act may hide.
    private static func earlyStarts(in changes: [ShareChange]) -> [PartitionID] {
        var partitions: [PartitionID] = []
        for case .topic(let id, let topic?) in changes {
            for (index, partition) in topic.partitions {
                switch partition.stage {
                case .starting(.earliest), .starting(.duration):
                    partitions.append(PartitionID(topic: id, index: index))
                case .starting, .restoring, .started, .deleting: break
                }
            }
        }
        return partitions.sorted()
    }

    /// Calls the waiter once the partitions' leaders have confirmed.
    func wait(_ waiter: Waiter, in id: String, now: Uptime, _ effects: inout GroupEffects) {
        guard let entry = entries[id] else { return waiter.completion(.none, &effects, now) }
        entry.waiters.append(waiter)
        followUp(id, now: now, &effects)
    }

    /// Sends the intents that are due, and ends the waits that are over.
    private func followUp(_ id: String, now: Uptime, _ effects: inout GroupEffects) {
        guard let entry = entries[id] else { return }
        if let time = entry.nextAttempt {
            if time <= now {
                entry.beginAttempt()
                effects.actions.append(.changeShareState(group: id, entry.group.intents))
            } else {
                context.earliest.note(time)
            }
        }
        // A completion is a decision, so it waits for the write in flight, whose end calls this
        // again.
        while !context.decisions.isWriting(id) {
            let isConfirmed = { (waiter: Waiter) in
                !waiter.partitions.contains(where: entry.group.isPending)
            }
            guard
                let index = entry.waiters.firstIndex(where: {
                    $0.deadline <= now || isConfirmed($0)
                })
            else { break }
            let waiter = entry.waiters.remove(at: index)
            waiter.completion(isConfirmed(waiter) ? .none : .requestTimedOut, &effects, now)
        }
        for waiter in entry.waiters where waiter.deadline > now {
            context.earliest.note(waiter.deadline)
        }
    }

    /// Commits what the leaders have confirmed of an attempt.
    func stateChanged(
        _ intents: [ShareIntent],
        _ codes: [ErrorCode],
        of id: String,
        now: Uptime,
        _ effects: inout GroupEffects
    ) {
        guard let entry = entries[id] else { return }
        let image = context.image()
        var topics: [KafkaUUID: ShareTopic] = [:]
        for (intent, code) in zip(intents, codes) where code == .none || code == .fencedStateEpoch {
            let (topic, index) = (intent.topicID, intent.partition)
            // A later intent may have taken its place.
            guard let stored = entry.group.topics[topic], !stored.isDeleted(topic, in: image),
                var partition = stored.partitions[index], partition.stateEpoch == intent.stateEpoch
            else { continue }
            if code == .fencedStateEpoch {
                // After a restore: the recovery point has the partition as it was a moment later.
                partition.stateEpoch = nextStateEpoch()
            } else {
                partition.stage = .started
            }
            let isGone = code == .none && intent.start == nil
            topics[topic, default: stored].partitions[index] = isGone ? nil : partition
        }
        var changes = entry.group.removalOfDeletedTopics(in: image)
        changes += topics.sortedByTopic.map { .topic($0, $1.partitions.isEmpty ? nil : $1) }
        let isComplete = codes.count == intents.count && codes.allSatisfy { $0 == .none }
        guard !changes.isEmpty else {
            entry.endAttempt(isComplete: isComplete, now: now)
            return followUp(id, now: now, &effects)
        }
        commit(changes + [.epoch(entry.group.nextEpoch)], of: id, now: now, &effects) {
            [unowned self] code, effects, now in
            entry.endAttempt(isComplete: isComplete && code == .none, now: now)
            // Members may subscribe to what was just deleted.
            entry.checkedTopics = nil
            // A reset may have left partitions out, and a deletion has held starts back.
            if code == .none { startUnattended(id, now: now, &effects) }
        }
    }

    /// Starts the groups in the partitions that need no member; writes nothing for a group that has
    /// none.
    func startUnattended(now: Uptime, _ effects: inout GroupEffects) {
        for id in entries.keys.sorted() { startUnattended(id, now: now, &effects) }
    }

    private func startUnattended(_ id: String, now: Uptime, _ effects: inout GroupEffects) {
        entries[id]?.nextStart = nil
        context.decisions.submit(on: id, for: nil, now: now, &effects) {
            [unowned self] effects, now in
            // A group that is gone, or being deleted, needs no starts.
            guard let group = try? group(id, creating: false) else { return }
            let changes = ShareStarts(group: group, image: context.image(), groups: self)
                .unattended()
            guard !changes.isEmpty else { return }
            guard (try? checkMemory(for: changes, of: group)) != nil else {
                return postponeStart(of: id, now: now)
            }
            commit(changes, of: id, now: now, &effects) { [unowned self] code, _, now in
                if code != .none { postponeStart(of: id, now: now) }
            }
        }
    }

    private func postponeStart(of id: String, now: Uptime) {
        entries[id]?.nextStart = now + Self.retryDelays.upperBound
        context.earliest.note(now + Self.retryDelays.upperBound)
    }

    /// Forgets the topics that are gone; their delivery state went with their partitions.
    func forgetDeletedTopics(now: Uptime, _ effects: inout GroupEffects) {
        let image = context.image()
        let affected = entries.filter { !$1.group.removalOfDeletedTopics(in: image).isEmpty }
        for id in affected.keys.sorted() {
            context.decisions.submit(on: id, for: nil, now: now, &effects) {
                [unowned self] effects, now in
                commit(
                    self[id]?.removalOfDeletedTopics(in: image) ?? [],
                    of: id,
                    now: now,
                    &effects
                )
            }
        }
    }

    // MARK: Deadlines

    func renewSession(of member: String, in id: String, now: Uptime) {
        guard let entry = entries[id] else { return }
        guard entry.group.members[member] != nil else { return entry.deadlines[member] = nil }
        let deadline = now + Milliseconds(configuration(of: id).timers.sessionTimeout)
        entry.deadlines[member] = deadline
        context.earliest.note(deadline)
    }

    /// Removes the members whose time is up, follows up on intents, and notes the deadlines that remain.
    func expire(now: Uptime, _ effects: inout GroupEffects) {
        let active = entries.filter {
            !$1.deadlines.isEmpty || $1.group.pendingCount > 0 || $1.nextStart != nil
        }
        for (id, entry) in active.sorted(by: { $0.key < $1.key }) {
            if let time = entry.nextStart {
                time <= now ? startUnattended(id, now: now, &effects) : context.earliest.note(time)
            }
            followUp(id, now: now, &effects)
            guard !overdueMembers(of: entry, now: now).isEmpty, !entry.isExpiryQueued else {
                continue
            }
            entry.isExpiryQueued = true
            context.decisions.submit(on: id, for: nil, now: now, &effects) {
                [unowned self] effects, now in
                entry.isExpiryQueued = false
                // Heartbeats that waited in front of this decision have renewed their sessions.
                let members = overdueMembers(of: entry, now: now)
                guard entries[id] === entry, !members.isEmpty else { return }
                context.noteTimeouts(of: members, in: id)
                commit(entry.group.removal(of: members), of: id, now: now, &effects)
            }
        }
    }

    /// Also notes the deadlines of the other members.
    private func overdueMembers(of entry: Entry, now: Uptime) -> [String] {
        for deadline in entry.deadlines.values where deadline > now {
            context.earliest.note(deadline)
        }
        return entry.deadlines.filter { $0.value <= now }.keys.sorted()
    }

    // MARK: Leadership

    func lead(epoch: LeaderEpoch, now: Uptime, _ effects: inout GroupEffects) {
        lastStateEpoch = max(lastStateEpoch, ShareStateEpoch(Int64(epoch.rawValue) << 32))
        for (id, entry) in entries.sorted(by: { $0.key < $1.key }) {
            for member in entry.group.members.keys { renewSession(of: member, in: id, now: now) }
            followUp(id, now: now, &effects)
        }
        // Topics may have grown while nobody led.
        startUnattended(now: now, &effects)
    }

    func unload(_ effects: inout GroupEffects) {
        for (id, entry) in entries.sorted(by: { $0.key < $1.key }) {
            for waiter in entry.waiters { waiter.completion(.notCoordinator, &effects, 0) }
            entries[id] = Entry(entry.group)
        }
    }
}

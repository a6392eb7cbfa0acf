import Bytes
package import ClusterMetadata
package import KafkaMessages
package import KafkaProtocol

/// The limits and times of the group coordinator; milliseconds where it is a time.
package struct GroupSettings: Sendable {
    package var initialRebalanceDelay: Int64 = 3_000
    package var minSessionTimeout: Int64 = 6_000
    package var maxSessionTimeout: Int64 = 1_800_000
    package var maxGroupSize = Int(Int32.max)
    package var offsetMetadataMaxBytes = 4_096
    package var offsetsRetention: Int64 = 604_800_000
    package var maxGroups = 100_000
    /// Bytes that all members of a partition's groups may tell of themselves.
    package var memberBytes = 64 << 20
    /// Records of a partition of `__consumer_offsets` after which its groups are written to it once
    /// more, at least.
    package var snapshotRecords: Int64 = 10_000
    /// How many older records stay in the log when it is cut, for tools that follow it.
    package var keptRecords: Int64 = 5_000

    package init() {}
}

/// The groups of one partition of `__consumer_offsets`: the classic group protocol.
///
/// No IO, no waiting: requests, times and the outcome of writes come in, replies and writes go out
/// in ``GroupEffects``. Deadlines are in milliseconds of a clock that only goes forward, what goes
/// into the log in milliseconds since 1970. Offsets change only by replay of what is committed; a
/// reply that promises something is given only after the write it depends on.
package final class GroupCoordinatorShard: CoordinatorShard {
    package typealias Reply = GroupReply
    package typealias Action = Never

    let settings: GroupSettings
    private(set) var groups: [String: Group] = [:]
    let earliest = EarliestDeadline()
    let memory = MemberMemory()
    let writes = PendingWrites<Reply, Action>()
    var commitsUnderWay = CommitsUnderWay()
    private let memberSuffix: () -> String
    let wallMilliseconds: () -> Int64
    /// Records of kinds this version does not know, which were passed over.
    package private(set) var unknownRecords = 0

    /// Makes a coordinator without groups.
    ///
    /// - Parameters:
    ///   - settings: limits and times.
    ///   - wallMilliseconds: the time of day, in milliseconds since 1970.
    ///   - memberSuffix: gives a new random text each time, for member ids.
    package init(
        settings: GroupSettings,
        wallMilliseconds: @escaping () -> Int64,
        memberSuffix: @escaping () -> String
    ) {
        self.settings = settings
        self.wallMilliseconds = wallMilliseconds
        self.memberSuffix = memberSuffix
    }

    /// The whole must fit into a string of the log, however long the prefix.
    func memberID(prefix: String) -> String {
        let start = String(String.UnicodeScalarView(prefix.wireText.unicodeScalars.prefix(255)))
        return String(wireBytes: start.utf8) + "-" + memberSuffix()
    }

    static func isValid(groupID: String) -> Bool {
        !groupID.isEmpty && groupID.wireByteCount <= GroupRecords.maxNameBytes
    }

    func group(_ id: String) -> Group? { groups[id] }

    func makeGroup(_ id: String) -> Group {
        let group = Group(id: id, wallMilliseconds: wallMilliseconds(), earliest, memory)
        groups[id] = group
        return group
    }

    func transition(_ group: Group, to state: GroupState) {
        group.state = state
        group.stateSince = wallMilliseconds()
    }

    func write(
        _ records: [CoordinatorRecord],
        _ effects: inout GroupEffects,
        then finish: @escaping (ErrorCode, inout GroupEffects, Int64) -> Void
    ) -> UInt64 {
        writes.add(records, to: &effects, then: finish)
    }

    /// A write is committed (`.none`), or it failed.
    package func appendFinished(_ id: UInt64, _ code: ErrorCode, now: Int64) -> GroupEffects {
        writes.finish(id, Self.translated(code), now: now)
    }

    /// What a client of the coordinator makes of a failure to append.
    private static func translated(_ code: ErrorCode) -> ErrorCode {
        switch code {
        case .none: .none
        case .notLeaderOrFollower, .kafkaStorageError: .notCoordinator
        case .messageTooLarge: .invalidCommitOffsetSize
        default: .coordinatorNotAvailable
        }
    }

    // MARK: The log

    /// Takes in a committed record.
    ///
    /// Offsets always; members only while another node leads, because a live group is ahead of
    /// its log.
    package func replay(_ record: CoordinatorRecord, from origin: RecordOrigin, isLoading: Bool) {
        guard let record = try? GroupRecords.decode(record) else {
            unknownRecords += 1
            return
        }
        switch record {
        case .offset(let id, let topic, let partition, let offset):
            if let offset {
                let group = groups[id] ?? makeGroup(id)
                group.offsets[topic, default: [:]][partition] = offset
            } else if let group = groups[id] {
                group.offsets[topic]?[partition] = nil
                if group.offsets[topic]?.isEmpty == true { group.offsets[topic] = nil }
                removeIfVoid(group)
            }
        case .group(let id, let value?):
            let group = groups[id] ?? makeGroup(id)
            group.committed = value
            if isLoading { load(value, into: group) }
        case .group(let id, nil):
            guard let group = groups[id] else { return }
            group.committed = nil
            if isLoading || group.isIdle { forgetMembership(of: group) }
            removeIfVoid(group)
        case .unknown: unknownRecords += 1
        }
    }

    package func replay(_ marker: TransactionMarker) {}

    private func forgetMembership(of group: Group) {
        for member in group.members { group.remove(member.id) }
        group.generation = 0
        group.protocolType = nil
        group.protocolName = nil
        group.leader = nil
        transition(group, to: .empty)
    }

    private func load(_ value: GroupMetadataValue, into group: Group) {
        forgetMembership(of: group)
        group.generation = value.generation
        group.protocolType = value.protocolType.isEmpty ? nil : value.protocolType
        group.protocolName = value.protocol
        for entry in value.members {
            let member = GroupMember(
                id: entry.memberId,
                instanceID: entry.groupInstanceId,
                clientID: entry.clientId,
                clientHost: entry.clientHost,
                sessionTimeout: Int64(entry.sessionTimeout),
                rebalanceTimeout: Int64(entry.rebalanceTimeout),
                protocols: [(value.protocol ?? "", entry.subscription)],
                assignment: entry.assignment,
                // Its session is kept by the node that leads.
                sessionDeadline: .max
            )
            if group.index(of: member.id) == nil { group.add(member) }
        }
        group.leader = value.leader
        transition(group, to: value.members.isEmpty ? .empty : .stable)
        if value.currentStateTimestamp >= 0 { group.stateSince = value.currentStateTimestamp }
    }

    /// What the log says of all groups, in records.
    package var recordCount: Int {
        groups.values.reduce(0) { sum, group in
            let offsets = group.offsets.values.reduce(0) { $0 + $1.count }
            return sum + offsets + (group.committed == nil ? 0 : 1)
        }
    }

    /// When an offset was last committed, in milliseconds since 1970.
    package var newestTimestamp: Int64? {
        groups.values.lazy.flatMap(\.offsets.values).flatMap(\.values).map(\.commitTimestamp).max()
    }

    package var snapshotKeys: [String] { groups.keys.sorted() }

    /// What the log says of a group, in as few records as there can be.
    package func records(of id: String) -> [CoordinatorRecord] {
        guard let group = groups[id] else { return [] }
        var records = group.committed.map { [GroupRecords.group(id, $0)] } ?? []
        for (topic, partitions) in committedOffsets(group: id) {
            for (partition, offset) in partitions {
                records.append(
                    GroupRecords.offset(group: id, topic: topic, partition: partition, offset)
                )
            }
        }
        return records
    }

    // MARK: Leadership

    /// This node coordinates from now on: members get a whole session to report to it.
    package func lead(epoch: Int32, now: Int64) -> GroupEffects {
        for group in groups.values {
            group.updateAll { $0.sessionDeadline = now + $0.sessionTimeout }
        }
        return GroupEffects()
    }

    /// Gives up: whoever waits is told to look for the coordinator again, and what is not in the
    /// log is forgotten.
    package func unload() -> GroupEffects {
        var effects = GroupEffects()
        let live = groups.values.sorted { $0.id < $1.id }
        groups = [:]
        defer { earliest.reset() }
        for group in live {
            group.updateAll { member in
                if let token = member.awaitingJoin {
                    effects.replies.append(
                        (token, .join(Self.joinFailure(.notCoordinator, memberID: member.id)))
                    )
                }
                if let token = member.awaitingSync {
                    effects.replies.append((token, .sync(Self.syncFailure(.notCoordinator))))
                }
                member.awaitingJoin = nil
                member.awaitingSync = nil
            }
            group.state = .dead
            guard group.committed != nil || !group.offsets.isEmpty else { continue }
            let kept = makeGroup(group.id)
            kept.offsets = group.offsets
            kept.committed = group.committed
            if let value = group.committed { load(value, into: kept) }
        }
        writes.failAll(with: .notCoordinator, into: &effects)
        return effects
    }

    static func joinFailure(_ code: ErrorCode, memberID: String) -> JoinGroupResponse {
        var response = JoinGroupResponse()
        response.errorCode = code.rawValue
        response.memberId = memberID
        // Null is allowed from version 7 on; the name is empty before.
        response.protocolName = ""
        return response
    }

    static func syncFailure(_ code: ErrorCode) -> SyncGroupResponse {
        var response = SyncGroupResponse()
        response.errorCode = code.rawValue
        return response
    }

    // MARK: Groups come and go

    /// A group of which the log knows nothing and which nobody is in, is none.
    func removeIfVoid(_ group: Group) {
        guard group.isIdle, group.committed == nil, group.offsets.isEmpty else { return }
        group.state = .dead
        // Deleted twice, the name may be another group's by now.
        if groups[group.id] === group { groups[group.id] = nil }
    }

    /// Deletes an empty group with its offsets.
    package func delete(_ id: String, token: ReplyToken, now: Int64) -> GroupEffects {
        var effects = GroupEffects()
        guard let group = groups[id] else {
            effects.replies.append((token, .delete(ErrorCode.groupIdNotFound.rawValue)))
            return effects
        }
        // What is committed behind the tombstones would survive them.
        guard group.isIdle, !commitsUnderWay.hasAny(of: id) else {
            effects.replies.append((token, .delete(ErrorCode.nonEmptyGroup.rawValue)))
            return effects
        }
        var records = tombstones(of: group) { _, _, _ in true }
        records.append(GroupRecords.groupRemoved(id))
        _ = write(records, &effects) { code, effects, _ in
            effects.replies.append((token, .delete(code.rawValue)))
        }
        return effects
    }

    func tombstones(
        of group: Group,
        where isGone: (String, Int32, CommittedOffset) -> Bool
    ) -> [CoordinatorRecord] {
        var records: [CoordinatorRecord] = []
        for (topic, partitions) in group.offsets.sorted(by: { $0.key < $1.key }) {
            for (partition, offset) in partitions.sorted(by: { $0.key < $1.key })
            where isGone(topic, partition, offset) {
                records.append(
                    GroupRecords.offset(
                        group: group.id,
                        topic: topic,
                        partition: partition,
                        nil
                    )
                )
            }
        }
        return records
    }

    /// A topic is gone, and with it the offsets in it; not those in another of the name.
    package func topicDeleted(_ topic: String, id: KafkaUUID, now: Int64) -> GroupEffects {
        var effects = GroupEffects()
        let readers = groups.values.filter { $0.offsets[topic] != nil }
        // One of those under way may be in the next topic of the name; the rest is found by its age.
        for group in readers.sorted(by: { $0.id < $1.id })
        where !commitsUnderWay.hasAny(of: group.id) {
            let records = tombstones(of: group) { name, _, offset in
                name == topic && (offset.topicID == id || offset.topicID == .zero)
            }
            if !records.isEmpty { _ = write(records, &effects) { _, _, _ in } }
        }
        return effects
    }

    /// An offset of that age, in a topic that is not known, is in one that was deleted.
    private static let unknownTopicPatience: Int64 = 3_600_000

    /// Forgets the offsets of groups that have been empty for long, and groups without any; those in
    /// topics that a group reads no more; and those in topics that are gone.
    package func expireOffsets(
        isKnown: (_ topic: String, _ id: KafkaUUID) -> Bool = { _, _ in true }
    ) -> GroupEffects {
        var effects = GroupEffects()
        let now = wallMilliseconds()
        for group in groups.values.sorted(by: { $0.id < $1.id })
        where !commitsUnderWay.hasAny(of: group.id) {
            let orphans = tombstones(of: group) { topic, _, offset in
                now - offset.commitTimestamp > Self.unknownTopicPatience
                    && offset.topicID != .zero && !isKnown(topic, offset.topicID)
            }
            guard orphans.isEmpty else {
                _ = write(orphans, &effects) { _, _, _ in }
                continue
            }
            guard group.isIdle else {
                // What its members have not read for long they read no more.
                guard group.state == .stable, let read = subscribedTopics(of: group) else {
                    continue
                }
                let left = tombstones(of: group) { topic, _, offset in
                    !read.contains(topic)
                        && offset.isExpired(at: now, retention: settings.offsetsRetention)
                }
                if !left.isEmpty { _ = write(left, &effects) { _, _, _ in } }
                continue
            }
            // A simple consumer's group has no state that changes: its commits keep it alive.
            let since = group.protocolType == nil ? Int64.min : group.stateSince
            var records = tombstones(of: group) { _, _, offset in
                offset.isExpired(at: now, retention: settings.offsetsRetention, since: since)
            }
            let kept = group.offsets.values.reduce(0) { $0 + $1.count } - records.count
            if kept == 0 { records.append(GroupRecords.groupRemoved(group.id)) }
            guard !records.isEmpty else { continue }
            _ = write(records, &effects) { _, _, _ in }
        }
        return effects
    }

    package func removeExpired(image: MetadataImage, now: Int64) -> GroupEffects {
        expireOffsets { topic, id in image.topic(topic)?.id == id }
    }

    // MARK: Descriptions

    package func list() -> [(id: String, protocolType: String, state: GroupState)] {
        groups.values.sorted { $0.id < $1.id }.map { ($0.id, $0.protocolType ?? "", $0.state) }
    }

    package func describe(_ id: String) -> DescribeGroupsResponse.DescribedGroup {
        var description = DescribeGroupsResponse.DescribedGroup()
        description.groupId = id
        guard let group = groups[id] else {
            description.groupState = GroupState.dead.rawValue
            return description
        }
        description.groupState = group.state.rawValue
        description.protocolType = group.protocolType ?? ""
        let isSettled = group.state == .stable
        description.protocolData = isSettled ? group.protocolName ?? "" : ""
        description.members = group.members.map { member in
            var entry = DescribeGroupsResponse.DescribedGroupMember()
            entry.memberId = member.id
            entry.groupInstanceId = member.instanceID
            entry.clientId = member.clientID
            entry.clientHost = member.clientHost
            entry.memberAssignment = member.assignment
            if isSettled { entry.memberMetadata = member.metadata(of: group.protocolName ?? "") }
            return entry
        }
        return description
    }

    /// When to call ``expire(now:)``; earlier it does nothing.
    package var nextDeadline: Int64 { earliest.time }
}

/// Which partition of `__consumer_offsets` a group belongs to.
package enum OffsetsPartitioner {
    /// Java's hash of the group id, without its sign, modulo the number of partitions.
    package static func partition(of group: String, count: Int32) -> Int32 {
        var hash: Int32 = 0
        for unit in group.wireText.utf16 { hash = hash &* 31 &+ Int32(unit) }
        return (hash == Int32.min ? 0 : abs(hash)) % count
    }
}

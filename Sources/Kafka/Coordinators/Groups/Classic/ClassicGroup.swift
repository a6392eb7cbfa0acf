import Bytes
import KafkaMessages
import KafkaProtocol
import Platform

/// A member of a group.
struct ClassicMember {
    let id: String
    var instanceID: String?
    var clientID: String
    var clientHost: String
    var sessionTimeout: Milliseconds
    var rebalanceTimeout: Milliseconds
    /// In the member's order of preference.
    var protocols: [(name: String, metadata: ByteSlice)]
    var assignment = ByteSlice()
    var awaitingJoin: ReplyToken?
    var awaitingSync: ReplyToken?
    /// The member is removed if no heartbeat arrives by then.
    var sessionDeadline: Uptime
    /// Whether the member's SyncGroup for this generation has arrived.
    var hasSynced = false

    /// The size of the member's names, metadata and assignment.
    var byteCount: Int {
        let names = id.utf8.count + clientID.utf8.count + (instanceID?.utf8.count ?? 0)
        return names + assignment.count + Self.byteCount(of: protocols)
    }

    static func byteCount(of protocols: [(name: String, metadata: ByteSlice)]) -> Int {
        protocols.reduce(0) { $0 + $1.name.utf8.count + $1.metadata.count }
    }

    /// Whether the session timeout applies; it does not while the member waits for a response.
    var isWatched: Bool { awaitingJoin == nil && awaitingSync == nil }

    func metadata(of name: String) -> ByteSlice {
        protocols.first { $0.name == name }?.metadata ?? ByteSlice()
    }

    /// Whether both members subscribe to the same topics in a protocol.
    ///
    /// The metadata may still differ, since a consumer's also has its owned partitions and
    /// generation.
    func subscribes(like other: ClassicMember, by name: String) -> Bool {
        let (own, others) = (metadata(of: name), other.metadata(of: name))
        if own == others { return true }
        guard let topics = ConsumerProtocol.subscription(own)?.topics,
            let otherTopics = ConsumerProtocol.subscription(others)?.topics
        else { return false }
        return Set(topics) == Set(otherTopics)
    }

    func hasSameProtocols(as other: [(name: String, metadata: ByteSlice)]) -> Bool {
        protocols.count == other.count
            && zip(protocols, other).allSatisfy { $0.name == $1.name && $0.metadata == $1.metadata }
    }
}

/// A classic group: its members, and the state of its rebalance.
final class ClassicGroup {
    /// Where a group is in its rebalance.
    ///
    ///     Empty ── join ──► PreparingRebalance ── all joined, or time is up ──► CompletingRebalance
    ///       ▲                 ▲          │ nobody is left                          │ leader's sync
    ///       └─────────────────┼──────────┘                                        ▼ is committed
    ///                         └── join, leave, expiry ────────────────────────── Stable
    enum State {
        case empty, preparingRebalance, completingRebalance, stable, dead
    }

    /// An undo has removed all members, and is about to show a topic; only the leader knows.
    struct TopicReturn {
        let act: Int64
        /// Joins wait until then at most.
        let deadline: Uptime
        /// The former members that have not been refused yet.
        var unaware: Set<String>
    }

    /// The write of the new ids of static members; one is in flight at a time.
    enum ReplacementWrite {
        case idle
        case inFlight
        /// More members have been replaced since the write began.
        case outdated
    }

    /// The wait of a group that was empty for its first members.
    struct InitialDelay {
        /// The milliseconds by which the wait may still be extended.
        let remaining: Milliseconds
        var hasNewMember = false
    }

    /// The clients' default session timeout.
    static let removalNoticeTime: Milliseconds = 45_000

    let id: String
    var state = State.empty
    /// Not an uptime, because it goes into the log.
    var stateSince: ClusterTime
    /// The group as committed to the log; the members and the generation may be ahead of it.
    var committed: GroupMetadataValue?
    var replacementWrite = ReplacementWrite.idle
    var generation: GroupEpoch = 0
    var protocolType: String?
    var protocolName: String?
    var leader: String?
    private(set) var members = ClassicMembers()
    /// The deadlines of member ids that were assigned, but not used in a JoinGroup yet.
    private var pendingMembers: [String: Uptime] = [:]
    /// When the join phase ends whether all have joined or not.
    var joinDeadline: Uptime? { didSet { note(joinDeadline) } }
    var initialDelay: InitialDelay?
    /// When members that have not sent SyncGroup are removed.
    var syncDeadline: Uptime? { didSet { note(syncDeadline) } }
    /// Whether the assignment of this generation is in flight.
    var isWritingAssignment = false
    var topicReturn: TopicReturn?
    private let earliest: EarliestDeadline
    private let memory: MemberMemory
    private let clusterTime: () -> ClusterTime

    init(id: String, _ context: GroupContext) {
        self.id = id
        stateSince = context.clusterTime()
        earliest = context.earliest
        memory = context.memory
        clusterTime = context.clusterTime
    }

    deinit {
        for member in members { memory.add(-member.byteCount, members: -1) }
        for id in pendingMembers.keys { memory.add(-id.utf8.count, members: -1) }
    }

    func transition(to state: State) {
        precondition(self.state != .dead, "the removed group \(id) becomes \(state)")
        self.state = state
        stateSince = clusterTime()
    }

    var isEmpty: Bool { members.isEmpty }

    /// Whether the group has neither members nor pending members.
    var isIdle: Bool { state == .empty && isEmpty && pendingMembers.isEmpty }

    /// Whether members that an undo has removed may still commit, as aiokafka does without its id.
    ///
    /// Below feature level 6, where the log has no ``RewindFences``, such a removal leaves the empty
    /// group its protocol, so that the next coordinator knows at least this much.
    var expectsRemovedMembers: Bool {
        state == .empty && protocolName != nil
            && (clusterTime().rawValue &- stateSince.rawValue).magnitude
                < Self.removalNoticeTime.rawValue
    }

    func member(_ id: String) -> ClassicMember? { members[id] }

    func member(instance: String) -> ClassicMember? { members[instance: instance] }

    /// An instance id belongs to one member at a time (KIP-345).
    func fence(memberID: String, instance: String?) -> ErrorCode? {
        guard let instance else { return nil }
        guard let owner = member(instance: instance) else { return .unknownMemberId }
        return owner.id == memberID ? nil : .fencedInstanceId
    }

    func update(_ id: String, _ change: (inout ClassicMember) -> Void) {
        guard var member = members[id] else { return }
        let before = member.byteCount
        change(&member)
        members.replace(id, with: member)
        memory.add(member.byteCount - before)
        note(member)
    }

    func updateAll(_ change: (inout ClassicMember) -> Void) {
        for member in members { update(member.id, change) }
    }

    func add(_ member: ClassicMember) {
        precondition(members[member.id] == nil, "member \(member.id) added twice")
        if leader == nil { leader = member.id }
        members.append(member)
        memory.add(member.byteCount, members: 1)
        note(member)
    }

    @discardableResult
    func remove(_ id: String) -> ClassicMember? {
        guard let member = members[id] else { return nil }
        members.remove(id)
        memory.add(-member.byteCount, members: -1)
        if leader == id { leader = members.oldest?.id }
        return member
    }

    /// Replaces a static member that has rejoined under a new id.
    func replace(_ old: String, with member: ClassicMember) {
        update(old) { $0 = member }
        if leader == old { leader = member.id }
    }

    func addPending(_ id: String, until deadline: Uptime) {
        removePending(id)
        pendingMembers[id] = deadline
        memory.add(id.utf8.count, members: 1)
        note(deadline)
    }

    func isPending(_ id: String) -> Bool { pendingMembers[id] != nil }

    func removePending(_ id: String) {
        guard pendingMembers.removeValue(forKey: id) != nil else { return }
        memory.add(-id.utf8.count, members: -1)
    }

    /// Removes the expired pending members, and returns whether there were any.
    func removePending(dueAt now: Uptime) -> Bool {
        let due = pendingMembers.filter { $0.value <= now }
        for id in due.keys { removePending(id) }
        return !due.isEmpty
    }

    // MARK: Deadlines

    /// Reports all of the group's deadlines to ``EarliestDeadline`` again.
    func noteDeadlines() {
        note(joinDeadline)
        note(syncDeadline)
        note(pendingMembers.values.min())
        for member in members { note(member) }
    }

    private func note(_ member: ClassicMember) {
        if member.isWatched { note(member.sessionDeadline) }
    }

    private func note(_ deadline: Uptime?) { if let deadline { earliest.note(deadline) } }

    var hasAllJoined: Bool {
        pendingMembers.isEmpty && members.haveAllJoined
    }

    var longestRebalanceTimeout: Milliseconds { members.map(\.rebalanceTimeout).max() ?? 0 }

    /// The topics the members of a group of consumers subscribe to; `nil` when that is not known.
    var subscribedTopics: Set<String>? {
        if isEmpty { return [] }
        guard protocolType == ConsumerProtocol.type, let name = protocolName else { return nil }
        var topics: Set<String> = []
        for member in members {
            guard let own = ConsumerProtocol.subscription(member.metadata(of: name))?.topics else {
                return nil
            }
            topics.formUnion(own)
        }
        return topics
    }

    /// Protocols that every member knows, in the leader's order.
    var commonProtocols: [String] {
        guard let first = leader.flatMap({ members[$0] }) ?? members.oldest else { return [] }
        return first.protocols.map(\.name).filter { members.allSupport($0) }
    }

    func supports(type: String, protocols: [(name: String, metadata: ByteSlice)]) -> Bool {
        if isEmpty { return !type.isEmpty && !protocols.isEmpty }
        guard type == protocolType else { return false }
        return protocols.contains { members.allSupport($0.name) }
    }

    /// The protocol most members prefer among those all of them know.
    func selectProtocol() -> String? {
        let common = commonProtocols
        var votes = [Int](repeating: 0, count: common.count)
        for member in members {
            let preferred = member.protocols.first { common.contains($0.name) }?.name
            if let preferred, let index = common.firstIndex(of: preferred) { votes[index] += 1 }
        }
        guard let most = votes.max(), let index = votes.firstIndex(of: most) else { return nil }
        return common[index]
    }
}

import Bytes
import KafkaMessages
import KafkaProtocol

/// A member of a group.
struct ClassicMember {
    let id: String
    var instanceID: String?
    var clientID: String
    var clientHost: String
    var sessionTimeout: Int64
    var rebalanceTimeout: Int64
    /// In the member's order of preference.
    var protocols: [(name: String, metadata: ByteSlice)]
    var assignment = ByteSlice()
    var awaitingJoin: ReplyToken?
    var awaitingSync: ReplyToken?
    /// Milliseconds; later than that without a sign of life, and the member is out.
    var sessionDeadline: Int64
    /// Whether its SyncGroup of this generation has come.
    var hasSynced = false

    /// What it tells of itself, and what it is given.
    var byteCount: Int {
        let names = id.utf8.count + clientID.utf8.count + (instanceID?.utf8.count ?? 0)
        return names + assignment.count + Self.byteCount(of: protocols)
    }

    static func byteCount(of protocols: [(name: String, metadata: ByteSlice)]) -> Int {
        protocols.reduce(0) { $0 + $1.name.utf8.count + $1.metadata.count }
    }

    /// Whether it must give signs of life: not while it waits for us.
    var isWatched: Bool { awaitingJoin == nil && awaitingSync == nil }

    func metadata(of name: String) -> ByteSlice {
        protocols.first { $0.name == name }?.metadata ?? ByteSlice()
    }

    /// Whether it wants the same of one protocol; a consumer's metadata also has what it owned, and
    /// when.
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

/// A group: its members, and where they are in the rebalance.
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

    let id: String
    var state = State.empty
    /// Milliseconds since 1970, because it goes into the log.
    var stateSince: Int64
    /// What the log says of the group; members and generation run ahead of it.
    var committed: GroupMetadataValue?
    /// New ids of static members are on their way there, and others have come since.
    var isWritingReplacements = false
    var hasMoreReplacements = false
    var generation: Int32 = 0
    var protocolType: String?
    var protocolName: String?
    var leader: String?
    /// In the order in which they joined.
    private(set) var members: [ClassicMember] = []
    /// Ids given out to members that have not come back with them yet, and until when.
    private(set) var pendingMembers: [(id: String, deadline: Int64)] = []
    /// When the join phase ends whether all have joined or not.
    var joinDeadline: Int64? { didSet { note(joinDeadline) } }
    /// While a group that was empty gathers its first members: how much longer it may.
    var initialDelayLeft: Int64?
    var hasNewMember = false
    /// When members that have not synced are put out.
    var syncDeadline: Int64? { didSet { note(syncDeadline) } }
    /// The write of the assignment under way, if any.
    var assignmentWrite: UInt64?
    private let earliest: EarliestDeadline
    private let memory: MemberMemory
    private let wallMilliseconds: () -> Int64

    init(id: String, _ context: GroupContext) {
        self.id = id
        stateSince = context.wallMilliseconds()
        earliest = context.earliest
        memory = context.memory
        wallMilliseconds = context.wallMilliseconds
    }

    deinit {
        for member in members { memory.bytes -= member.byteCount }
        for pending in pendingMembers { memory.bytes -= pending.id.utf8.count }
    }

    func transition(to state: State) {
        self.state = state
        stateSince = wallMilliseconds()
    }

    var isEmpty: Bool { members.isEmpty }

    /// Without members, and nobody is about to become one.
    var isIdle: Bool { state == .empty && isEmpty && pendingMembers.isEmpty }

    func index(of id: String) -> Int? { members.firstIndex { $0.id == id } }

    func member(_ id: String) -> ClassicMember? { members.first { $0.id == id } }

    func member(instance: String) -> ClassicMember? { members.first { $0.instanceID == instance } }

    /// An instance id belongs to one member at a time (KIP-345).
    func fence(memberID: String, instance: String?) -> ErrorCode? {
        guard let instance else { return nil }
        guard let owner = member(instance: instance) else { return .unknownMemberId }
        return owner.id == memberID ? nil : .fencedInstanceId
    }

    func update(_ id: String, _ change: (inout ClassicMember) -> Void) {
        if let index = index(of: id) { update(index, change) }
    }

    func updateAll(_ change: (inout ClassicMember) -> Void) {
        for index in members.indices { update(index, change) }
    }

    private func update(_ index: Int, _ change: (inout ClassicMember) -> Void) {
        let before = members[index].byteCount
        change(&members[index])
        memory.bytes += members[index].byteCount - before
        note(members[index])
    }

    func add(_ member: ClassicMember) {
        precondition(index(of: member.id) == nil, "member \(member.id) added twice")
        if leader == nil { leader = member.id }
        members.append(member)
        memory.bytes += member.byteCount
        note(member)
    }

    @discardableResult
    func remove(_ id: String) -> ClassicMember? {
        guard let index = index(of: id) else { return nil }
        let member = members.remove(at: index)
        memory.bytes -= member.byteCount
        if leader == id { leader = members.first?.id }
        return member
    }

    /// A static member comes back under a new id, in the place of the old.
    func replace(_ old: String, with member: ClassicMember) {
        guard let index = index(of: old) else { return }
        update(index) { $0 = member }
        if leader == old { leader = member.id }
    }

    func addPending(_ id: String, until deadline: Int64) {
        pendingMembers.append((id, deadline))
        memory.bytes += id.utf8.count
        note(deadline)
    }

    func isPending(_ id: String) -> Bool { pendingMembers.contains { $0.id == id } }

    func removePending(_ id: String) { _ = removePending { $0.id == id } }

    /// Whether the time of any was over.
    func removePending(dueAt now: Int64) -> Bool { removePending { $0.deadline <= now } }

    private func removePending(
        where isOver: ((id: String, deadline: Int64)) -> Bool
    ) -> Bool {
        let count = pendingMembers.count
        pendingMembers.removeAll { pending in
            guard isOver(pending) else { return false }
            memory.bytes -= pending.id.utf8.count
            return true
        }
        return pendingMembers.count < count
    }

    // MARK: Deadlines

    /// Tells again of every deadline it has.
    func noteDeadlines() {
        note(joinDeadline)
        note(syncDeadline)
        for pending in pendingMembers { note(pending.deadline) }
        for member in members { note(member) }
    }

    private func note(_ member: ClassicMember) {
        if member.isWatched { note(member.sessionDeadline) }
    }

    private func note(_ deadline: Int64?) { if let deadline { earliest.note(deadline) } }

    var hasAllJoined: Bool {
        pendingMembers.isEmpty && members.allSatisfy { $0.awaitingJoin != nil }
    }

    var longestRebalanceTimeout: Int64 { members.map(\.rebalanceTimeout).max() ?? 0 }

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
        guard let first = members.first(where: { $0.id == leader }) ?? members.first else {
            return []
        }
        return first.protocols.map(\.name).filter { name in
            members.allSatisfy { $0.protocols.contains { $0.name == name } }
        }
    }

    func supports(type: String, protocols: [(name: String, metadata: ByteSlice)]) -> Bool {
        if isEmpty { return !type.isEmpty && !protocols.isEmpty }
        guard type == protocolType else { return false }
        let common = commonProtocols
        return protocols.contains { common.contains($0.name) }
    }

    /// The protocol most members prefer among those all of them know.
    func selectProtocol() -> String? {
        let common = commonProtocols
        var votes = [Int](repeating: 0, count: common.count)
        for member in members {
            let preferred = member.protocols.first { common.contains($0.name) }?.name
            if let preferred, let place = common.firstIndex(of: preferred) { votes[place] += 1 }
        }
        guard let most = votes.max(), let place = votes.firstIndex(of: most) else { return nil }
        return common[place]
    }
}

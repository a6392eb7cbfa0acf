import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// What the parts of a ``GroupCoordinatorShard`` share: settings, clock, writes and limits.
///
/// The parts refer to it without owning it, because the completions of its writes capture them.
final class GroupContext {
    typealias Writes = PendingWrites<GroupReply, GroupAction>

    let settings: GroupSettings
    /// The time for what goes into the log.
    let clusterTime: () -> ClusterTime
    /// False while `clusterTime` cannot be trusted to measure the age.
    let mayExpire: (_ age: Milliseconds) -> Bool
    /// Returns a new random string on each call, for member ids.
    let memberSuffix: () -> String
    /// The node's current metadata; not for replay.
    let image: () -> MetadataImage
    /// Receives the events of groups while this coordinator leads.
    let observer: (any GroupObserver)?
    let earliest = EarliestDeadline()
    let memory: MemberMemory
    let writes = Writes()
    let decisions: DecisionQueue
    private(set) lazy var departed = DepartedMembers(self)
    /// Set while the shard fails its writes because it has lost leadership.
    var isUnloading = false
    var names: GroupNames

    init(
        settings: GroupSettings,
        clusterTime: @escaping () -> ClusterTime,
        mayExpire: @escaping (_ age: Milliseconds) -> Bool,
        memberSuffix: @escaping () -> String,
        image: @escaping () -> MetadataImage,
        observer: (any GroupObserver)?
    ) {
        self.observer = observer
        self.settings = settings
        self.clusterTime = clusterTime
        self.mayExpire = mayExpire
        self.memberSuffix = memberSuffix
        self.image = image
        memory = MemberMemory(settings.memberShare)
        names = GroupNames(settings.groupShare)
        decisions = DecisionQueue(writes)
    }

    var featureLevel: FeatureLevel { image().featureLevel }

    /// The id must fit into a string field of the log, however long the prefix.
    func memberID(prefix: String) -> String {
        let start = String(String.UnicodeScalarView(prefix.wireText.unicodeScalars.prefix(255)))
        return String(wireBytes: start.utf8) + "-" + memberSuffix()
    }

    func noteTimeouts(of members: [String], in group: String) {
        for member in members { observer?.observe(.timedOut(member: member), of: group) }
    }

    /// Whether the group exists, or the limits allow one more.
    func admits(group id: String) -> Bool {
        if names.contains(id) { return true }
        // The last eighth is kept for the offsets of the groups that exist.
        let share = settings.groupShare
        return names.count < settings.maxGroups
            && share.admits(GroupNames.byteCount(of: id) + share.limit / 8)
    }

    /// The error for a member of a group that does not exist.
    ///
    /// Clients treat Kafka's `GROUP_ID_NOT_FOUND` as fatal. A member whose group is on a link's
    /// source must join again instead, and then starts from the committed offsets.
    var missingGroupError: ErrorCode {
        image().links.expectsMovedClients ? .unknownMemberId : .groupIdNotFound
    }

    /// Whether the members' metadata may grow by `bytes`.
    func hasCapacity(for bytes: Int) -> Bool {
        bytes <= 0
            || memory.bytes + bytes <= settings.memberBytes && settings.memberShare.admits(bytes)
    }

    func write(
        _ records: [CoordinatorRecord],
        kind: CoordinatorWrite.Kind = .timed,
        _ effects: inout GroupEffects,
        then completion: @escaping Writes.Completion = { _, _, _ in }
    ) {
        writes.add(records, kind: kind, to: &effects, then: completion)
    }
}

/// The ids of a shard's groups; a group exists while any part of the shard holds state for it.
struct GroupNames {
    enum Holder: UInt8 {
        case offsets, classic, consumer, streams, share

        var bit: UInt8 { 1 << rawValue }
    }

    private var holders: [String: UInt8] = [:]
    private let charge: MemoryCharge

    init(_ share: MemoryShare) { charge = MemoryCharge(to: share) }

    /// An estimate for a group without its members and offsets.
    static func byteCount(of id: String, holders: UInt8 = Holder.offsets.bit) -> Int {
        holders == 0 ? 0 : 2 * id.utf8.count + (holders == Holder.offsets.bit ? 256 : 1_280)
    }

    var count: Int { holders.count }

    var sorted: [String] { holders.keys.sorted() }

    func contains(_ id: String) -> Bool { holders[id] != nil }

    /// Also true of an id that nothing holds.
    func isHeld(_ id: String, onlyBy allowed: [Holder]) -> Bool {
        allowed.reduce(holders[id] ?? 0) { $0 & ~$1.bit } == 0
    }

    mutating func add(_ id: String, _ holder: Holder) { update(id) { $0 | holder.bit } }

    mutating func remove(_ id: String, _ holder: Holder) { update(id) { $0 & ~holder.bit } }

    private mutating func update(_ id: String, _ change: (UInt8) -> UInt8) {
        let old = holders[id] ?? 0
        let new = change(old)
        guard new != old else { return }
        holders[id] = new == 0 ? nil : new
        charge.bytes += Self.byteCount(of: id, holders: new) - Self.byteCount(of: id, holders: old)
    }
}

/// A lower bound on the earliest deadline of a coordinator's groups; postponements do not update
/// it.
final class EarliestDeadline {
    private(set) var time = Uptime.max

    func note(_ deadline: Uptime) { time = min(time, deadline) }

    func reset() { time = .max }
}

/// The memory that the members of a coordinator's groups use, in bytes.
final class MemberMemory {
    /// An estimate of a member's entries in its group's tables.
    private static let bytesPerMember = 768

    /// The bytes of names, metadata and assignments.
    private(set) var bytes = 0
    private let charge: MemoryCharge

    init(_ share: MemoryShare) { charge = MemoryCharge(to: share) }

    func add(_ growth: Int, members: Int = 0) {
        bytes += growth
        charge.bytes += growth + members * Self.bytesPerMember
        precondition(
            0 <= bytes && bytes <= charge.bytes,
            "members take \(bytes) bytes, and \(charge.bytes) with their entries"
        )
    }
}

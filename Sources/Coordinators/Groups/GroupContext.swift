import ClusterMetadata
import KafkaMessages
import KafkaProtocol

/// What the parts of a ``GroupCoordinatorShard`` share: settings, clock, writes and limits.
///
/// The parts refer to it without owning it, because the completions of its writes capture them.
final class GroupContext {
    typealias Writes = PendingWrites<GroupReply, PatternQuery>

    let settings: GroupSettings
    /// Milliseconds since 1970.
    let wallMilliseconds: () -> Int64
    /// A new random text each time.
    let memberSuffix: () -> String
    /// The node's current metadata; not for replay.
    let image: () -> MetadataImage
    let earliest = EarliestDeadline()
    let memory = MemberMemory()
    let writes = Writes()
    let decisions: DecisionQueue
    /// While the shard fails its writes because it no longer leads.
    var isUnloading = false
    var names = GroupNames()

    init(
        settings: GroupSettings,
        wallMilliseconds: @escaping () -> Int64,
        memberSuffix: @escaping () -> String,
        image: @escaping () -> MetadataImage
    ) {
        self.settings = settings
        self.wallMilliseconds = wallMilliseconds
        self.memberSuffix = memberSuffix
        self.image = image
        decisions = DecisionQueue(writes)
    }

    /// The whole must fit into a string of the log, however long the prefix.
    func memberID(prefix: String) -> String {
        let start = String(String.UnicodeScalarView(prefix.wireText.unicodeScalars.prefix(255)))
        return String(wireBytes: start.utf8) + "-" + memberSuffix()
    }

    /// Whether the group exists, or the limit allows one more.
    func admits(group id: String) -> Bool {
        names.contains(id) || names.count < settings.maxGroups
    }

    /// Whether the members' metadata may grow by `bytes`.
    func hasRoom(for bytes: Int) -> Bool {
        bytes <= 0 || memory.bytes + bytes <= settings.memberBytes
    }

    @discardableResult
    func write(
        _ records: [CoordinatorRecord],
        kind: CoordinatorWrite.Kind = .timed,
        _ effects: inout GroupEffects,
        then completion: @escaping Writes.Completion = { _, _, _ in }
    ) -> UInt64 {
        writes.add(records, kind: kind, to: &effects, then: completion)
    }
}

/// The ids of a shard's groups; a group exists while any part of the shard holds state for it.
struct GroupNames {
    enum Holder: UInt8 {
        case offsets, classic, consumer

        fileprivate var bit: UInt8 { 1 << rawValue }
    }

    private var holders: [String: UInt8] = [:]

    var count: Int { holders.count }

    var sorted: [String] { holders.keys.sorted() }

    func contains(_ id: String) -> Bool { holders[id] != nil }

    mutating func add(_ id: String, _ holder: Holder) { holders[id, default: 0] |= holder.bit }

    mutating func remove(_ id: String, _ holder: Holder) {
        let rest = holders[id, default: 0] & ~holder.bit
        holders[id] = rest == 0 ? nil : rest
    }
}

/// The earliest deadline of all groups of a coordinator, or a time before it: of what is put off it
/// does not hear.
final class EarliestDeadline {
    private(set) var time = Int64.max

    func note(_ deadline: Int64) { time = min(time, deadline) }

    func reset() { time = .max }
}

/// What the members of a coordinator's groups take, in bytes.
final class MemberMemory {
    var bytes = 0
}

import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// The metadata that a member of a ``ReconciledGroup`` reports.
protocol GroupMember {
    var clientId: String { get }
    var clientHost: String { get }
    var rebalanceTimeoutMs: Int32 { get }
    /// Whether the member speaks JoinGroup, SyncGroup and Heartbeat.
    var isClassic: Bool { get }
}

/// A group whose coordinator computes a target assignment and moves each member to it (KIP-848).
///
/// It is the newest record of each of its keys. The result of ``apply(_:)`` does not depend on the
/// order of different keys, so a log that was truncated or compacted loads although it skips
/// intermediate states (KAFKA-19862).
protocol ReconciledGroup {
    associatedtype Change: GroupChange
    associatedtype Member: GroupMember
    associatedtype Target
    /// What is assigned: a partition or a task.
    associatedtype Resource: Hashable

    static var type: GroupType { get }
    static var holder: GroupNames.Holder { get }

    init(id: String)
    mutating func apply(_ change: Change)
    /// The changes that make this group from nothing, in an order that does not vary.
    var snapshot: [Change] { get }
    var recordCount: Int { get }
    /// An estimate of the memory that its names, metadata and assignments take.
    var byteCount: Int { get }

    var id: String { get }
    /// By member id.
    var members: LayeredMap<String, Member> { get }
    /// The ids of the static members, by instance id.
    var instances: LayeredMap<String, String> { get }
    var targets: LayeredMap<String, Target> { get }
    var assignments: LayeredMap<String, MemberAssignment<Resource>> { get }
    /// Raised by every change that needs another target assignment.
    var epoch: GroupEpoch { get }
    /// The group epoch for which the target assignment was computed.
    var targetEpoch: GroupEpoch { get }
    var state: GroupState { get }

    var usage: GroupUsage { get }
    /// What a member must own to commit an offset of the partition.
    func resource(for partition: Committer.Partition) -> Resource?
    /// Why the committer may not commit offsets.
    func checkCommit(of committer: Committer) -> ErrorCode?
    /// Why a member may not fetch offsets.
    func checkFetch(member id: String, epoch: GroupEpoch) -> ErrorCode?
}

extension ReconciledGroup {
    var records: [CoordinatorRecord] { snapshot.map { $0.record(group: id) } }

    /// The records that delete the group.
    var tombstones: [CoordinatorRecord] { snapshot.reversed().map { $0.tombstone(group: id) } }

    var nextEpoch: GroupEpoch { epoch == .max ? 1 : GroupEpoch(epoch.rawValue + 1) }

    var isEmpty: Bool { members.isEmpty }

    /// How far the members are from the target; the cost grows with their number.
    var progress: GroupState {
        if members.isEmpty { return .empty }
        if epoch != targetEpoch { return .assigning }
        let isStable = members.all.keys.allSatisfy {
            assignment(of: $0).isReconciled(to: targetEpoch)
        }
        return isStable ? .stable : .reconciling
    }

    var summary: GroupSummary {
        GroupSummary(
            id: id,
            type: Self.type,
            protocolType: Self.type.rawValue,
            state: state,
            members: members.count
        )
    }

    var presentMembers: [RewindFences.Member] {
        members.all.map {
            .init(id: $0, isClassic: $1.isClassic, clientID: $1.clientId, host: $1.clientHost)
        }
    }

    func assignment(of member: String) -> MemberAssignment<Resource> {
        assignments[member] ?? MemberAssignment()
    }

    func member(_ id: String) throws(GroupRefusal) -> Member {
        guard let member = members[id] else {
            throw GroupRefusal(.unknownMemberId, "the group has no such member; join again")
        }
        return member
    }

    /// The id of the member that a request names, by its instance id if it has one.
    func identify(_ id: String, instance: String?) throws(GroupRefusal) -> String {
        if let instance {
            guard let owner = instances[instance] else {
                throw GroupRefusal(.unknownMemberId, "no member has this instance id; join again")
            }
            guard owner == id else {
                throw GroupRefusal(.fencedInstanceId, "another member has taken this instance id")
            }
        }
        _ = try member(id)
        return id
    }

    /// The static member whose place a joining member takes; it may have the same id.
    func predecessor(of id: String, instance: String?) throws(GroupRefusal) -> String? {
        guard let instance, let old = instances[instance] else { return nil }
        let hasLeft = assignment(of: old).epoch == MemberAssignment<Resource>.pausedEpoch
        // The member itself joins again after it was fenced, or when a response was lost.
        if old == id && !hasLeft { return nil }
        // A classic member has no way to say that it pauses.
        guard hasLeft || members[old]?.isClassic == true else {
            throw GroupRefusal(
                .unreleasedInstanceId,
                "another member has this instance id; close it, or wait until its session ends"
            )
        }
        CoverageMark.staticMemberReplaced.hit()
        return old
    }

    /// Accepts an older epoch for what the member has owned since then (KIP-1251).
    func checkCommit(of committer: Committer) -> ErrorCode? {
        if (committer.epoch < 0 && members.isEmpty) || committer.isAnonymousProducer { return nil }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .removedMemberCommits, members[committer.memberID] == nil {
            return nil
        }
        #endif
        guard let member = members[committer.memberID] else { return .unknownMemberId }
        if case .offsetCommit(..<9) = committer.source, !member.isClassic {
            return .unsupportedVersion
        }
        let assignment = assignment(of: committer.memberID)
        if committer.epoch == assignment.epoch { return nil }
        let hasOwnedAll =
            committer.epoch < assignment.epoch
            && committer.partitions().allSatisfy { partition in
                let since = resource(for: partition).flatMap(assignment.epoch(ofOwning:))
                return since.map { $0 <= committer.epoch } ?? false
            }
        if hasOwnedAll { return nil }
        return member.isClassic || committer.source == .transaction
            ? .illegalGeneration : .staleMemberEpoch
    }

    /// Anybody may fetch offsets, but a request that names a member needs that member's epoch.
    func checkFetch(member id: String, epoch: GroupEpoch) -> ErrorCode? {
        if id.isEmpty && epoch < 0 { return nil }
        guard let member = members[id] else { return .unknownMemberId }
        if epoch == assignment(of: id).epoch { return nil }
        return member.isClassic ? .illegalGeneration : .staleMemberEpoch
    }
}

/// One decision on a group: a copy of the group, and the changes that were made to it.
///
/// The group itself changes only when the log replays them.
protocol GroupDraft {
    associatedtype Group: ReconciledGroup

    var group: Group { get }
    var changes: [Group.Change] { get }
    var image: MetadataImage { get }
    /// The minimum time between two target assignments, in milliseconds.
    var assignmentInterval: Int32 { get }

    /// Raises the group epoch if the draft's changes, or with `checksTopics` the metadata, require it.
    mutating func updateEpoch(checksTopics: Bool)
    mutating func computeTarget(clusterTime: ClusterTime)
    mutating func remove(_ members: [String], clusterTime: ClusterTime)
}

/// Why a request to a group is refused.
struct GroupRefusal: Error {
    static let memberIDTaken =
        GroupRefusal(.invalidRequest, "another member has this member id; use a new one")

    let code: ErrorCode
    let message: String?

    init(_ code: ErrorCode, _ message: String? = nil) {
        self.code = code
        self.message = message
    }
}

/// A hash that is the same on every node and in every run, unlike `Hasher`'s.
struct StableHash {
    private(set) var value: UInt64 = 0

    mutating func add(_ word: UInt64) {
        let mixed = (value ^ word) &* 0x9e37_79b9_7f4a_7c15
        value = (mixed ^ mixed >> 32) &* 0xbf58_476d_1ce4_e5b9
    }

    mutating func add(_ text: String) {
        for byte in text.utf8 { add(UInt64(byte)) }
    }

    /// Changes when one of the topics is created, deleted, created again or given more partitions.
    static func hash(ofTopics names: some Sequence<String>, in image: MetadataImage) -> Int64 {
        // A sum, because the topics come in no fixed order.
        let sum = names.reduce(into: UInt64(0)) { sum, name in
            guard let topic = image.topic(name) else { return }
            var hash = StableHash()
            for word in [topic.id.high, topic.id.low, UInt64(topic.partitions.count)] {
                hash.add(word)
            }
            sum &+= hash.value
        }
        return Int64(bitPattern: sum)
    }
}

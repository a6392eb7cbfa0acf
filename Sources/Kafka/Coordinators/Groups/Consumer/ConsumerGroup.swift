import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// The metadata that a member reports; its topic names are sorted and distinct.
typealias MemberSubscription = ConsumerGroupMemberMetadataValue

typealias PartitionAssignment = MemberAssignment<PartitionID>

extension ConsumerGroupMemberMetadataValue: GroupMember {
    /// The metadata of a member that has reported nothing yet.
    static var blank: MemberSubscription {
        var subscription = MemberSubscription()
        (subscription.instanceId, subscription.rackId) = (nil, nil)
        subscription.serverAssignor = nil
        return subscription
    }

    var pattern: String? { subscribedTopicRegex == "" ? nil : subscribedTopicRegex }

    var isClassic: Bool { classicMemberMetadata != nil }

    var classicProtocols: [ClassicProtocol] { classicMemberMetadata?.supportedProtocols ?? [] }

    var byteCount: Int {
        let texts = [instanceId ?? "", rackId ?? "", clientId, clientHost, pattern ?? ""]
        return texts.byteCount + subscribedTopicNames.byteCount
            + classicProtocols.reduce(0) { $0 + $1.name.utf8.count + $1.metadata.count }
    }
}

extension [String] {
    /// An estimate of the memory that the strings take.
    var byteCount: Int { reduce(0) { $0 + 16 + $1.utf8.count } }
}

/// A group in the consumer protocol (KIP-848): the newest record of each of its keys, and indexes.
struct ConsumerGroup: ReconciledGroup {
    static let type = GroupType.consumer
    static let holder = GroupNames.Holder.consumer

    let id: String
    private(set) var epochRecord: ConsumerGroupMetadataValue?
    private(set) var targetRecord: ConsumerGroupTargetAssignmentMetadataValue?
    /// By member id; the keys define the group's membership.
    private(set) var members = LayeredMap<String, MemberSubscription>()
    private(set) var targets = LayeredMap<String, PartitionSet>()
    private(set) var assignments = LayeredMap<String, PartitionAssignment>()
    private(set) var resolvedPatterns: [String: ConsumerGroupRegularExpressionValue] = [:]

    /// Member ids by instance id.
    private(set) var instances = LayeredMap<String, String>()
    private(set) var patterns = Multiset<String>()
    private(set) var classicMemberCount = 0
    private(set) var byteCount = 0
    private var topicNames = Multiset<String>()
    private var assignorVotes = Multiset<String>()
    private var classicProtocols = Multiset<String>()
    private var owners = Multiset<PartitionID>()

    init(id: String) { self.id = id }

    // MARK: Changes

    mutating func apply(_ change: ConsumerChange) {
        switch change {
        case .epoch(let value): epochRecord = value
        case .targetEpoch(let value): targetRecord = value
        case .subscription(let member, let value):
            if let old = members[member] { index(old, of: member, by: -1) }
            if let value { index(value, of: member, by: 1) }
            members[member] = value
        case .target(let member, let value): targets[member] = value
        case .assignment(let member, let value):
            if let old = assignments[member] { index(old, by: -1) }
            if let value { index(value, by: 1) }
            assignments[member] = value
        case .pattern(let text, let value):
            if let old = resolvedPatterns[text] { index(topics: old.topics, by: -1) }
            if let value { index(topics: value.topics, by: 1) }
            byteCount += value?.topics.byteCount ?? 0
            byteCount -= resolvedPatterns[text]?.topics.byteCount ?? 0
            resolvedPatterns[text] = value
        }
    }

    private mutating func index(_ subscription: MemberSubscription, of member: String, by sign: Int)
    {
        // The key of each of a member's three records has both ids.
        byteCount += sign * (subscription.byteCount + 3 * (id.utf8.count + member.utf8.count))
        index(topics: subscription.subscribedTopicNames, by: sign)
        if let pattern = subscription.pattern { patterns.add(pattern, sign) }
        if let assignor = subscription.serverAssignor { assignorVotes.add(assignor, sign) }
        if subscription.isClassic { classicMemberCount += sign }
        for name in Set(subscription.classicProtocols.map(\.name)) {
            classicProtocols.add(name, sign)
        }
        if let instance = subscription.instanceId, sign > 0 || instances[instance] == member {
            instances[instance] = sign > 0 ? member : nil
        }
    }

    private mutating func index(topics: [String], by sign: Int) {
        for name in topics { topicNames.add(name, sign) }
    }

    private mutating func index(_ assignment: PartitionAssignment, by sign: Int) {
        let owned = assignment.owned
        for partition in owned { owners.add(partition, sign) }
        byteCount += sign * owned.count * MemoryLayout<PartitionID>.stride
    }

    var snapshot: [ConsumerChange] {
        var changes: [ConsumerChange] = []
        if let epochRecord { changes.append(.epoch(epochRecord)) }
        for text in resolvedPatterns.keys.sorted() {
            changes.append(.pattern(text, resolvedPatterns[text]))
        }
        for id in members.all.keys.sorted() {
            changes.append(.subscription(member: id, members[id]))
        }
        if let targetRecord { changes.append(.targetEpoch(targetRecord)) }
        for id in targets.all.keys.sorted() { changes.append(.target(member: id, targets[id])) }
        for id in assignments.all.keys.sorted() {
            changes.append(.assignment(member: id, assignments[id]))
        }
        return changes
    }

    var recordCount: Int {
        let epochs = (epochRecord == nil ? 0 : 1) + (targetRecord == nil ? 0 : 1)
        return epochs + members.count + targets.count + assignments.count + resolvedPatterns.count
    }

    // MARK: Reading

    var epoch: GroupEpoch { GroupEpoch(epochRecord?.epoch ?? 1) }

    var targetEpoch: GroupEpoch { GroupEpoch(targetRecord?.assignmentEpoch ?? 1) }

    var state: GroupState { progress }

    var usage: GroupUsage {
        guard !members.isEmpty else {
            return .idle(since: ClusterTime(targetRecord?.assignmentTimestamp ?? .min))
        }
        // An unresolved pattern may match any topic.
        let topics = hasUnresolvedPatterns ? nil : Set(subscribedTopics)
        return .consuming(topics: topics, isSettled: true)
    }

    func resource(for partition: Committer.Partition) -> PartitionID? {
        PartitionID(topic: partition.topicID, index: partition.index)
    }

    func isOwned(_ partition: PartitionID, byOthersThan assignment: PartitionAssignment) -> Bool {
        owners[partition] > (assignment.epoch(ofOwning: partition) == nil ? 0 : 1)
    }

    /// The topics that any member subscribes to, by name or through a resolved pattern.
    var subscribedTopics: some Collection<String> { topicNames.elements }

    /// The topics of a member that exist; an unresolved pattern matches none.
    func topicIDs(of subscription: MemberSubscription, in image: MetadataImage) -> Set<KafkaUUID> {
        let matched = subscription.pattern.flatMap { resolvedPatterns[$0]?.topics } ?? []
        return Set((subscription.subscribedTopicNames + matched).compactMap { image.topic($0)?.id })
    }

    func allClassicMembersSupport(_ name: String) -> Bool {
        classicProtocols[name] == classicMemberCount
    }

    var hasUnresolvedPatterns: Bool { patterns.elements.count != resolvedPatterns.count }

    /// The assignor that most members ask for; in a tie the one that `offered` lists first.
    func assignor(among offered: [Assignor]) -> Assignor {
        offered.max { assignorVotes[$0.rawValue] < assignorVotes[$1.rawValue] } ?? .uniform
    }

    func metadataHash(in image: MetadataImage) -> Int64 {
        StableHash.hash(ofTopics: subscribedTopics, in: image)
    }
}

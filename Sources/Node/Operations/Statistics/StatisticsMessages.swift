import Bytes
import Coordinators
import KafkaMessages
import KafkaProtocol
import Partitions
import Platform

/// A request for another node's ``ClusterStatistics``; since feature level 2.
enum StatisticsRequest: Sendable, Equatable, BinaryCodable {
    /// The response has a ``ReplicaStatistics`` per Raft group of which the node has a replica.
    case replicas([UInt64])
    /// Like `replicas`, but with a ``FullReplica`` each; since feature level 4.
    case fullReplicas([UInt64])
    /// The response has a ``Backlog`` per offset whose partition the node leads.
    case backlogs([OffsetReference])
    /// Like `backlogs`, but with a ``FullBacklog`` each; since feature level 3.
    case fullBacklogs([OffsetReference])
    /// The response is a ``GroupPage``; `after` is the last group id of the previous page.
    case groups(GroupSelection, after: String?)

    /// Keeps a call far below the limit of payloads.
    static let maxItems = 16_384

    static let layout = Layout<Self>(cases: [
        Case(1, Self.replicas, as: raftGroups) {
            if case .replicas(let groups) = $0 { groups } else { nil }
        },
        Case(2, Self.backlogs, as: offsets) {
            if case .backlogs(let offsets) = $0 { offsets } else { nil }
        },
        Case(3, Self.groups, as: GroupSelection.layout, .trailing(wireText)) {
            if case .groups(let selection, let after) = $0 { (selection, after) } else { nil }
        },
        Case(4, Self.fullBacklogs, as: offsets) {
            if case .fullBacklogs(let offsets) = $0 { offsets } else { nil }
        },
        Case(5, Self.fullReplicas, as: raftGroups) {
            if case .fullReplicas(let groups) = $0 { groups } else { nil }
        },
    ])

    private static let raftGroups = Layout<[UInt64]>.repeated(.standard, limit: maxItems)
    private static let offsets = Layout<[OffsetReference]>.repeated(.standard, limit: maxItems)
}

/// Which groups and offsets a coordinator reads.
enum GroupSelection: Sendable, Equatable, BinaryCodable {
    case all
    /// All groups, without their offsets.
    case summaries
    /// The groups with offsets in a topic, and only those offsets.
    case topic(String)
    case group(String)

    static let layout = Layout<Self>(cases: [
        Case(1, .all),
        Case(2, .summaries),
        Case(3, Self.topic, as: wireText) { if case .topic(let name) = $0 { name } else { nil } },
        Case(4, Self.group, as: wireText) { if case .group(let id) = $0 { id } else { nil } },
    ])
}

/// An element of the response to a ``StatisticsRequest`` with a list.
protocol StatisticsItem: BinaryCodable, Sendable {}

extension StatisticsItem {
    /// One element per item of the request; `nil` where the node does not know the item.
    static func list(count: Int) -> Layout<[Self?]> {
        Layout.repeated(.optional(layout, flag: .nonZero), limit: count).require(
            { $0.count == count },
            else: { .invalidLength(Int64($0.count)) }
        )
    }

    static func encode(_ items: [Self?]) -> ByteSlice { list(count: items.count).encode(items) }
}

extension ReplicaStatistics: StatisticsItem {
    package static let layout = Layout(
        Self.init(leaderEpoch:startOffset:endOffset:localBytes:remoteBytes:pendingBytes:traffic:),
        fields: Field(\.leaderEpoch, as: Int32.layout.orNegative.typed(as: LeaderEpoch.self)),
        Field(\.startOffset, as: position),
        Field(\.endOffset, as: position),
        Field(\.localBytes, as: amount),
        Field(\.remoteBytes, as: amount),
        Field(\.pendingBytes, as: amount),
        Field(\.traffic, as: trafficLayout)
    )

    private static let trafficLayout = Layout(
        Traffic.init(recordsIn:bytesIn:recordsOut:bytesOut:),
        fields: Field(\.recordsIn, as: amount),
        Field(\.bytesIn, as: amount),
        Field(\.recordsOut, as: amount),
        Field(\.bytesOut, as: amount)
    )
}

/// A ``ReplicaStatistics`` with the fields of feature level 4.
struct FullReplica: StatisticsItem, Equatable {
    private(set) var replica: ReplicaStatistics

    init(_ replica: ReplicaStatistics) { self.replica = replica }

    static let layout = Layout(Self.init(_:), \.replica).then(\.replica.isDense, as: .nonZero)
}

extension Backlog: StatisticsItem {
    static let layout = Layout(
        { Self(endOffset: $0, milliseconds: $1) },
        fields: Field(\.endOffset, as: position),
        Field(\.milliseconds, as: Int64.layout.orNegative.typed(as: Milliseconds.self))
    )
}

/// A ``Backlog`` with the fields of feature level 3.
struct FullBacklog: StatisticsItem, Equatable {
    private(set) var backlog: Backlog

    init(_ backlog: Backlog) { self.backlog = backlog }

    static let layout = Layout(Self.init(_:), \.backlog).then(\.backlog.firstOffset, as: position)
        .then(\.backlog.isExhausted, as: .nonZero)
}

/// Some of the groups that a node coordinates, sorted by id.
struct GroupPage: Sendable, Equatable, BinaryCodable {
    /// A page ends with the group that takes it to about this size.
    private static let bytes = 2 << 20

    /// How many partitions of `__consumer_offsets` the node has read.
    var coordinatorPartitions: Int
    var isLast = true
    var groups: [GroupOffsets]

    /// The first groups after the one with that id.
    func page(after id: String?) -> GroupPage {
        let rest = groups.drop { group in id.map { group.summary.id <= $0 } ?? false }
        var bytes = 0
        let taken = rest.prefix { group in
            let texts = group.summary.id.utf8.count + group.summary.protocolType.utf8.count
            defer { bytes += 64 + texts + 16 * group.offsets.count }
            return bytes < Self.bytes
        }
        return GroupPage(
            coordinatorPartitions: coordinatorPartitions,
            isLast: taken.count == rest.count,
            groups: Array(taken)
        )
    }

    static let layout = Layout(
        Self.init,
        fields: Field(\.coordinatorPartitions, as: .uint32),
        Field(\.isLast, as: .nonZero),
        Field(\.groups, as: .repeated(group))
    )

    private static let group = Layout(
        GroupOffsets.init(summary:offsets:),
        fields: Field(\.summary, as: summary),
        Field(\.offsets)
    )

    private static let summary = Layout(
        GroupSummary.init(id:type:protocolType:state:members:),
        fields: Field(\.id, as: wireText),
        Field(\.type, as: name()),
        Field(\.protocolType, as: wireText),
        Field(\.state, as: name()),
        Field(\.members, as: .uint32)
    )

    private static func name<Value: RawRepresentable<String> & Sendable>() -> Layout<Value> {
        wireText.map(
            { Value(rawValue: $0) },
            encoding: { $0.rawValue },
            else: { _ in .unsupportedVersion(0) }
        )
    }
}

extension OffsetReference: BinaryCodable {
    static let layout = Layout(
        Self.init,
        fields: Field(\.raftGroupID),
        Field(\.offset, as: position)
    )
}

private let amount = Int64.layout.nonNegative
private let position = amount.typed(as: Offset.self)

/// A u32 length and the bytes that a client has sent, which need not be UTF-8.
private let wireText = ByteSlice.layout.map(
    { String(wireBytes: $0.array) },
    encoding: { ByteSlice($0.wireBytes) }
)

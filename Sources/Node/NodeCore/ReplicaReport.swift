import Admin
import Bytes
import KafkaProtocol
import Platform

/// A node's report of its replicas, from which every node computes the cluster's health.
///
/// It follows the ``NodeStatus`` in the response to a request whose payload is ``request``. Release
/// 0.1.0 ignores that payload and sends no report.
package struct ReplicaReport: Sendable, Equatable, BinaryCodable {
    package static let request = ByteSlice([1])
    /// Damaged ranges per node that the health and the metrics name.
    package static let maxListedDamage = 100

    /// The Raft groups that the node leads and serves.
    package var led: Set<UInt64>
    /// The Raft groups whose replica could not be started, or has failed.
    package var offline: Set<UInt64>
    package var damage: [DamagedRecords]
    package var unlistedDamage: Int
    /// Why the node cannot use the object store.
    package var objectStore: [String] = []
    package var conditions: [NodeCondition] = []
    /// The Raft groups whose replica stopped uncleanly with cached writes, and has not caught up.
    package var lackingCachedWrites: Set<UInt64> = []
    /// The recorded losses of the Raft groups that the node leads.
    package var losses: [UInt64: CachedWrites.Losses] = [:]

    package init(led: Set<UInt64>, offline: Set<UInt64>, damage: [DamagedRecords]) {
        self.led = led
        self.offline = offline
        self.damage = Array(damage.prefix(Self.maxListedDamage))
        unlistedDamage = damage.count - self.damage.count
    }

    /// Release 0.2.0 neither sends nor reads the conditions.
    package static let layout = Layout(
        { Self(led: $0, offline: $1, damage: []) },
        fields: Field(\.led, as: groups),
        Field(\.offline, as: groups)
    )
    .then(\.unlistedDamage, as: .uint32)
    .then(\.damage, as: .list(damage, count: .uint32.atMost(maxListedDamage)))
    .then(\.objectStore, as: .list(.shortText, count: .uint8))
    .then(\.worstConditions, as: Layout.list(condition, count: .uint8).ifMissing([]))
    .then(
        \.cachedWrites,
        as: .trailing(.pair(groups, Layout.list(.pair(UInt64.layout, losses)).keyed()))
    )
    .then(\.subjects, as: .trailing(.list(.shortText, count: .uint8)))

    private static let groups = Layout<Set<UInt64>>.set(sortedBy: \.self)
    private static let offsets = Int64.layout.nonNegative.typed(as: Offset.self).range.map(
        { $0.lowerBound.rawValue..<$0.upperBound.rawValue },
        encoding: { Offset($0.lowerBound)..<Offset($0.upperBound) }
    )

    private static let damage = Layout(
        DamagedRecords.init(topic:partition:file:offsets:),
        fields: Field(\.topic, as: .shortText),
        Field(\.partition),
        Field(\.file, as: .shortText),
        Field(\.offsets, as: offsets)
    )

    private static let condition = Layout(
        { NodeCondition(severity: .init(rawValue: $0) ?? .error, kind: $1, message: $2) },
        fields: Field(\.severity.rawValue),
        Field(\.kind, as: .shortText),
        Field(\.message, as: .shortText)
    )

    private static let losses = Layout(
        CachedWrites.Losses.init(count:time:offsets:),
        fields: Field(\.count, as: .uint32),
        Field(\.time, as: .standard.nonNegative),
        Field(\.offsets, as: offsets)
    )

    private var worstConditions: [NodeCondition] {
        get { Array(conditions.sorted { $0.severity.rawValue > $1.severity.rawValue }.prefix(255)) }
        set { conditions = newValue }
    }

    /// The subject of each of the ``worstConditions``, or an empty text; `nil` if none has one, as
    /// always below feature level 6.
    private var subjects: [String]? {
        get {
            let all = worstConditions.map { $0.subject ?? "" }
            return all.allSatisfy(\.isEmpty) ? nil : all
        }
        set {
            let all = newValue ?? conditions.map(Self.link(inTextOf:))
            for (index, subject) in zip(conditions.indices, all) where !subject.isEmpty {
                conditions[index].subject = subject
            }
        }
    }

    /// The link that a condition is about, or an empty text, in a report without subjects.
    ///
    /// Below feature level 6 a node sends only a kind and a text. In every release, a link's text
    /// begins with "link NAME: ".
    private static func link(inTextOf condition: NodeCondition) -> String {
        guard condition.kind.hasPrefix("link_"), condition.message.hasPrefix("link ") else {
            return ""
        }
        return String(condition.message.dropFirst(5).prefix { $0 != ":" })
    }

    /// For a cluster below feature level 6.
    package mutating func removeSubjects() {
        for index in conditions.indices { conditions[index].subject = nil }
    }

    /// `nil` if there is nothing to report and no field follows, as always below feature level 4.
    private var cachedWrites: (Set<UInt64>, [UInt64: CachedWrites.Losses])? {
        get {
            let isEmpty = lackingCachedWrites.isEmpty && losses.isEmpty && subjects == nil
            return isEmpty ? nil : (lackingCachedWrites, losses)
        }
        set { (lackingCachedWrites, losses) = newValue ?? ([], [:]) }
    }
}

import Bytes
import KafkaMessages
import Platform

/// A former member that may still commit; from feature level 6 on, a record of `__consumer_offsets`.
struct RemovedMember: Sendable, Equatable {
    /// The raw value is the type of the record's key.
    enum Stage: Int16, CaseIterable {
        /// A rewind has removed it, or has followed its departure; see ``RewindFences``.
        case fenced = 109
        /// It has left or timed out; see ``DepartedMembers``.
        case departed = 110
    }

    /// A client may ask for a rebalance timeout of weeks.
    private static let maxFenceMs: Milliseconds = 3_600_000

    let id: String
    /// It joins again under another id, and may commit without any before that.
    let isClassic: Bool
    /// A transaction that names no member may commit its positions.
    var ownsPartitions: Bool
    /// For how long its commits are refused at most.
    let fenceMs: Milliseconds
}

extension RemovedMember {
    init(classic id: String, sessionTimeoutMs: Milliseconds) {
        self.init(
            id: id,
            isClassic: true,
            ownsPartitions: true,
            fenceMs: min(sessionTimeoutMs, Self.maxFenceMs)
        )
    }

    /// Java's client keeps its positions until the application polls, which it may delay for the
    /// rebalance timeout.
    init(id: String, _ member: some GroupMember, ownsPartitions: Bool, sessionTimeoutMs: Int32) {
        let delay = member.isClassic ? 0 : Milliseconds(max(0, member.rebalanceTimeoutMs))
        self.init(
            id: id,
            isClassic: member.isClassic,
            ownsPartitions: ownsPartitions,
            fenceMs: min(Milliseconds(sessionTimeoutMs) + delay, Self.maxFenceMs)
        )
    }

    func record(_ stage: Stage, group: String) -> CoordinatorRecord {
        CoordinatorRecord(
            key: Self.key(stage, id, of: group),
            value: Self.valueLayout(id).encode(self)
        )
    }

    static func tombstone(_ stage: Stage, _ id: String, of group: String) -> CoordinatorRecord {
        CoordinatorRecord(key: key(stage, id, of: group), value: nil)
    }

    /// Reads a record whose key, after its type, is in `key`; a tombstone has no member.
    static func decode(
        key: inout ByteReader,
        value: ByteSlice?
    ) throws(MalformedBytes) -> (group: String, id: String, member: RemovedMember?) {
        let (group, id) = try keyLayout.read(&key)
        guard let value else { return (group, id, nil) }
        return (group, id, try valueLayout(id).decode(value))
    }

    private static func key(_ stage: Stage, _ id: String, of group: String) -> ByteSlice {
        Layout.pair(Int16.layout, keyLayout).encode((stage.rawValue, (group, id)))
    }

    /// The group and the member's id.
    private static let keyLayout = Layout<(String, String)>.pair(.longText, .longText)

    private static func valueLayout(_ id: String) -> Layout<Self> {
        Layout(
            {
                Self(
                    id: id,
                    isClassic: $0,
                    ownsPartitions: $1,
                    fenceMs: min(max(0, $2), maxFenceMs)
                )
            },
            \.isClassic,
            \.ownsPartitions,
            \.fenceMs
        )
        .prefixed(by: Int16(0)) { .unsupportedVersion($0) }
        .ignoringTrailingBytes
    }
}

/// A group's removed members, as a recovery point stores them.
package struct SavedFence: Sendable {
    private static let layout = Layout<[RemovedMember]>.list(
        Layout(
            RemovedMember.init(id:isClassic:ownsPartitions:fenceMs:),
            fields: Field(\.id, as: .longText),
            Field(\.isClassic),
            Field(\.ownsPartitions),
            Field(\.fenceMs)
        )
    )

    let members: [RemovedMember]

    package var encoded: ByteSlice { Self.layout.encode(members) }

    package func records(of group: String) -> [CoordinatorRecord] {
        members.map { $0.record(.fenced, group: group) }
    }
}

extension SavedFence {
    package init(decoding bytes: ByteSlice) throws(MalformedBytes) {
        members = try Self.layout.decode(bytes)
    }
}

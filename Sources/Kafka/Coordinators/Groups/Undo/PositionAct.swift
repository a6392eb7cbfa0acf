import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// The party that changes a group's positions from outside the group.
package struct Requester: Sendable {
    /// `nil` if the requester is not a client.
    let principal: String?
    /// Distinguishes the client's connection from all others; `nil` if it cannot be a consumer's.
    let connection: String?

    package init(principal: String?, connection: String? = nil) {
        self.principal = principal
        self.connection = connection
    }
}

/// A share group's state in one partition, as that partition's leader reports it.
package struct SavedDelivery: Sendable, Equatable {
    /// The first offset that is not settled.
    package let start: Offset
    /// The encoded `ShareProgress`; `nil` if it was too large to save.
    package let progress: ByteSlice?

    package init(start: Offset, progress: ByteSlice?) {
        self.start = start
        self.progress = progress
    }
}

/// A change of one group's positions, with the positions before it.
package struct PositionAct: Sendable, Equatable {
    /// The raw values are stored.
    package enum Kind: UInt8, Sendable, BinaryCodable {
        case reset = 1
        case offsetDeletion = 2
        case groupDeletion = 3
        case undo = 4
        /// All commits of the group's manually assigned consumers.
        case commits = 5
    }

    struct PartitionKey: Hashable, Comparable {
        /// The topic's name at the time of the act.
        let topic: String
        let id: PartitionID

        static func < (left: PartitionKey, right: PartitionKey) -> Bool {
            (left.topic, left.id) < (right.topic, right.id)
        }
    }

    enum Position: Equatable {
        /// The group had no position.
        case absent
        case offset(CommittedOffset)
        case delivery(SavedDelivery)
        /// The partition's leader has yet to report the delivery state, and must not change it before.
        case awaited
        /// Only in a record: the offset that is committed when the record is replayed.
        case current
    }

    package let group: String
    /// Rises within a partition of `__consumer_offsets`.
    package let number: Int64
    package let kind: Kind
    package let isOfShareGroup: Bool
    package let principal: String?
    package let time: ClusterTime
    /// By how many offsets it moved the group; `.max` unless it is the reset of a consumer group.
    var distance = Int64.max
    var positions: [PartitionKey: Position] = [:]

    package var positionCount: Int { positions.count }

    var sortedPositions: [(key: PartitionKey, value: Position)] {
        positions.sorted { $0.key < $1.key }
    }

    /// An estimate of its memory.
    var byteCount: Int {
        positions.reduce(256 + group.utf8.count + (principal?.utf8.count ?? 0)) {
            $0 + $1.value.byteCount + $1.key.topic.utf8.count
        }
    }
}

extension PositionAct.Position {
    var byteCount: Int {
        switch self {
        case .offset(let offset): 160 + offset.metadata.utf8.count
        case .delivery(let delivery): 160 + (delivery.progress?.count ?? 0)
        case .absent, .awaited, .current: 160
        }
    }
}

/// The records of an act; from feature level 4 on. Each adds its positions, and a tombstone ends the act.
extension PositionAct {
    static let keyType: Int16 = 106
    /// The size limit of one record, unless a single position is larger.
    private static let recordBytes = 256 << 10

    static func tombstone(_ number: Int64, of group: String) -> CoordinatorRecord {
        CoordinatorRecord(key: key(number, of: group), value: nil)
    }

    var tombstone: CoordinatorRecord { Self.tombstone(number, of: group) }

    var records: [CoordinatorRecord] {
        var empty = self
        empty.positions = [:]
        var parts = [empty]
        var bytes = 0
        for (partition, position) in sortedPositions {
            if bytes >= Self.recordBytes {
                parts.append(empty)
                bytes = 0
            }
            parts[parts.count - 1].positions[partition] = position
            bytes += position.byteCount + partition.topic.utf8.count
        }
        let (key, layout) = (Self.key(number, of: group), Self.valueLayout(number, of: group))
        return parts.map { CoordinatorRecord(key: key, value: layout.encode($0)) }
    }

    /// The act after this record of it; `old` is the act before, and `offsets` are those at the record.
    func adding(to old: PositionAct?, offsets: OffsetTable) -> PositionAct {
        var act = self
        act.positions = old?.positions ?? [:]
        for (partition, position) in positions {
            if position != .current {
                act.positions[partition] = position
            } else if act.positions[partition] == nil {
                act.positions[partition] =
                    offsets.committedOffset(of: group, at: partition).map { .offset($0) } ?? .absent
            }
        }
        return act
    }

    /// Reads a record whose key, after its type, is in `key`; a tombstone has no act.
    static func decode(
        key: inout ByteReader,
        value: ByteSlice?
    ) throws(MalformedBytes) -> (group: String, number: Int64, act: PositionAct?) {
        let (group, number) = try keyLayout.read(&key)
        guard let value else { return (group, number, nil) }
        return (group, number, try valueLayout(number, of: group).decode(value))
    }

    private static func key(_ number: Int64, of group: String) -> ByteSlice {
        Layout.pair(Int16.layout, keyLayout).encode((keyType, (group, number)))
    }

    /// The group and the number.
    private static let keyLayout = Layout.pair(.longText, Int64.layout)

    private static func valueLayout(_ number: Int64, of group: String) -> Layout<Self> {
        Layout(
            {
                Self(
                    group: group,
                    number: number,
                    kind: $0,
                    isOfShareGroup: $1,
                    principal: $2,
                    time: $3
                )
            },
            \.kind,
            \.isOfShareGroup,
            \.principal,
            \.time
        )
        .then(\.distance)
        .then(\.positions, as: Layout.counted(.pair(PartitionKey.layout, Position.layout)).keyed())
        .prefixed(by: Int16(0)) { .unsupportedVersion($0) }
        .ignoringTrailingBytes
    }
}

extension PositionAct.PartitionKey: BinaryCodable {
    static let layout = Layout(
        { Self(topic: $0, id: PartitionID(topic: $1, index: $2)) },
        \.topic,
        \.id.topic,
        \.id.index
    )
}

extension PositionAct.Position: BinaryCodable {
    static let layout = Layout<Self>(cases: [
        Case(0, .absent),
        Case(1, Self.offset) { if case .offset(let offset) = $0 { offset } else { nil } },
        Case(2, Self.delivery) { if case .delivery(let delivery) = $0 { delivery } else { nil } },
        Case(3, .awaited),
        Case(4, .current),
    ])
}

extension SavedDelivery: BinaryCodable {
    package static let layout = Layout(
        Self.init,
        fields: Field(\.start, as: Int64.layout.nonNegative.typed(as: Offset.self)),
        Field(\.progress, as: copy)
    )

    /// No bytes stand for `nil`; the copy keeps a long-lived value from retaining its batch.
    private static let copy = ByteSlice.layout.map(
        { $0.isEmpty ? nil : $0.copied() },
        encoding: { (progress: ByteSlice?) in progress ?? ByteSlice() }
    )
}

extension CommittedOffset: BinaryCodable {
    /// An expiry of its own is left out: the retention of an offset starts anew when it returns.
    package static let layout = Layout(
        { Self(offset: $0, leaderEpoch: $1, metadata: $2, commitTimestamp: $3, topicID: $4) },
        fields: Field(\.offset),
        Field(\.leaderEpoch),
        Field(\.metadata, as: .longText),
        Field(\.commitTimestamp),
        Field(\.topicID)
    )

    func returning(to topicID: KafkaUUID, at time: ClusterTime) -> CommittedOffset {
        CommittedOffset(
            offset: offset,
            leaderEpoch: leaderEpoch,
            metadata: metadata,
            commitTimestamp: time,
            topicID: topicID
        )
    }
}

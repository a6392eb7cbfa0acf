import Bytes
import ClusterMetadata
import KafkaMessages
import Platform

/// One record of ``KeptOffsets``; from feature level 4 on.
struct KeptOffsetChange {
    /// The status of a deleted topic's offsets in one shard.
    struct Status: Equatable {
        /// The raw values are stored.
        enum Stage: UInt8, BinaryCodable {
            case kept = 1
            /// Dropped to free memory.
            case lost = 2
            case returned = 3
            /// Only in a record: the act is final.
            case ended = 4
        }

        /// The id of the act that deleted the topic.
        let act: Int64
        let stage: Stage
        var time: ClusterTime = 0
    }

    enum Action {
        /// Moves the group's offsets in the topic, pending ones too, from under this name.
        case keep(name: String, act: Int64)
        /// Moves them back.
        case restore(name: String)
        /// Occurs only in snapshots.
        case offset(partition: Int32, OffsetTable.Entry, act: Int64)
        /// Applies to all groups; the record's group id is empty.
        case status(Status)
    }

    static let keyType: Int16 = 107

    var group = ""
    let topicID: KafkaUUID
    let action: Action

    var record: CoordinatorRecord {
        CoordinatorRecord(
            key: Layout.pair(Int16.layout, Self.keyLayout).encode((Self.keyType, (group, topicID))),
            value: action.encoded()
        )
    }

    /// The group and the topic id.
    private static let keyLayout = Layout.pair(.longText, KafkaUUID.layout)
}

extension KeptOffsetChange {
    /// Reads a record whose key, after its type, is in `key`.
    init(key: inout ByteReader, value: ByteSlice?) throws(MalformedBytes) {
        (group, topicID) = try Self.keyLayout.read(&key)
        action = try Action(decoding: value ?? ByteSlice())
    }
}

extension KeptOffsetChange.Action: BinaryCodable {
    static let layout = Layout<Self>(cases: [
        Case(1, Self.keep) { if case .keep(let name, let act) = $0 { (name, act) } else { nil } },
        Case(2, Self.restore) { if case .restore(let name) = $0 { name } else { nil } },
        Case(3, Self.offset) {
            if case .offset(let index, let entry, let act) = $0 { (index, entry, act) } else { nil }
        },
        Case(4, Self.status) { if case .status(let status) = $0 { status } else { nil } },
    ])
    .prefixed(by: Int16(0)) { .unsupportedVersion($0) }
    .ignoringTrailingBytes
}

extension KeptOffsetChange.Status: BinaryCodable {
    static let layout = Layout(Self.init, \.act, \.stage, \.time)
}

extension OffsetTable.Entry: BinaryCodable {
    static let layout = Layout(Self.init, \.offset, \.position)
}

import Bytes
import ClusterMetadata
import KafkaMessages

/// One record of ``OvertakenOffsets``; from feature level 5 on.
struct OvertakenChange {
    /// Why a shard has no offsets for an act any more; the raw values are stored.
    enum Closure: UInt8, BinaryCodable {
        /// They were dropped to free memory.
        case lost = 1
        case rewound = 2
        /// Only in a record: the act has left the metadata.
        case ended = 3
    }

    enum Action: Equatable, BinaryCodable {
        /// A lower offset that is saved already stays.
        case save(PartitionID, CommittedOffset)
        case forget
        /// Applies to all groups; the record's group id is empty.
        case close(Closure)

        static let layout = Layout<Self>(cases: [
            Case(1, Self.save) {
                if case .save(let id, let offset) = $0 { (id, offset) } else { nil }
            },
            Case(2, .forget),
            Case(3, Self.close) { if case .close(let closure) = $0 { closure } else { nil } },
        ])
        .prefixed(by: Int16(0)) { .unsupportedVersion($0) }
        .ignoringTrailingBytes
    }

    static let keyType: Int16 = 108
    /// The group and the act.
    private static let keyLayout = Layout.pair(.longText, Int64.layout)

    let group: String
    let act: Int64
    let action: Action

    static func record(_ action: Action, of group: String = "", for act: Int64) -> CoordinatorRecord
    {
        CoordinatorRecord(
            key: Layout.pair(Int16.layout, keyLayout).encode((keyType, (group, act))),
            value: action.encoded()
        )
    }

    /// Reads a record whose key, after its type, is in `key`.
    init(key: inout ByteReader, value: ByteSlice?) throws(MalformedBytes) {
        (group, act) = try Self.keyLayout.read(&key)
        action = try Action(decoding: value ?? ByteSlice())
    }
}

import Bytes
import ClusterMetadata
import KafkaMessages

/// One record of ``KeptOffsets``; from feature level 4 on.
///
///     key    type i16, group, topic id
///     value  version i16, tag u8, then the case's values in their order
struct KeptOffsetChange {
    /// What has become of a deleted topic's offsets in one shard.
    struct Status: Equatable {
        /// The numbers are stored.
        enum Stage: UInt8 {
            case kept = 1
            /// Dropped to free memory.
            case lost = 2
            case returned = 3
            /// Only in a record: the act is final.
            case ended = 4
        }

        /// The topic's deletion.
        let act: Int64
        let stage: Stage
        /// Milliseconds since 1970.
        var time: Int64 = 0
    }

    enum Action {
        /// Moves the group's offsets in the topic, pending ones too, from under this name.
        case keep(name: String, act: Int64)
        /// Moves them back.
        case restore(name: String)
        /// Of snapshots alone.
        case offset(partition: Int32, OffsetTable.Entry, act: Int64)
        /// For all groups; the record's own is empty.
        case status(Status)
    }

    static let keyType: Int16 = 107

    var group = ""
    let topicID: KafkaUUID
    let action: Action

    var record: CoordinatorRecord {
        var key = ByteWriter(capacity: 64)
        key.write(Self.keyType)
        key.write(clientText: group)
        key.write(topicID)
        var value = ByteWriter(capacity: 64)
        value.write(Int16(0))
        switch action {
        case .keep(let name, let act):
            value.write(UInt8(1))
            value.write(text: name)
            value.write(act)
        case .restore(let name):
            value.write(UInt8(2))
            value.write(text: name)
        case .offset(let partition, let entry, let act):
            value.write(UInt8(3))
            value.write(partition)
            entry.offset.write(to: &value)
            value.write(entry.position)
            value.write(act)
        case .status(let status):
            value.write(UInt8(4))
            value.write(status.act)
            value.write(status.stage.rawValue)
            value.write(status.time)
        }
        return CoordinatorRecord(key: key.finishContiguous(), value: value.finishContiguous())
    }
}

extension KeptOffsetChange {
    /// Reads a record whose key, after its type, is in `key`.
    init(key: inout ByteReader, value: ByteSlice?) throws(MalformedBytes) {
        (group, topicID) = (try key.readClientText(), try key.readUUID())
        var reader = ByteReader(value ?? ByteSlice())
        let version = try reader.readInt16()
        guard version == 0 else { throw .unsupportedVersion(version) }
        switch try reader.read(UInt8.self) {
        case 1: action = .keep(name: try reader.readText(), act: try reader.read())
        case 2: action = .restore(name: try reader.readText())
        case 3:
            action = .offset(
                partition: try reader.read(),
                .init(offset: try CommittedOffset(from: &reader), position: try reader.read()),
                act: try reader.read()
            )
        case 4:
            let (act, code) = (try reader.readInt64(), try reader.read(UInt8.self))
            guard let stage = Status.Stage(rawValue: code) else {
                throw .unsupportedVersion(Int16(code))
            }
            action = .status(Status(act: act, stage: stage, time: try reader.read()))
        case let tag: throw .unsupportedVersion(Int16(tag))
        }
    }
}

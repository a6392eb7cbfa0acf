import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import Platform

/// The coordinator's view of a share group's delivery state in the partitions of one topic.
///
///     absent ── subscription or reset ──► starting ── the leader confirms ──► started
///       ▲                                    ▲  └─────────────┐                │  │
///       │                                    └──── reset ─────│────────────────┘  │
///       └──── the leader confirms ──── deleting ◄─────────────┴──── deletion ─────┘
///
/// Each entry into `starting` or `deleting` takes a new state epoch, and is committed before it is
/// sent to any leader. `restoring` is a `starting` with the state that an act has saved.
struct ShareTopic: Equatable, Sendable {
    enum Stage: Equatable, Sendable {
        case starting(ShareStart)
        /// From feature level 4 on.
        case restoring(SavedDelivery)
        case started
        case deleting
    }

    struct Partition: Equatable, Sendable {
        var stateEpoch: ShareStateEpoch
        var stage: Stage
    }

    /// The Raft group of the topic's first partition, which dates the topic's creation.
    var firstRaftGroup: UInt64
    /// How many partitions the topic had when the group first used it, or its name.
    var initialCount: Int32
    var partitions: [Int32: Partition] = [:]
    /// The topic is kept for an undo, and the group has followed its name to a new topic.
    ///
    /// So offsets that are deleted there stay deleted. From feature level 4 on.
    var isReplaced = false

    var isDeleting: Bool { partitions.values.contains { $0.stage == .deleting } }

    var started: [Int32] { partitions.filter { $0.value.stage == .started }.keys.sorted() }

    var pendingCount: Int { partitions.values.count { $0.stage != .started } }

    var byteCount: Int {
        partitions.values.reduce(128 + 64 * partitions.count) { bytes, partition in
            guard case .restoring(let state) = partition.stage else { return bytes }
            return bytes + (state.progress?.count ?? 0)
        }
    }

    /// Whether the topic is permanently deleted, rather than missing from an image that lags
    /// behind.
    func isDeleted(_ id: KafkaUUID, in image: MetadataImage) -> Bool {
        image.storedTopic(id) == nil && firstRaftGroup < image.nextGroupID && !image.isRestoring
    }
}

extension ShareTopic {
    init(_ topic: MetadataImage.Topic) {
        self.init(
            firstRaftGroup: topic.partitions.first?.groupID ?? 0,
            initialCount: Int32(topic.partitions.count)
        )
    }

    /// Layout: version i16 | first Raft group u64 | initial count i32 | count u32 | per partition:
    /// index i32, state epoch i64, stage u8, the start's offset or duration i64, and for
    /// stage 6 a ``SavedDelivery``.
    ///
    /// The version is 1 if the topic is replaced, and else 0.
    func write(to writer: inout ByteWriter) {
        writer.write(Int16(isReplaced ? 1 : 0))
        writer.write(firstRaftGroup)
        writer.write(initialCount)
        writer.write(UInt32(partitions.count))
        for (index, partition) in partitions.sorted(by: { $0.key < $1.key }) {
            let (stage, number): (UInt8, Int64) =
                switch partition.stage {
                case .started: (0, 0)
                case .deleting: (1, 0)
                case .starting(.latest): (2, 0)
                case .starting(.earliest): (3, 0)
                case .starting(.offset(let offset)): (4, offset.rawValue)
                case .starting(.duration(let milliseconds)): (5, milliseconds.rawValue)
                case .restoring: (6, 0)
                }
            writer.write(index)
            writer.write(partition.stateEpoch.rawValue)
            writer.write(stage)
            writer.write(number)
            if case .restoring(let state) = partition.stage { state.write(to: &writer) }
        }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        let version = try reader.readInt16()
        guard version == 0 || version == 1 else { throw .unsupportedVersion(version) }
        self.init(firstRaftGroup: try reader.read(), initialCount: try reader.read())
        isReplaced = version == 1
        for _ in 0..<(try reader.readUInt32()) {
            let (index, epoch): (Int32, Int64) = (try reader.read(), try reader.read())
            let (code, number): (UInt8, Int64) = (try reader.read(), try reader.read())
            guard index >= 0, number >= 0, epoch >= 0 else {
                throw .invalidLength(min(Int64(index), number, epoch))
            }
            let stage: Stage =
                switch code {
                case 0: .started
                case 1: .deleting
                case 2: .starting(.latest)
                case 3: .starting(.earliest)
                case 4: .starting(.offset(Offset(number)))
                case 5: .starting(.duration(milliseconds: Milliseconds(number)))
                case 6: .restoring(try SavedDelivery(from: &reader))
                default: throw .unsupportedVersion(Int16(code))
                }
            partitions[index] = Partition(stateEpoch: ShareStateEpoch(epoch), stage: stage)
        }
    }
}

/// A committed change of one partition's delivery state, which its leader has yet to confirm.
package struct ShareIntent: Sendable, Equatable {
    package let topicID: KafkaUUID
    package let partition: Int32
    package let stateEpoch: ShareStateEpoch
    /// `nil` deletes the state.
    package let start: ShareStart?
    /// The encoded `ShareProgress` that an undo brings back; `start` is then its start offset.
    package var progress: ByteSlice?
}

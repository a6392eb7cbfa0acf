import Bytes
import ClusterMetadata
import KafkaProtocol
import KafkaWire
import NodeCore
import Platform

/// A request from a group's coordinator to a partition's leader.
package struct ShareStateChange: Sendable, Equatable {
    package enum Action: Sendable, Equatable {
        case start(ShareStart)
        case delete
        /// An encoded ``ShareProgress``; from feature level 4 on.
        case restore(ByteSlice)
    }

    package let topicID: KafkaUUID
    package let partition: Int32
    /// Repeating an epoch changes nothing, a higher one replaces the state, and a lower one is fenced.
    package let stateEpoch: ShareStateEpoch
    package let action: Action

    package init(topicID: KafkaUUID, partition: Int32, stateEpoch: ShareStateEpoch, action: Action)
    {
        self.topicID = topicID
        self.partition = partition
        self.stateEpoch = stateEpoch
        self.action = action
    }
}

/// Every case begins with an i64, which is 0 if it has no value.
extension ShareStateChange.Action: BinaryCodable {
    package static let layout = Layout<Self>(cases: [
        constant(0, .delete),
        constant(1, .start(.latest)),
        constant(2, .start(.earliest)),
        Case(3, { .start(.offset($0)) }) {
            if case .start(.offset(let offset)) = $0 { offset } else { nil }
        },
        Case(
            4,
            { .start(.duration(milliseconds: $0)) },
            as: Int64.layout.nonNegative.typed(as: Milliseconds.self)
        ) {
            if case .start(.duration(let milliseconds)) = $0 { milliseconds } else { nil }
        },
        Case(5, Self.restore, as: progress) {
            if case .restore(let progress) = $0 { progress } else { nil }
        },
    ])

    private static func constant(_ tag: UInt8, _ action: Self) -> Case<Self> {
        Case(tag, { (_: Int64) in action }) { $0 == action ? 0 : nil }
    }

    private static let progress = Layout<ByteSlice>(minimumSize: 8) { bytes, writer in
        writer.write(Int64(bytes.count))
        writer.write(bytes)
    } read: { (reader) throws(MalformedBytes) in
        try reader.readSlice(Layout<Int>.int64.nonNegative.read(&reader))
    }
}

/// A share group's progress in one partition.
package struct SharePartitionSummary: Sendable, Equatable, BinaryCodable {
    package var error: ErrorCode
    package var leaderEpoch: LeaderEpoch = -1
    /// -1 where the group has not started.
    package var startOffset: Offset = -1
    /// Unsettled offsets, including those in flight; markers count until the group has passed them.
    package var lag: Int64 = -1
    package var inFlight: Int64 = 0
    /// Records that were read, and wait for a delay or a back-off.
    package var waiting: Int64 = 0
    /// Records whose dead letters are not written yet.
    package var archiving: Int64 = 0
    package var redeliveries: Int64 = 0
    package var deadLetters: Int64 = 0
    package var discarded: Int64 = 0
    package var expired: Int64 = 0
    /// The timestamp of the batch with the oldest unsettled record, in milliseconds since 1970.
    package var oldestTimestamp: Int64?

    package init(error: ErrorCode) { self.error = error }

    /// Records that workers hold or could get now; an upper bound.
    package var ready: Int64 { max(0, lag &- waiting &- archiving) }

    package static let layout = Layout(Self.init(error:), fields: Field(\.error, as: .anyErrorCode))
        .then(\.leaderEpoch)
        .then(\.startOffset)
        .then(\.lag)
        .then(\.inFlight)
        .then(\.waiting)
        .then(\.archiving)
        .then(\.redeliveries)
        .then(\.deadLetters)
        .then(\.discarded)
        .then(\.expired)
        .then(\.oldestTimestamp, as: Int64.layout.orNegative)
}

extension PrivateTag {
    /// Empty in a group of a DescribeShareGroupOffsets request; from feature level 4 on.
    ///
    /// Each partition of the response then has the group's ``ShareProgress`` under the same tag, or
    /// nothing under it if the response is full: ask again for those partitions.
    package static let shareProgress: UInt32 = 10_030
}

import Bytes
import ClusterMetadata
import KafkaProtocol
import KafkaWire

/// What a group's coordinator asks of a partition's leader.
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
    package let stateEpoch: Int64
    package let action: Action

    package init(topicID: KafkaUUID, partition: Int32, stateEpoch: Int64, action: Action) {
        self.topicID = topicID
        self.partition = partition
        self.stateEpoch = stateEpoch
        self.action = action
    }
}

/// Layout: kind u8, then an i64, which is an offset for 3, milliseconds for 4, and for 5 the
/// length of the bytes that follow.
extension ShareStateChange.Action {
    func write(to out: inout ByteWriter) {
        let (kind, number): (UInt8, Int64) =
            switch self {
            case .delete: (0, 0)
            case .start(.latest): (1, 0)
            case .start(.earliest): (2, 0)
            case .start(.offset(let offset)): (3, offset)
            case .start(.duration(let milliseconds)): (4, milliseconds)
            case .restore(let progress): (5, Int64(progress.count))
            }
        out.write(kind)
        out.write(number)
        if case .restore(let progress) = self { out.write(progress) }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        let (kind, number) = (try reader.read(UInt8.self), try reader.readInt64())
        switch kind {
        case 0: self = .delete
        case 1: self = .start(.latest)
        case 2: self = .start(.earliest)
        case 3: self = .start(.offset(number))
        case 4 where number >= 0: self = .start(.duration(milliseconds: number))
        case 5 where number >= 0: self = .restore(try reader.readSlice(Int(number)))
        default: throw .unsupportedVersion(Int16(kind))
        }
    }
}

/// How far a share group is in one partition.
///
///     error i16, leader epoch i32, then the other properties in their order, each an i64
package struct SharePartitionSummary: Sendable, Equatable {
    package var error: ErrorCode
    package var leaderEpoch: Int32 = -1
    /// -1 where the group has not started.
    package var startOffset: Int64 = -1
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
    /// Of the batch with the oldest unsettled record, in milliseconds since 1970.
    package var oldestTimestamp: Int64?

    package init(error: ErrorCode) { self.error = error }

    /// Records that workers hold or could get now; an upper bound.
    package var ready: Int64 { max(0, lag &- waiting &- archiving) }

    func write(to out: inout ByteWriter) {
        out.write(error.rawValue)
        out.write(leaderEpoch)
        for number in [
            startOffset, lag, inFlight, waiting, archiving, redeliveries, deadLetters, discarded,
            expired, oldestTimestamp ?? -1,
        ] { out.write(number) }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        error = try ErrorCode(from: &reader)
        leaderEpoch = try reader.read()
        (startOffset, lag) = (try reader.read(), try reader.read())
        (inFlight, waiting, archiving) = (try reader.read(), try reader.read(), try reader.read())
        (redeliveries, deadLetters) = (try reader.read(), try reader.read())
        (discarded, expired) = (try reader.read(), try reader.read())
        let timestamp = try reader.readInt64()
        oldestTimestamp = timestamp < 0 ? nil : timestamp
    }
}

extension PrivateTag {
    /// Empty in a group of a DescribeShareGroupOffsets request; from feature level 4 on.
    ///
    /// Each partition of the response then has the group's ``ShareProgress`` under the same tag, or
    /// nothing under it if the response is full: ask again for those partitions.
    package static let shareProgress: UInt32 = 10_030
}

extension ErrorCode {
    init(from reader: inout ByteReader) throws(MalformedBytes) {
        self = ErrorCode(rawValue: try reader.read()) ?? .unknownServerError
    }
}

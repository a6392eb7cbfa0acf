import Bytes
import KafkaClient
import KafkaMessages
import KafkaProtocol
import Platform

extension GroupInfo {
    /// The group's type, as ListGroups names it.
    var protocolName: String {
        switch kind {
        case .classic: "classic"
        case .consumer: "consumer"
        case .share: "share"
        case .streams: "streams"
        }
    }

    /// Fails while the group has members, which would overwrite what an operator changes.
    func requireInactive() throws(CommandError) {
        guard !members.isEmpty else { return }
        throw CommandError(
            "group \(id.wireText) is active, with \(counted(members.count, "member"))",
            remedy: ErrorCode.nonEmptyGroup.remedy
        )
    }

    /// Reads every version as version 0, since later versions only add fields at the end.
    static func assignment(in bytes: ByteSlice) -> ConsumerProtocolAssignment? {
        var reader = ByteReader(bytes)
        guard (try? reader.readInt16()) != nil else { return nil }
        return try? ConsumerProtocolAssignment(from: &reader, version: 0)
    }
}

/// How far a group has read the partitions that it has an offset in or is assigned.
struct GroupProgress {
    struct Position {
        let partition: TopicPartition
        /// For a share group, its start offset.
        let committed: Int64?
        let end: Int64?
        let owner: GroupInfo.Member?
        var share: ShareFigures?
        /// The first offset that retention has left.
        var start: Int64?

        var lag: Int64? {
            if let share { return share.backlog }
            guard let committed, let start, let end else { return nil }
            let next = max(committed, start)
            return end > next ? end - next : 0
        }
    }

    let group: GroupInfo
    let positions: [Position]

    init(
        _ group: GroupInfo,
        committed: GroupQueries.Offsets,
        starts: GroupQueries.Offsets,
        ends: GroupQueries.Offsets
    ) {
        self.group = group
        let owners = Dictionary(
            group.members.flatMap { member in member.partitions.map { ($0, member) } }
        ) { $1 }
        positions = Set(committed.keys).union(owners.keys).sorted().map {
            Position(
                partition: $0,
                committed: committed[$0],
                end: ends[$0],
                owner: owners[$0],
                start: starts[$0]
            )
        }
    }

    /// The members of a share group share their partitions, so no partition has an owner.
    init(_ group: GroupInfo, shares: ShareGroupQueries.Partitions, ends: GroupQueries.Offsets) {
        self.group = group
        positions = Set(shares.keys).union(group.members.flatMap(\.partitions)).sorted().map {
            let share = shares[$0]
            return Position(
                partition: $0,
                committed: share?.start,
                end: ends[$0],
                owner: nil,
                share: share
            )
        }
    }

    /// The sum over the partitions with an offset; `nil` without any, or if the lag of one is
    /// unknown.
    var lag: Int64? {
        let lags = positions.filter { $0.committed != nil || $0.share?.hasFailed == true }.map(
            \.lag
        )
        return lags.isEmpty ? nil : lags.total
    }
}

import Bytes
import ClusterMetadata
import KafkaMessages

/// Who changes a group's positions from outside.
package struct Requester: Sendable {
    /// `nil` if it is no client.
    let principal: String?
    /// Tells the client's connection from all others; `nil` if it cannot be a consumer's.
    let connection: String?

    package init(principal: String?, connection: String? = nil) {
        self.principal = principal
        self.connection = connection
    }
}

/// A share group's state in one partition, as that partition's leader reports it.
package struct SavedDelivery: Sendable, Equatable {
    /// The first offset that is not settled.
    package let start: Int64
    /// The encoded `ShareProgress`; `nil` if it was too large to save.
    package let progress: ByteSlice?

    package init(start: Int64, progress: ByteSlice?) {
        self.start = start
        self.progress = progress
    }
}

/// A change of one group's positions, with the positions before it.
package struct PositionAct: Sendable, Equatable {
    /// The numbers are stored.
    package enum Kind: UInt8, Sendable {
        case reset = 1
        case offsetDeletion = 2
        case groupDeletion = 3
        case undo = 4
        /// All commits of the group's manually assigned consumers.
        case commits = 5
    }

    struct Place: Hashable, Comparable {
        /// Its name at the time.
        let topic: String
        let id: PartitionID

        static func < (left: Place, right: Place) -> Bool {
            (left.topic, left.id) < (right.topic, right.id)
        }
    }

    enum Position: Equatable {
        /// The group had none.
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
    /// Milliseconds since 1970.
    package let time: Int64
    /// By how many offsets it moved the group; `.max` unless it is the reset of a consumer group.
    var distance = Int64.max
    var positions: [Place: Position] = [:]

    package var positionCount: Int { positions.count }

    var sortedPositions: [(key: Place, value: Position)] { positions.sorted { $0.key < $1.key } }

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
///
///     key    type i16, group, number i64
///     value  version i16, kind u8, share flag, principal, time i64, distance i64, then a list of:
///            topic, topic id, partition i32, tag u8, and an offset (1) or a delivery state (2)
extension PositionAct {
    static let keyType: Int16 = 106
    /// Of one record, unless a single position has more.
    private static let recordBytes = 256 << 10

    static func tombstone(_ number: Int64, of group: String) -> CoordinatorRecord {
        CoordinatorRecord(key: key(number, of: group), value: nil)
    }

    var tombstone: CoordinatorRecord { Self.tombstone(number, of: group) }

    var records: [CoordinatorRecord] {
        var parts: [[(key: Place, value: Position)]] = [[]]
        var bytes = 0
        for position in sortedPositions {
            if bytes >= Self.recordBytes {
                parts.append([])
                bytes = 0
            }
            parts[parts.count - 1].append(position)
            bytes += position.value.byteCount + position.key.topic.utf8.count
        }
        return parts.map { CoordinatorRecord(key: Self.key(number, of: group), value: value($0)) }
    }

    private static func key(_ number: Int64, of group: String) -> ByteSlice {
        var writer = ByteWriter(capacity: 64)
        writer.write(keyType)
        writer.write(clientText: group)
        writer.write(number)
        return writer.finishContiguous()
    }

    private func value(_ part: [(key: Place, value: Position)]) -> ByteSlice {
        var writer = ByteWriter(capacity: 256)
        writer.write(Int16(0))
        writer.write(kind.rawValue)
        writer.write(flag: isOfShareGroup)
        writer.write(optionalText: principal)
        writer.write(time)
        writer.write(distance)
        writer.write(list: part) { writer, entry in
            writer.write(text: entry.key.topic)
            writer.write(entry.key.id.topic)
            writer.write(entry.key.id.index)
            entry.value.write(to: &writer)
        }
        return writer.finishContiguous()
    }

    /// Reads a record whose key, after its type, is in `key`; a tombstone has no act.
    static func decode(
        key: inout ByteReader,
        value: ByteSlice?
    ) throws(MalformedBytes) -> (group: String, number: Int64, act: PositionAct?) {
        let (group, number) = (try key.readClientText(), try key.readInt64())
        guard let value else { return (group, number, nil) }
        var reader = ByteReader(value)
        let (version, code) = (try reader.readInt16(), try reader.read(UInt8.self))
        guard version == 0, let kind = Kind(rawValue: code) else {
            throw .unsupportedVersion(version)
        }
        var act = PositionAct(
            group: group,
            number: number,
            kind: kind,
            isOfShareGroup: try reader.readFlag(),
            principal: try reader.readOptionalText(),
            time: try reader.read(),
            distance: try reader.read()
        )
        for _ in 0..<(try reader.readUInt32()) {
            let place = Place(
                topic: try reader.readText(),
                id: PartitionID(topic: try reader.readUUID(), index: try reader.read())
            )
            act.positions[place] = try Position(from: &reader)
        }
        return (group, number, act)
    }
}

extension PositionAct.Position {
    fileprivate func write(to writer: inout ByteWriter) {
        switch self {
        case .absent: writer.write(UInt8(0))
        case .offset(let offset):
            writer.write(UInt8(1))
            offset.write(to: &writer)
        case .delivery(let delivery):
            writer.write(UInt8(2))
            delivery.write(to: &writer)
        case .awaited: writer.write(UInt8(3))
        case .current: writer.write(UInt8(4))
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 0: self = .absent
        case 1: self = .offset(try CommittedOffset(from: &reader))
        case 2: self = .delivery(try SavedDelivery(from: &reader))
        case 3: self = .awaited
        case 4: self = .current
        case let tag: throw .unsupportedVersion(Int16(tag))
        }
    }
}

/// Layout: start i64, the progress as u32 length and bytes; the length 0 stands for none.
extension SavedDelivery {
    package func write(to writer: inout ByteWriter) {
        writer.write(start)
        writer.write(UInt32(progress?.count ?? 0))
        if let progress { writer.write(progress) }
    }

    package init(from reader: inout ByteReader) throws(MalformedBytes) {
        start = try reader.read()
        guard start >= 0 else { throw .invalidLength(start) }
        let bytes = try reader.readSlice(Int(try reader.readUInt32()))
        // It is kept for long, and the batch around it is not wanted.
        progress = bytes.count == 0 ? nil : bytes.copied()
    }
}

/// Layout: offset i64, leader epoch i32, metadata, commit time i64, topic id.
///
/// An expiry of its own is left out: the retention of an offset starts anew when it returns.
extension CommittedOffset {
    func write(to writer: inout ByteWriter) {
        writer.write(offset)
        writer.write(leaderEpoch)
        writer.write(clientText: metadata)
        writer.write(commitTimestamp)
        writer.write(topicID)
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        self.init(
            offset: try reader.read(),
            leaderEpoch: try reader.read(),
            metadata: try reader.readClientText(),
            commitTimestamp: try reader.read(),
            topicID: try reader.readUUID()
        )
    }

    func returning(to topicID: KafkaUUID, at time: Int64) -> CommittedOffset {
        CommittedOffset(
            offset: offset,
            leaderEpoch: leaderEpoch,
            metadata: metadata,
            commitTimestamp: time,
            topicID: topicID
        )
    }
}

extension ByteWriter {
    /// A u32 length and the bytes: a client's string may be too long for ``write(text:)``.
    package mutating func write(clientText: String) {
        write(UInt32(clientText.utf8.count))
        write(utf8: clientText)
    }
}

extension ByteReader {
    package mutating func readClientText() throws(MalformedBytes) -> String {
        try readUTF8(Int(try readUInt32()))
    }
}

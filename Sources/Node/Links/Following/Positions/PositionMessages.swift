import Bytes
import ClusterMetadata
import Coordinators
import KafkaWire

// Layouts, in the fields of the metadata: a struct is its properties in their order, a partition its
// topic id and index i32, and a missing offset a flag.

/// Asks a node what its coordinators have on some topics of a link.
package struct PositionQuery: Sendable, Equatable {
    let linkID: KafkaUUID
    let topics: [KafkaUUID]
    /// The partitions of `__consumer_offsets` that are wanted.
    let shards: [Int32]
    /// Whether only a confirmed leader may respond, after the commits that came before.
    let isExact: Bool

    package func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 256)
        writer.write(linkID)
        writer.write(list: topics) { $0.write($1) }
        writer.write(list: shards) { $0.write($1) }
        writer.write(flag: isExact)
        return writer.finishContiguous()
    }
}

extension PositionQuery {
    package init(decoding slice: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(slice)
        linkID = try reader.readUUID()
        topics = try reader.readList(elementBytes: 16) { (reader) throws(MalformedBytes) in
            try reader.readUUID()
        }
        shards = try reader.readList(elementBytes: 4) { (reader) throws(MalformedBytes) in
            try reader.read(Int32.self)
        }
        isExact = try reader.readFlag()
    }
}

/// The response to a ``PositionQuery``: all groups of some shards.
package struct ShardPositions: Sendable, Equatable {
    var shards: [Int32] = []
    var groups: [String: LocalGroup] = [:]

    package func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 1_024)
        writer.write(list: shards) { $0.write($1) }
        writer.write(list: groups.sorted { $0.key < $1.key }) { writer, entry in
            writer.write(text: entry.key)
            writer.write(entry.value.use.rawValue)
            writer.write(list: entry.value.positions.sorted { $0.key < $1.key }) {
                $0.write($1.key)
                $0.write($1.value)
                $0.write(flag: entry.value.aged.contains($1.key))
            }
        }
        return writer.finishContiguous()
    }
}

extension ShardPositions {
    package init(decoding slice: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(slice)
        shards = try reader.readList(elementBytes: 4) { (reader) throws(MalformedBytes) in
            try reader.read(Int32.self)
        }
        let entries = try reader.readList(elementBytes: 7) { (reader) throws(MalformedBytes) in
            let id = try reader.readText()
            var group = LocalGroup(try reader.readCase())
            let rows = try reader.readList(elementBytes: 31) { (reader) throws(MalformedBytes) in
                (try reader.readPartitionID(), try reader.readGroupOffset(), try reader.readFlag())
            }
            for (place, position, isAged) in rows {
                group.positions[place] = position
                if isAged { group.aged.insert(place) }
            }
            return (id, group)
        }
        groups = Dictionary(entries) { first, _ in first }
    }
}

/// Changes for a node's coordinators; the response has an error code i16 for each update.
package struct PositionImport: Sendable, Equatable {
    /// The state of its topics for which an import is made; the numbers are on the wire.
    ///
    /// In any other it is refused, so one that is late cannot undo the work of the next step.
    enum Stage: UInt8, Sendable {
        case mirroring = 1
        case draining = 2
        case committing = 3

        init?(_ state: TopicMirror.State) {
            switch state {
            case .mirroring: self = .mirroring
            case .promoting(let promotion):
                self = promotion.step == .draining ? .draining : .committing
            default: return nil
            }
        }
    }

    let linkID: KafkaUUID
    let stage: Stage
    let updates: [GroupUpdate]

    func isDue(_ update: GroupUpdate, in image: MetadataImage) -> Bool {
        Set(update.changes.map(\.partition.topic)).allSatisfy {
            guard let mirror = image.links.mirror(of: $0) else { return false }
            return mirror.linkID == linkID && Stage(mirror.state) == stage
        }
    }

    package func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 1_024)
        writer.write(linkID)
        writer.write(stage.rawValue)
        writer.write(list: updates) { writer, update in
            writer.write(text: update.group)
            writer.write(update.use.rawValue)
            writer.write(list: update.changes) { writer, change in
                writer.write(change.partition)
                writer.write(flag: change.old != nil)
                if let old = change.old { writer.write(old) }
                writer.write(flag: change.new != nil)
                if let new = change.new { writer.write(new) }
            }
        }
        return writer.finishContiguous()
    }
}

extension PositionImport {
    package init(decoding slice: ByteSlice) throws(MalformedBytes) {
        var reader = ByteReader(slice)
        linkID = try reader.readUUID()
        stage = try reader.readCase()
        updates = try reader.readList(elementBytes: 7) { (reader) throws(MalformedBytes) in
            GroupUpdate(
                of: try reader.readText(),
                use: try reader.readCase(),
                try reader.readList(elementBytes: 22) { (reader) throws(MalformedBytes) in
                    GroupUpdate.Change(
                        try reader.readPartitionID(),
                        from: try reader.readFlag() ? try reader.read(Int64.self) : nil,
                        to: try reader.readFlag() ? try reader.readGroupOffset() : nil
                    )
                }
            )
        }
    }
}

extension ByteWriter {
    fileprivate mutating func write(_ place: PartitionID) {
        write(place.topic)
        write(place.index)
    }

    fileprivate mutating func write(_ position: GroupOffset) {
        write(position.offset)
        write(text: position.metadata)
    }
}

extension ByteReader {
    fileprivate mutating func readPartitionID() throws(MalformedBytes) -> PartitionID {
        PartitionID(topic: try readUUID(), index: try read())
    }

    fileprivate mutating func readGroupOffset() throws(MalformedBytes) -> GroupOffset {
        GroupOffset(try read(), metadata: try readText())
    }

    fileprivate mutating func readCase<Case: RawRepresentable<UInt8>>() throws(MalformedBytes)
        -> Case
    {
        let raw: UInt8 = try read()
        guard let value = Case(rawValue: raw) else { throw .unsupportedVersion(Int16(raw)) }
        return value
    }
}

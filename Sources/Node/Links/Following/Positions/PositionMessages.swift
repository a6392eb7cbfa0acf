import Bytes
import ClusterMetadata
import Coordinators
import KafkaWire

/// Asks a node what its coordinators have on some topics of a link.
package struct PositionQuery: Sendable, Equatable, BinaryCodable {
    let linkID: KafkaUUID
    let topics: [KafkaUUID]
    /// The partitions of `__consumer_offsets` that are wanted.
    let shards: [Int32]
    /// Whether only a confirmed leader may respond, after the commits that came before.
    let isExact: Bool

    package static let layout = Layout(Self.init, \.linkID, \.topics, \.shards, \.isExact)
        .ignoringTrailingBytes
}

/// The response to a ``PositionQuery``: all groups of some shards.
package struct ShardPositions: Sendable, Equatable, BinaryCodable {
    var shards: [Int32] = []
    var groups: [String: LocalGroup] = [:]

    package static let layout = Layout(Self.init, \.shards, \.groups).ignoringTrailingBytes
}

/// Changes for a node's coordinators; the response has an error code i16 for each update.
package struct PositionImport: Sendable, Equatable, BinaryCodable {
    /// The topic state for which an import is made; the numbers are on the wire.
    ///
    /// In any other state the import is refused, so a late one cannot undo the work of the next
    /// step.
    enum Stage: UInt8, Sendable, BinaryCodable {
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

    package static let layout = Layout(Self.init, \.linkID, \.stage, \.updates)
        .ignoringTrailingBytes
}

extension GroupOffset: BinaryCodable {
    package static let layout = Layout(Self.init(_:metadata:), \.offset, \.metadata)
}

extension LocalGroup.Use: BinaryCodable {}

extension LocalGroup: BinaryCodable {
    private struct Row: BinaryCodable {
        let partition: PartitionID
        let position: GroupOffset
        let isAged: Bool

        static let layout = Layout(Self.init, \.partition, \.position, \.isAged)
    }

    package static let layout = Layout(Self.init(use:rows:), \.use, \.rows)

    private var rows: [Row] {
        positions.sorted { $0.key < $1.key }.map {
            Row(partition: $0.key, position: $0.value, isAged: aged.contains($0.key))
        }
    }

    private init(use: Use, rows: [Row]) {
        self.init(use)
        for row in rows {
            positions[row.partition] = row.position
            if row.isAged { aged.insert(row.partition) }
        }
    }
}

extension GroupUpdate: BinaryCodable {
    package static let layout = Layout(Self.init(of:use:_:), \.group, \.use, \.changes)
}

extension GroupUpdate.Change: BinaryCodable {
    package static let layout = Layout(Self.init(_:from:to:), \.partition, \.old, \.new)
}

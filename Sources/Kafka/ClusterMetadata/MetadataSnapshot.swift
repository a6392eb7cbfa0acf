import Bytes
import KafkaWire
import Platform

#if CHRONIK_PLANT
import Security
#endif

/// An image as bytes, a piece at a time: the records that make it.
///
/// Layout of a piece, integers most significant byte first:
///
///     magic "CMS" | version u8 (0) | checksum u32, CRC-32C of all that follows
///     number of the piece u32 | last u8 (0 or 1) | offset u64 | term u64 | count u32
///     count times: length u32 | record
///
/// `offset` and `term` are the ``Position``. The same image has the same bytes on every node.
package enum MetadataSnapshot {
    fileprivate static let magic: UInt32 = 0x434d_5300
    fileprivate static let checkedFrom = 8
    /// A piece is closed once it reaches this size.
    package static let pieceBytes = 64 << 10

    /// Where the metadata log ended when the snapshot was made; zeros for one outside a log.
    ///
    /// Readers only compare it, to detect a piece of another snapshot. The image may include later
    /// records, which the leader had decided and not yet applied.
    package struct Position: Sendable, Equatable {
        /// An offset of the log's records, not a Raft index.
        let offset: UInt64
        let term: UInt64

        package init(offset: UInt64, term: UInt64) {
            self.offset = offset
            self.term = term
        }
    }
}

/// Encodes a snapshot one piece at a time, while the metadata continues to change.
package struct MetadataSnapshotWriter: Sendable {
    private enum Stage {
        case cluster
        /// The topic at this position of `names`, from this partition on.
        case topic(Int, partition: Int)
        case done
    }

    private let image: MetadataImage
    private let position: MetadataSnapshot.Position
    /// Sorted, so that the bytes do not depend on the process.
    private let names: [String]
    private var stage = Stage.cluster
    private var pieces: UInt32 = 0
    /// Records of the stage that are not written yet, the next one last.
    private var pending: [MetadataRecord] = []

    private var isFinished: Bool { if case .done = stage { pending.isEmpty } else { false } }

    package init(_ image: MetadataImage, at position: MetadataSnapshot.Position) {
        self.image = image
        self.position = position
        names = image.topics.byName.keys.sorted()
    }

    /// The next piece; `nil` after the last.
    package mutating func next() -> ByteSlice? {
        if isFinished { return nil }
        var records = ByteWriter(capacity: MetadataSnapshot.pieceBytes + 4096)
        var count: UInt32 = 0
        while records.count < MetadataSnapshot.pieceBytes, let record = nextRecord() {
            record.encoded().write(to: &records)
            count += 1
        }
        var body = ByteWriter(capacity: records.count + 64)
        body.write(pieces)
        isFinished.write(to: &body)
        body.write(position.offset)
        body.write(position.term)
        body.write(count)
        body.write(records.finish())
        pieces += 1
        let checked = body.finishContiguous()
        var piece = ByteWriter(capacity: checked.count + 8)
        piece.write(MetadataSnapshot.magic)
        piece.write(checked.withUnsafeBytes { CRC32C.checksum($0) })
        piece.write(checked)
        return piece.finishContiguous()
    }

    private mutating func nextRecord() -> MetadataRecord? {
        while pending.isEmpty {
            switch stage {
            case .cluster:
                pending = clusterRecords().reversed()
                stage = names.isEmpty ? .done : .topic(0, partition: 0)
            case .topic(let position, let partition):
                guard let topic = image.storedTopic(names[position]) else {
                    preconditionFailure(
                        "no topic '\(names[position])' in an image that does not change"
                    )
                }
                if partition == 0 {
                    let directory = topic.directoryName
                    pending = [
                        directory == topic.name
                            ? .topic(id: topic.id, name: topic.name)
                            : .undo(.topic(id: topic.id, name: topic.name, directory: directory))
                    ]
                    if topic.epochFloor != image.topics.epochFloors[topic.name] {
                        pending.append(.epochFloor(topic: topic.name, topic.epochFloor))
                    }
                    for key in topic.configs.keys.sorted() {
                        pending.append(
                            .topicConfig(topicID: topic.id, key: key, value: topic.configs[key])
                        )
                    }
                }
                let end = min(partition + 1_000, topic.partitions.count)
                for index in partition..<end {
                    pending.append(
                        .partitionState(topicID: topic.id, topic.partitions[index])
                    )
                }
                pending.reverse()
                if end < topic.partitions.count {
                    stage = .topic(position, partition: end)
                } else {
                    stage = position + 1 < names.count ? .topic(position + 1, partition: 0) : .done
                }
            case .done: return nil
            }
        }
        return pending.removeLast()
    }

    private func clusterRecords() -> [MetadataRecord] {
        let configs = image.entityConfigs
        var records: [MetadataRecord] = []
        var earlyKeys: Set<String> = []
        // The initial level has no record: release 0.1.0 could not read it.
        if image.featureLevel > .initial {
            // Replay recognizes these defaults because they precede the level's record.
            earlyKeys = configs.initialLevelKeys
            records = configs.defaultRecords { earlyKeys.contains($0) }
            records.append(.featureLevel(image.featureLevel))
        }
        if let identity = image.identity { records.append(.clusterIdentity(identity)) }
        // These precede the counters, because replaying each of them increments the broker epoch.
        records += image.registry.removedNodes.map { .removedNode($0) }
        records.append(
            .counters(
                nextGroupID: image.nextGroupID,
                nextProducerID: image.nextProducerID,
                nextBrokerEpoch: image.registry.nextBrokerEpoch
            )
        )
        records += image.brokers.map { .brokerSnapshot($0) }
        for broker in image.brokers {
            if broker.isDraining { records.append(.brokerStatus(id: broker.id, broker.status)) }
            guard let listeners = broker.registeredListeners else { continue }
            records.append(.brokerListeners(.init(id: broker.id, epoch: broker.epoch, listeners)))
        }
        records += configs.defaultRecords { !earlyKeys.contains($0) }
        records += configs.entityRecords
        records += image.topics.epochFloors.records
        records += image.security.records.map { .security($0) }
        records += image.delegationTokens.all().map { .delegationToken(.token($0)) }
        records += image.policies.records.map { .policy($0) }
        records += image.links.records.map { .link($0) }
        records += image.undo.records.map { .undo($0) }
        if image.featureLevel >= .level5 {
            let remains = image.topics.removed.compactMap { image.undo.remains[$0] }
            records += remains.map { .undo(.remains($0)) }
            records += image.undo.endedEarly.map { .undo(.endedEarly($0.act, $0.ending)) }
        }
        #if CHRONIK_PLANT
        if PlantedMistake.inForce == .snapshotOmitsDenies {
            records.removeAll {
                if case .security(.acl(let acl)) = $0 { acl.permission == .deny } else { false }
            }
        }
        #endif
        if let claim = image.bucketClaim { records.append(.bucketClaim(claim)) }
        if !image.bucketGenerations.all.isEmpty {
            records.append(.bucketGenerations(image.bucketGenerations))
        }
        if let restore = image.restore { records.append(.restore(restore)) }
        // After the restore, whose replay clears it.
        if let level = image.firstLevel { records.append(.firstLevel(level)) }
        records += image.recovery.records.map { .recovery($0) }
        records += image.balancer.records.map { .balancer($0) }
        records += image.tables.records.map { .table($0) }
        // The record also says that producers may know a name from an earlier topic, as after an act.
        if !image.topics.removed.isEmpty || image.undo.nextID > 1 {
            records.append(.removedTopics(image.topics.removed))
        }
        return records
    }
}

extension MetadataRecord {
    /// The image as records of a log that may begin with them.
    package static func snapshot(
        of image: MetadataImage,
        at position: MetadataSnapshot.Position
    ) -> [MetadataRecord] {
        var writer = MetadataSnapshotWriter(image, at: position)
        var records: [MetadataRecord] = []
        while let piece = writer.next() { records.append(.snapshot(piece: piece)) }
        return records
    }
}

extension MetadataImage {
    /// Replays a log from its start, which may be a snapshot of all earlier records.
    package init(log records: some Sequence<MetadataRecord>) throws(MetadataSnapshotError) {
        var reader = MetadataLogReader()
        for record in records { try reader.replay(record) }
        self = try reader.finish()
    }
}

/// Why a snapshot cannot be restored.
package enum MetadataSnapshotError: Error, Equatable {
    case malformed(MalformedBytes)
    case checksum(stored: UInt32, computed: UInt32)
    /// A piece that is not the next one.
    case order(expected: UInt32, found: UInt32)
    case position(MetadataSnapshot.Position, after: MetadataSnapshot.Position)
    case incomplete(pieces: UInt32)
}

/// Builds an image from the pieces of a snapshot, in order.
package struct MetadataSnapshotReader: Sendable {
    private struct Piece {
        let number: UInt32
        let isLast: Bool
        let position: MetadataSnapshot.Position
        let records: [MetadataRecord]
    }

    private var image = MetadataImage()
    private var pieces: UInt32 = 0
    private var isComplete = false
    private var position: MetadataSnapshot.Position?

    package init() {}

    /// Adds the next piece, and returns whether it was the last.
    package mutating func append(_ bytes: ByteSlice) throws(MetadataSnapshotError) -> Bool {
        try Self.check(bytes)
        let piece: Piece
        do {
            piece = try Self.read(bytes)
        } catch {
            throw .malformed(error)
        }
        guard piece.number == pieces, !isComplete else {
            throw .order(expected: pieces, found: piece.number)
        }
        if let position, position != piece.position {
            throw .position(piece.position, after: position)
        }
        for record in piece.records { image.replay(record) }
        position = piece.position
        pieces += 1
        isComplete = piece.isLast
        return isComplete
    }

    /// The image, and its position in the log.
    package consuming func finish() throws(MetadataSnapshotError) -> (
        image: MetadataImage, position: MetadataSnapshot.Position
    ) {
        guard isComplete, let position else { throw .incomplete(pieces: pieces) }
        return (image, position)
    }

    private static func check(_ bytes: ByteSlice) throws(MetadataSnapshotError) {
        var reader = ByteReader(bytes)
        let stored: UInt32
        do throws(MalformedBytes) {
            let head: UInt32 = try reader.read()
            guard head == MetadataSnapshot.magic else {
                throw .unsupportedVersion(Int16(truncatingIfNeeded: head))
            }
            stored = try reader.read()
        } catch {
            throw .malformed(error)
        }
        let computed = bytes.dropFirst(MetadataSnapshot.checkedFrom).withUnsafeBytes {
            CRC32C.checksum($0)
        }
        guard stored == computed else {
            throw .checksum(stored: stored, computed: computed)
        }
    }

    private static func read(_ bytes: ByteSlice) throws(MalformedBytes) -> Piece {
        try pieceLayout.decode(bytes.dropFirst(MetadataSnapshot.checkedFrom))
    }

    private static let pieceLayout = Layout(
        Piece.init,
        fields: Field(\.number),
        Field(\.isLast),
        Field(
            \.position,
            as: Layout(MetadataSnapshot.Position.init(offset:term:), \.offset, \.term)
        ),
        Field(\.records, as: .list(MetadataRecord.layout.sized))
    )
}

import Bytes
import ClusterMetadata
import KafkaMessages
import KafkaProtocol
import LogStorage
import NodeCore
import Platform

/// One stopped node's state of the cluster: enough for every survivor to make the same plan.
///
/// Its file has a CRC-32C u32 of the rest, a version u8 (0), and the fields.
package struct SurvivorState {
    /// Where a replica's log ends; the metadata's replica has the zero topic id.
    struct Replica {
        struct Key: Hashable {
            let topicID: KafkaUUID
            let index: Int32

            static let metadata = Key(topicID: .zero, index: 0)
        }

        /// Among logs with the same end, the one with the lowest value is kept.
        enum Condition: UInt8 {
            case intact = 0
            /// The replica has every entry up to its end, but may have acknowledged more.
            case abstaining = 1
            case damaged = 2
        }

        let key: Key
        let term: UInt64
        let index: UInt64
        let endOffset: Offset
        let condition: Condition
    }

    static let maxBytes = 256 << 20
    private static let snapshot = Layout.list(MetadataRecord.layout.sized)

    let clusterID: String
    let nodeID: NodeID
    let directoryID: KafkaUUID
    let highestTerm: UInt64
    /// The replicas with at least one entry; the metadata's only if none of its records is missing.
    let replicas: [Replica]
    /// Without users and ACLs.
    let image: MetadataImage

    init(_ inspection: DirectoryInspection, _ properties: DirectoryProperties) {
        clusterID = properties.clusterID
        nodeID = properties.nodeID
        directoryID = properties.directoryID
        image = inspection.metadata.image.withoutSecurity
        replicas = inspection.partitions.compactMap { partition in
            let key = Replica.Key(topicID: partition.topicID, index: partition.id.partition)
            let last = partition.lastEntry
            guard last.index > GroupLog.initialIndex || partition.endOffset > .zero,
                key != .metadata || inspection.metadata.isComplete
            else { return nil }
            return Replica(
                key: key,
                term: last.term,
                index: last.index,
                endOffset: partition.endOffset,
                condition: partition.condition
            )
        }
        highestTerm = replicas.reduce(inspection.wal.highestTerm) { max($0, $1.term) }
    }

    func encoded() -> ByteSlice {
        var writer = ByteWriter(capacity: 4096)
        writer.write(UInt8(0))
        clusterID.write(to: &writer)
        writer.write(nodeID.rawValue)
        writer.write(directoryID)
        writer.write(highestTerm)
        replicas.write(to: &writer)
        Self.snapshot.write(
            MetadataRecord.snapshot(of: image, at: .init(offset: 0, term: 0)),
            &writer
        )
        let body = writer.finishContiguous()
        var whole = ByteWriter(capacity: body.count + 4)
        whole.write(body.withUnsafeBytes { CRC32C.checksum($0) })
        whole.write(body)
        return whole.finishContiguous()
    }

    package init(decoding bytes: ByteSlice) throws {
        var reader = ByteReader(bytes)
        let stored: UInt32 = try reader.read()
        guard stored == bytes.dropFirst(4).withUnsafeBytes({ CRC32C.checksum($0) }),
            try reader.read(UInt8.self) == 0
        else { throw InspectionError("its checksum or version does not match") }
        clusterID = try String(from: &reader)
        nodeID = NodeID(try reader.read())
        directoryID = try reader.readUUID()
        highestTerm = try reader.read()
        replicas = try Array(from: &reader)
        image = try MetadataImage(log: try Self.snapshot.read(&reader))
    }
}

extension SurvivorState.Replica: BinaryCodable {
    static let layout = Layout(
        Self.init,
        fields: Field(\.key, as: Layout(Key.init, \.topicID, \.index)),
        Field(\.term),
        Field(\.index),
        Field(\.endOffset),
        Field(\.condition, as: knownCondition)
    )

    private static let knownCondition = UInt8.layout.map(
        Condition.init(rawValue:),
        encoding: \.rawValue,
        else: { .invalidLength(Int64($0)) }
    )
}

extension PartitionInspection {
    fileprivate var condition: SurvivorState.Replica.Condition {
        if isDamaged || !lost.isEmpty || !isEndKnown { return .damaged }
        return log?.abstains == true ? .abstaining : .intact
    }

    /// The end of the Raft log, in the WAL or else in the checkpoint.
    var lastEntry: (index: UInt64, term: UInt64) {
        if let last = log?.last, last.index > survey.raftIndex { return last }
        return (survey.raftIndex, UInt64(max(0, survey.raftTerm.rawValue)))
    }
}

import Bytes
import KafkaWire

/// A change of the ``RecoveryState``.
///
/// Layout: kind u8 (from 1, in the order of the cases) | the case's values.
package enum RecoveryRecord: Sendable, Equatable {
    /// 0 once the topic has that many replicas again.
    case replicationFactor(topicID: KafkaUUID, UInt16)
    case heldPoints([String], awaitsAnother: Bool)
    /// An unclean election in `_schemas`; needs ``FeatureLevel/level4``.
    case schemasElection(epoch: Int32)

    func write(to writer: inout ByteWriter) {
        switch self {
        case .replicationFactor(let topicID, let factor):
            writer.write(UInt8(1))
            writer.write(topicID)
            writer.write(factor)
        case .heldPoints(let points, let awaitsAnother):
            writer.write(UInt8(2))
            writer.write(list: points) { $0.write(text: $1) }
            writer.write(flag: awaitsAnother)
        case .schemasElection(let epoch):
            writer.write(UInt8(3))
            writer.write(epoch)
        }
    }

    init(from reader: inout ByteReader) throws(MalformedBytes) {
        switch try reader.read(UInt8.self) {
        case 1: self = .replicationFactor(topicID: try reader.readUUID(), try reader.read())
        case 2:
            let points = try reader.readList(elementBytes: 2) { (reader) throws(MalformedBytes) in
                try reader.readText()
            }
            self = .heldPoints(points, awaitsAnother: try reader.readFlag())
        case 3: self = .schemasElection(epoch: try reader.read())
        case let other: throw .unsupportedVersion(Int16(other))
        }
    }
}

/// What a cluster remembers of its recoveries from a lost majority.
package struct RecoveryState: Sendable {
    /// The replication factors of the topics that have not returned to them yet.
    private(set) var factors: [KafkaUUID: UInt16] = [:]
    /// The last recovery point before each recovery; those do not expire.
    package private(set) var heldPoints: [String] = []
    /// Set from a recovery until its point is among them; no point is written meanwhile.
    package private(set) var awaitsHeldPoint = false
    /// The epoch of the last unclean election in `_schemas`.
    private(set) var schemasElection: Int32?

    package var lacksReplicas: Bool { !factors.isEmpty }

    var sortedFactors: [(key: KafkaUUID, value: UInt16)] {
        factors.sorted { ($0.key.high, $0.key.low) < ($1.key.high, $1.key.low) }
    }

    /// For a snapshot; none for a cluster that was never recovered.
    var records: [RecoveryRecord] {
        var records = sortedFactors.map {
            RecoveryRecord.replicationFactor(topicID: $0.key, $0.value)
        }
        if let schemasElection { records.append(.schemasElection(epoch: schemasElection)) }
        guard awaitsHeldPoint || !heldPoints.isEmpty else { return records }
        return records + [.heldPoints(heldPoints, awaitsAnother: awaitsHeldPoint)]
    }

    mutating func replay(_ record: RecoveryRecord) {
        switch record {
        case .replicationFactor(let topicID, let factor):
            factors[topicID] = factor > 0 ? factor : nil
        case .heldPoints(let points, let awaitsAnother):
            (heldPoints, awaitsHeldPoint) = (points, awaitsAnother)
        case .schemasElection(let epoch): schemasElection = epoch
        }
    }
}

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

    fileprivate var sortedFactors: [(key: KafkaUUID, value: UInt16)] {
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

extension MetadataController {
    /// Partitions that are copied at a time, and topics that are marked as done at a time.
    private static let maxRecoveryMoves = 64

    /// Only the first call after a recovery takes effect.
    package mutating func holdPoints(_ points: [String]) -> Decision<MetadataResult> {
        let state = decided.recovery
        let record = RecoveryRecord.heldPoints(state.heldPoints + points, awaitsAnother: false)
        return decide(state.awaitsHeldPoint ? [.recovery(record)] : [], .outcomes([]))
    }

    /// Adds replicas to the partitions that a recovery has left with too few, as far as there are nodes.
    package mutating func restoreReplicationFactors() -> Decision<MetadataResult> {
        let nodes = decided.brokers.filter { $0.isUsable && !$0.isDraining }
        var records: [MetadataRecord] = []
        var left = Self.maxRecoveryMoves
        for (topicID, factor) in decided.recovery.sortedFactors where left > 0 {
            let goal = min(Int(factor), nodes.count)
            // A second voter alone would only add a node whose failure stops the partition.
            guard goal >= min(Int(factor), 3) else { continue }
            var isDone = true
            for partition in decided.storedTopic(topicID)?.partitions ?? PartitionList() {
                let old = partition.assignment
                let isLost = old.renewing.count == old.replicas.count
                guard !isLost, old.isMoving || old.replicas.count < factor else { continue }
                isDone = false
                guard left > 0, old.isMoving || old.replicas.count < goal else { continue }
                left -= 1
                guard !old.isMoving else { continue }
                let new = old.retargeted(extend(old.replicas, to: goal, from: nodes))
                records += decide([.assignment(groupID: partition.groupID, new)], ()).records
            }
            guard isDone else { continue }
            left -= 1
            records += decide([.recovery(.replicationFactor(topicID: topicID, 0))], ()).records
        }
        return Decision(records: records, result: .outcomes([]))
    }

    /// Prefers racks with few of the replicas, and then nodes with few replicas.
    func extend(
        _ replicas: [Int32],
        to count: Int,
        from nodes: [MetadataImage.Broker]
    ) -> [Int32] {
        var replicas = replicas
        func cost(_ node: MetadataImage.Broker) -> (Int, Int) {
            let sameRack = replicas.count {
                node.rack != nil && decided.broker($0)?.rack == node.rack
            }
            return (sameRack, decided.loads[node.id]?.replicas ?? 0)
        }
        while replicas.count < count,
            let best = nodes.filter({ !replicas.contains($0.id) }).min(by: { cost($0) < cost($1) })
        {
            replicas.append(best.id)
        }
        return replicas
    }
}

import Bytes
import KafkaProtocol
import KafkaWire

/// A change of the ``RecoveryState``.
package enum RecoveryRecord: Sendable, Equatable, BinaryCodable {
    /// The factor to restore; 0 once the topic has that many replicas again.
    case replicationFactor(topicID: KafkaUUID, UInt16)
    case heldPoints([String], awaitsAnother: Bool)
    /// An unclean election in `_schemas`; needs ``FeatureLevel/level4``.
    case schemasElection(epoch: LeaderEpoch)

    package static let layout = Layout<Self>(cases: [
        Case(1, Self.replicationFactor) {
            if case .replicationFactor(let id, let factor) = $0 { (id, factor) } else { nil }
        },
        Case(2, Self.heldPoints) {
            if case .heldPoints(let points, let awaitsAnother) = $0 {
                (points, awaitsAnother)
            } else {
                nil
            }
        },
        Case(3, Self.schemasElection) {
            if case .schemasElection(let epoch) = $0 { epoch } else { nil }
        },
    ])
}

/// What a cluster remembers of its recoveries from a lost majority.
package struct RecoveryState: Sendable {
    /// The replication factors of the topics that have not returned to them yet.
    private(set) var factors: [KafkaUUID: UInt16] = [:]
    /// The last recovery point before each recovery; those do not expire.
    package private(set) var heldPoints: [String] = []
    /// Set from a recovery until its point is in ``heldPoints``; no point is written meanwhile.
    package private(set) var awaitsHeldPoint = false
    /// The epoch of the last unclean election in `_schemas`.
    private(set) var schemasElection: LeaderEpoch?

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
